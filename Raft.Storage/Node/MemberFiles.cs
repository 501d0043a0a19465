using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// What a member has on disk: who it is and how it voted, its log, its latest snapshot. The directory is its own for as
/// long as this is not disposed of.
/// </summary>
internal sealed class MemberFiles : IDisposable
{
    private readonly DataDirectory _directory;
    private readonly MetadataFile _metadata = null!;
    private readonly string _logName;
    private bool _isClosed;

    /// <summary>Opens a directory: of a member, or empty.</summary>
    /// <exception cref="StorageException">It is in use, damaged, or cannot be used.</exception>
    public MemberFiles(string path, string logName, string snapshotName, IDisk? disk = null)
    {
        _logName = logName;
        _directory = DataDirectory.Open(path, disk ?? Platform.Simulation?.Disk ?? new PosixDisk());
        try
        {
            _metadata = MetadataFile.Open(_directory);
            Snapshots = SnapshotStore.Open(_directory, snapshotName);
            if (!IsMember && RaftLog.Exists(_directory, logName))
            {
                throw new StorageException(
                    $"There is a log in '{_directory.Path}' but no '{MetadataFile.FileName}', which says whose it is and how "
                    + "this node voted. Put the file back, if you have it. Otherwise replace the node: remove it from the cluster, "
                    + "and let a new one join with an empty directory.");
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Who it is, and how it voted.</summary>
    public Metadata Identity => _metadata.Current;

    /// <summary>Whether it belongs to a cluster.</summary>
    public bool IsMember => Identity.ClusterId.Length > 0;

    /// <summary>The locked directory.</summary>
    public DataDirectory Directory => _directory;

    public SnapshotStore Snapshots { get; } = null!;

    /// <summary>Bytes of the disk that all this is on; <see cref="long.MaxValue"/> if nobody knows.</summary>
    public long DiskSize => _directory.Disk.TotalBytes(_directory.Path);

    /// <summary>Free bytes on that disk; <see cref="long.MaxValue"/> if unknown.</summary>
    public long FreeBytes => _directory.Disk.FreeBytes(_directory.Path);

    /// <summary>
    /// Whether the log is a witness's, without payloads. A marker file records that, because the log itself shows it
    /// only from the entry that added this node.
    /// </summary>
    internal bool IsWitness
    {
        get => _directory.Disk.Exists(WitnessMarker);
        set
        {
            if (value == IsWitness)
                return;

            if (value)
                _directory.Disk.Open(WitnessMarker, DiskOpen.Create).Dispose();
            else
                _directory.Disk.Delete(WitnessMarker);

            _directory.Disk.SyncDirectory(Path);
        }
    }

    private string WitnessMarker => System.IO.Path.Combine(Path, "raft.witness");

    /// <summary>The path of the data directory.</summary>
    public string Path => _directory.Path;

    /// <summary>Null until <see cref="OpenLog"/>.</summary>
    public RaftLog? Log { get; private set; }

    /// <summary>Notes its place in a cluster, before it does anything there.</summary>
    public void Enter(string clusterId, int nodeId, bool isFounding) =>
        _metadata.Save(Identity with { ClusterId = clusterId, NodeId = nodeId, IsFounding = isFounding });

    /// <summary>The cluster has begun with this node in it.</summary>
    public void Founded() => _metadata.Save(Identity with { IsFounding = false });

    /// <summary>Durably records the oldest protocol version that the cluster accepts.</summary>
    public void RequireProtocol(int version) => _metadata.Save(Identity with { RequiredProtocol = version });

    /// <summary>Returns when both are on disk.</summary>
    public void Vote(long term, int votedFor) => _metadata.Save(Identity with { Term = term, VotedFor = votedFor });

    /// <summary>Recovers the log, or begins one.</summary>
    /// <param name="settings">Those of this member.</param>
    /// <param name="logger">For warnings about what was found.</param>
    /// <exception cref="StorageException">It is damaged, another node's, or cannot be used.</exception>
    public RaftLog OpenLog(Func<RaftLogOptions, RaftLogOptions> settings, ILogger logger)
    {
        (string clusterId, int nodeId) = (Identity.ClusterId, Identity.NodeId);
        RaftLogOptions options = new() { ClusterId = clusterId, NodeId = nodeId, FileName = _logName };
        options = settings(options);
        Log = RaftLog.Open(_directory, Platform.Simulation?.Configure(options) ?? options);
        foreach (string warning in Log.Warnings)
            logger.LogWarning("{Warning}", warning);

        return Log;
    }

    /// <summary>What a server must know from before its restart.</summary>
    /// <param name="snapshot">The one whose state was loaded.</param>
    /// <exception cref="SnapshotDamagedException">It does not reach the log.</exception>
    public RaftRestart Restart(RaftSnapshot? snapshot)
    {
        if (Log!.Base.Index > (snapshot?.Id.Last.Index ?? 0))
        {
            string found = snapshot is null ? "is missing" : $"ends with entry {snapshot.Id.Last}";
            throw new SnapshotDamagedException(
                Snapshots.Path, $"{found}, but the log begins only after entry {Log.Base}");
        }

        return new RaftRestart(Identity.StoreId, Identity.Term, Identity.VotedFor, snapshot);
    }

    /// <summary>Closes the files, and keeps others out of the directory.</summary>
    public void Close()
    {
        if (!_isClosed)
        {
            _isClosed = true;
            Log?.Dispose();
            _metadata?.Dispose();
            Snapshots?.Dispose();
        }
    }

    /// <summary>
    /// Closes the files and moves them into a subdirectory, which leaves that of a node without a cluster.
    /// </summary>
    /// <returns>The path of the subdirectory.</returns>
    internal string Archive(string folder)
    {
        Close();
        IDisk disk = _directory.Disk;
        string target = System.IO.Path.Combine(Path, folder);
        disk.CreateDirectory(target);

        // The order makes an interruption safe. Once the metadata is gone, the node cannot come back with its old
        // identity and a partial log; and while a log file is left, it refuses to start at all. The lock file stays,
        // because it is held and Windows cannot move it.
        string snapshotName = System.IO.Path.GetFileName(Snapshots.Path);
        IEnumerable<IGrouping<int, string>> stages = disk.List(Path)
            .Where(name => name == snapshotName || name.StartsWith("raft.", StringComparison.Ordinal) || IsLog(name))
            .Where(name => name != DataDirectory.LockName)
            .GroupBy(name => name == MetadataFile.FileName ? 0 : name != snapshotName && IsLog(name) ? 2 : 1)
            .OrderBy(stage => stage.Key);
        foreach (IGrouping<int, string> stage in stages)
        {
            foreach (string name in stage)
                disk.Rename(System.IO.Path.Combine(Path, name), System.IO.Path.Combine(target, name));

            disk.SyncDirectory(target);
            disk.SyncDirectory(Path);
        }

        return target;

        bool IsLog(string name) => name.StartsWith(_logName, StringComparison.Ordinal);
    }

    public void Dispose()
    {
        Close();
        _directory.Dispose();
    }
}
