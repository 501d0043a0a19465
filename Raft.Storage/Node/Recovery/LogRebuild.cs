using System.Globalization;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Log;

namespace Raft.Storage.Node;

/// <summary>
/// Moves a stopped node's log to a subdirectory, and writes a new one with the entries that follow its snapshot without
/// a gap. An interrupted rebuild is repeated from that subdirectory.
/// </summary>
internal sealed class LogRebuild(ReplicaFiles files)
{
    private const string UnfinishedName = "unfinished";

    public bool IsInterrupted => Disk.Exists(Path.Combine(FindFolder(), UnfinishedName));

    private IDisk Disk => files.Directory.Disk;

    /// <summary>Whether anything would remain without a snapshot.</summary>
    public bool HasFirstEntry()
    {
        if (SegmentsIn(files.Path).FirstOrDefault() is not ({ } path, var header))
            return false;

        using IDiskFile file = Disk.Open(path, DiskOpen.Read);
        RecordReader reader = new(file, header.Sequence, header.Salt);
        RecordScan scan = reader.Scan(SegmentFile.HeaderSize, static record => record.IsEntry, out LogRecord first);
        return scan == RecordScan.Found && first.Id.Index == 1;
    }

    public string Run(EntryId snapshot)
    {
        string folder = FindFolder();
        Disk.CreateDirectory(folder);
        Disk.Open(Path.Combine(folder, UnfinishedName), DiskOpen.Create).Dispose();
        Disk.SyncDirectory(folder);
        if (!HasWholeLog(folder))
            MoveLog(folder);

        foreach (string partial in SegmentFile.NamesIn(files.Directory, files.LogName))
            Disk.Delete(files.Directory.PathOf(partial));

        DurableNoteWriter.Reset(files.Directory, files.MetadataFile);
        EntryId last = WriteLog(snapshot, folder);
        if (last.Term > files.Identity.Term)
            files.SaveTermAndVote(last.Term, votedFor: 0);

        Disk.Delete(Path.Combine(folder, UnfinishedName));
        Disk.SyncDirectory(folder);
        return $"The log now ends with entry {last}, and its former files are in '{folder}'.";
    }

    private string FindFolder()
    {
        for (int number = 1; ; number++)
        {
            string folder =
                files.Directory.PathOf(string.Create(CultureInfo.InvariantCulture, $"before-recovery-{number}"));
            if (!HasWholeLog(folder) || Disk.Exists(Path.Combine(folder, UnfinishedName)))
                return folder;
        }
    }

    // The metadata is copied once all segments have been moved.
    private bool HasWholeLog(string folder) => Disk.Exists(Path.Combine(folder, MetadataFile.FileName));

    private void MoveLog(string folder)
    {
        foreach (string name in SegmentFile.NamesIn(files.Directory, files.LogName))
            Disk.Rename(files.Directory.PathOf(name), Path.Combine(folder, name));

        Disk.SyncDirectory(folder);
        Disk.SyncDirectory(files.Path);
        using IDiskFile metadata = Disk.Open(files.Directory.PathOf(MetadataFile.FileName), DiskOpen.Read);
        using IDiskFile copy = Disk.Open(Path.Combine(folder, MetadataFile.FileName), DiskOpen.Create);
        byte[] bytes = new byte[metadata.Length];
        metadata.Read(bytes, 0);
        copy.Write(bytes, 0);
        copy.Sync();
        Disk.SyncDirectory(folder);
    }

    private EntryId WriteLog(EntryId snapshot, string source)
    {
        using RaftLog log = RaftLog.Open(files.Directory, files.OfflineLogOptions());
        if (snapshot != EntryId.None)
            log.ResetTo(snapshot);

        LogSalvage salvage = new(log);
        foreach ((string path, SegmentHeader header) in SegmentsIn(source))
        {
            using IDiskFile file = Disk.Open(path, DiskOpen.Read);
            salvage.Add(file, header);
            log.SyncNow();
        }

        log.SyncNow();
        return log.Last;
    }

    private IEnumerable<(string Path, SegmentHeader Header)> SegmentsIn(string directory) =>
        LogSalvage.SegmentsOf(files.Identity, Disk, directory, files.LogName);
}
