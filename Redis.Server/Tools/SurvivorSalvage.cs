using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Log;

namespace Redis.Server.Tools;

/// <summary>
/// Used by <c>recover</c> when the surviving node's files are missing or damaged. It repairs a copy of those files, so
/// that a node can start from the copy.
/// </summary>
/// <param name="directory">The survivor's directory, which is only read.</param>
/// <param name="names">Its files.</param>
/// <param name="survivor">Its identity.</param>
internal sealed class SurvivorSalvage(string directory, SurvivorFiles names, Metadata survivor)
{
    private static readonly PosixDisk Disk = new();

    /// <summary>
    /// Reads the node's identity from its metadata file, or else from a log segment's header, in which case the store
    /// id is 0. Returns null if neither has it.
    /// </summary>
    /// <exception cref="StorageException">The metadata cannot be read, and the log does not help.</exception>
    public static Metadata? ReadIdentity(string directory)
    {
        string path = Path.Combine(directory, MetadataFile.FileName);
        try
        {
            if (File.Exists(path) && LogTool.ReadMetadata(path).Current is { ClusterId.Length: > 0 } saved)
                return ReadOwnerOfLog(directory, saved) ?? saved;

            return ReadOwnerOfLog(directory, saved: null);
        }
        catch (LogDamagedException) when (ReadOwnerOfLog(directory, saved: null) is { } owner)
        {
            return owner;
        }
    }

    /// <summary>Replaces the log and the metadata in a copy, and returns a warning for the operator.</summary>
    /// <exception cref="StorageException">No state can be rebuilt.</exception>
    public string Repair(string copy)
    {
        File.Delete(Path.Combine(copy, MetadataFile.FileName));
        File.Delete(Path.Combine(copy, DurableNote.FileName));
        foreach (string segment in LogTool.SegmentsIn(copy))
            File.Delete(Path.Combine(copy, segment));

        using ReplicaFiles files = new(copy, names.Log, names.Snapshot);
        using RaftLog log = RaftLog.Open(files.Directory,
            new RaftLogOptions { ClusterId = survivor.ClusterId, NodeId = survivor.NodeId, FileName = names.Log });
        if (files.Snapshots.Exists)
            log.ResetTo(LastEntryOf(files.Snapshots));

        long highest = CopyEntries(log);
        if (log.Last.Index == 0)
        {
            throw new StorageException($"'{directory}' has neither an intact snapshot nor the beginning of the log. "
                + "Nothing was changed. Recover another node, or restore a backup.");
        }

        files.MetadataFile.Save(survivor with
        {
            Term = Math.Max(survivor.Term, log.Last.Term),
            StoreId = survivor.StoreId != 0 ? survivor.StoreId : files.Identity.StoreId,
        });
        DropDamagedSkips(files);
        return Describe(log, highest);
    }

    private static Metadata? ReadOwnerOfLog(string directory, Metadata? saved) =>
        LogOwner.FindUnlessSaved(Disk, directory, LogTool.SegmentsIn(directory), saved);

    private static EntryId LastEntryOf(SnapshotStore store)
    {
        using Stream file = store.OpenRead();
        return SurvivorFiles.ReadFields(file)?.Last ?? throw new SnapshotDamagedException(store.Path, "cannot be read");
    }

    /// <summary>Deletes the file of skipped entries if it is damaged. The log has the committed skips too.</summary>
    private static void DropDamagedSkips(ReplicaFiles files)
    {
        try
        {
            _ = new HoldFile(files); // reads and verifies the file
        }
        catch (LogDamagedException)
        {
            files.Directory.Delete(HoldFile.FileName);
        }
    }

    private static string Describe(RaftLog log, long highest)
    {
        List<string> lines =
        [
            "WARNING: files of this node are missing or damaged, and \"log verify\" names them. The others hold its",
            $"data up to entry {log.Last.Index}. Any later writes are lost, so prefer a survivor that has more.",
        ];
        if (highest > log.Last.Index)
            lines.Add($"The log went on at least to entry {highest}, but the entries after a gap cannot be used.");

        if (log.Base.Index == 0)
        {
            lines.Add("There is no intact snapshot. If the cluster began with an imported file or with a recovery,");
            lines.Add("the data that it began with is lost too.");
        }

        return string.Join(Environment.NewLine, lines);
    }

    /// <summary>Copies the usable entries to the new log. Returns the highest index seen, even after a gap.</summary>
    private long CopyEntries(RaftLog log)
    {
        LogSalvage salvage = new(log);
        foreach ((string path, SegmentHeader header) in LogSalvage.SegmentsOf(survivor, Disk, directory, names.Log))
        {
            using IDiskFile file = Disk.Open(path, DiskOpen.Read);
            salvage.Add(file, header);
        }

        return salvage.HighestIndex;
    }
}
