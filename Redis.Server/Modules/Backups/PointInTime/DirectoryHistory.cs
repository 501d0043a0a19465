using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Redis.Server.Tools.Log;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The snapshot and the log in a node's data directory, as a source for a point-in-time restore. Opening a log may
/// truncate a torn tail, so this class works on a copy of the log, and neither locks nor changes the directory.
/// </summary>
internal sealed class DirectoryHistory : IHistorySource
{
    private readonly string _path;
    private readonly CancellationToken _stop;
    private readonly FileStream? _snapshot;
    private readonly DataDirectory? _copy;
    private readonly RaftLog _log = null!;
    private readonly string _groupId = "";

    /// <param name="path">The data directory.</param>
    /// <param name="scratch">An empty directory for the copy.</param>
    /// <param name="stop">Cancels the copying.</param>
    /// <exception cref="StorageException">The files are damaged.</exception>
    public DirectoryHistory(string path, string scratch, CancellationToken stop)
    {
        _path = path;
        _stop = stop;
        try
        {
            // Open the snapshot before copying the log. In the opposite order, a running node could replace the
            // snapshot in between with one that is newer than the copied log.
            string snapshot = Path.Combine(path, DirectoryCheck.FindSnapshot(path));
            if (File.Exists(snapshot))
            {
                _snapshot = new FileStream(
                    snapshot, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            }

            // LossCheck detects lost writes by comparing the log with evidence of what was synced, such as file names.
            // Its constructor reads that evidence, which likewise must not be newer than the copied log.
            string logName = DirectoryCheck.FindLog(path);
            LossCheck check = new(new PosixDisk(), path, logName);
            DirectoryCheck.CopyLog(path, scratch);
            _copy = DataDirectory.Open(scratch, new PosixDisk());
            using MetadataFile metadata = MetadataFile.Open(_copy);
            _groupId = metadata.Current.ClusterId;
            // Open passes the records that it finds to the callback, which compares them with that evidence.
            _log = RaftLog.Open(_copy,
                new RaftLogOptions { ClusterId = _groupId, NodeId = metadata.Current.NodeId, FileName = logName },
                found => KnownLoss = check.Find(metadata.Current, found, _snapshot is not null)?.Text, observer: null);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Describes what the directory has lost; null if nothing is known to be missing.</summary>
    public string? KnownLoss { get; private set; }

    public static bool IsDataDirectory(string path) => File.Exists(Path.Combine(path, MetadataFile.FileName));

    public RangeListing ListRanges()
    {
        long first = _log.Base.Index + 1;
        long last = _log.Last.Index;

        // An empty log is listed too: it shows that nothing happened after the snapshot.
        long firstTime = first <= last ? _log.TimeAt(first) : ReadSnapshotPosition()?.Time ?? 0;
        long lastTime = first <= last ? _log.TimeAt(last) : firstTime;
        return new RangeListing(
        [
            new LogRange($"the log in {_path}", BackupName.ShortId(_groupId), first, last, firstTime, lastTime,
                () => new LogExcerpt(_groupId, _log.Base, null, ReadEntries())) { IsNodeLog = true },
        ]);
    }

    /// <summary>
    /// Returns the directory's snapshot as a starting point for the replay, unless it is past the target.
    /// </summary>
    public IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target)
    {
        if (group == BackupName.ShortId(_groupId) && ReadSnapshotPosition() is { } last
            && target.Includes(last.Index, last.Time))
        {
            yield return new ReplayBase(_snapshot!.Name, last.Index, last.Time, output =>
            {
                _snapshot.Position = 0;
                SnapshotFile.Copy(_snapshot, output, _stop);
            });
        }
    }

    /// <summary>Searches the log for operators' orders to skip an entry or command, which a replay must obey.</summary>
    public IEnumerable<EntryPart> FindSkips(string group) => group != BackupName.ShortId(_groupId) ? []
        : ReadEntries().Select(entry => EntryHolds.SkipOf(entry, EntryPayload.Skip)).OfType<EntryPart>();

    public void Dispose()
    {
        _log?.Dispose();
        _copy?.Dispose();
        _snapshot?.Dispose();
    }

    private LogPoint? ReadSnapshotPosition()
    {
        _snapshot?.Position = 0;
        return _snapshot is null ? null : SnapshotFile.ReadPosition(_snapshot).Last;
    }

    private IEnumerable<LogEntry> ReadEntries()
    {
        for (long next = _log.Base.Index + 1; next <= _log.Last.Index;)
        {
            LogEntry[] entries = _log.Slice(next, int.MaxValue, long.MaxValue).ToArray();
            next += entries.Length;
            foreach (LogEntry entry in entries)
                yield return entry;
        }
    }
}
