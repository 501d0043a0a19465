using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Digests;
using Raft.Storage.Disk;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Log;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A member's files: its identity and vote, its log, and its latest snapshot. The directory is locked until this is
/// disposed.
/// </summary>
/// <remarks>
/// The member also keeps a "note" of how much it has made durable (<c>DurableNote</c>). Files that hold less
/// than that have suffered a "loss", and the member then refuses to start (but see <c>AcceptLoss</c>).
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class ReplicaFiles : IDisposable
{
    internal const string PeersName = "raft.peers";
    internal const string UsersName = "raft.users";
    internal const string ResultsName = "raft.results";
    internal const string RefusalsName = "raft.refusals";
    internal const string StoppedName = "raft.stopped";
    internal const string LastStateName = "raft.laststate";
    internal const string RuntimeName = "raft.runtime";
    internal const string RuntimeMarkerName = "raft.snapshot" + SnapshotStore.MarkerSuffix;
    internal const string VersionName = "raft.version";
    internal const string WitnessName = "raft.witness";
    internal const string AcceptedName = "raft.accepted";

    // The files that are written under a temporary name, which a crash can leave behind.
    private static readonly string[] AtomicallyReplacedNames =
    [
        MetadataFile.FileName, ResultsName, HoldFile.FileName, LeaseFile.FileName, VersionName, RuntimeName, UsersName,
    ];

    // The files that a node makes besides its log, its snapshot and its lock.
    private static readonly string[] FixedNames =
    [
        .. AtomicallyReplacedNames,
        .. AtomicallyReplacedNames.Select(static name => name + DataDirectory.TemporarySuffix),
        StateDigests.MarkerFileName, StateConfirmation.FileName, RefusalsName, StoppedName, WitnessName, AcceptedName,
        ApplyMark.FileName, SnapshotStamp.FileName, DurableNote.FileName, OwnerNote.FileName, PeersName, LastStateName,
        RuntimeMarkerName,
    ];

    // How the names of the folders begin in which a node sets files aside.
    private static readonly string[] AsideFolders =
        [DivergenceFiles.FolderName, "before-recovery-", "damaged-node-", "removed-node-", "former-node-"];

    private readonly DataDirectory _directory;
    private readonly MetadataFile? _metadata;

    // Set only if the metadata file is damaged: the identity as read from the log, and the error to throw later.
    private readonly (Metadata Owner, LogDamagedException Cause) _lostMetadata;
    private DurableNoteWriter? _noteWriter;
    private bool _isClosed;

    /// <summary>Opens the directory of a member, or an empty one.</summary>
    /// <remarks>
    /// If the metadata file (identity, term and vote) is damaged, the constructor still succeeds, and the error is
    /// thrown when the log is opened. Raft cannot start then, but the node can still ask its cluster whether it may
    /// rejoin as a new member.
    /// </remarks>
    /// <param name="path">The directory. It is created if it is missing.</param>
    /// <param name="logName">The name of the log, from which the names of its segments are derived.</param>
    /// <param name="snapshotName">The name of the snapshot file.</param>
    /// <param name="disk">The file system; null for the real one.</param>
    /// <exception cref="StorageException">The directory is in use, damaged, or cannot be used.</exception>
    public ReplicaFiles(string path, string logName, string snapshotName, IDisk? disk = null)
    {
        LogName = logName;
        _directory = DataDirectory.Open(path, disk ?? Platform.Simulation?.Disk ?? new PosixDisk());
        try
        {
            if (_directory.Disk is PosixDisk)
                Array.ForEach(FindOwnFiles(_directory.Path, logName, snapshotName), PrivateFile.Restrict);

            if (!_directory.Disk.Exists(_directory.PathOf(MetadataFile.FileName)))
                EnsureNoLog(); // now, because opening the metadata file would create it

            try
            {
                _metadata = MetadataFile.Open(_directory);
            }
            catch (LogDamagedException damage) when (ReadOwnerOfLog() is { } owner)
            {
                _lostMetadata = (owner, damage);
            }

            if (!IsMember)
                EnsureNoLog(); // a metadata file without an identity cannot account for a log either

            Snapshots = SnapshotStore.Open(_directory, snapshotName);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The order in which files are archived, so that an interruption is safe.</summary>
    private enum ArchiveStage
    {
        /// <summary>Moves first, so that the node cannot restart with its old identity and a partial log.</summary>
        Metadata,

        SnapshotAndOthers,

        /// <summary>Moves last, because a log without metadata prevents a start in a half-emptied directory.</summary>
        Log,
    }

    /// <summary>The cluster id, node id, term and vote.</summary>
    internal Metadata Identity => _metadata?.Current ?? _lostMetadata.Owner;

    /// <summary>Whether the files belong to a member of a cluster.</summary>
    public bool IsMember => Identity.ClusterId.Length > 0;

    /// <exception cref="LogDamagedException">
    /// The metadata file was found damaged when the directory was opened.
    /// </exception>
    internal MetadataFile MetadataFile => _metadata ?? throw _lostMetadata.Cause;

    /// <summary>The name of the log. It may change until the files get an identity.</summary>
    internal string LogName { get; set; }

    /// <summary>The locked directory.</summary>
    internal DataDirectory Directory => _directory;

    /// <summary>The snapshot file.</summary>
    internal SnapshotStore Snapshots { get; } = null!;

    /// <summary>The size of the disk in bytes; <see cref="long.MaxValue"/> if unknown.</summary>
    internal long DiskSize => _directory.Disk.TotalBytes(_directory.Path);

    /// <summary>Free bytes on that disk; <see cref="long.MaxValue"/> if unknown.</summary>
    internal long FreeBytes => _directory.Disk.FreeBytes(_directory.Path);

    /// <summary>
    /// Whether this node is a witness: a voter whose log holds no payloads. The log does not show this node's role
    /// until the entry that added the node has arrived, so an empty marker file records the role.
    /// </summary>
    internal bool IsWitness
    {
        get => _directory.Disk.Exists(_directory.PathOf(WitnessName));
        set
        {
            if (value == IsWitness)
                return;

            if (value)
                _directory.CreateMarker(WitnessName);
            else
                _directory.Delete(WitnessName);
        }
    }

    /// <summary>The path of the data directory.</summary>
    internal string Path => _directory.Path;

    /// <summary>The log; null until the replica has opened it.</summary>
    internal RaftLog? Log { get; private set; }

    /// <summary>A random id for a new cluster.</summary>
    public static string NewClusterId() => Metadata.NewClusterId();

    /// <summary>
    /// Durably records the member's identity. Call it before the member takes any part in the cluster.
    /// </summary>
    /// <param name="clusterId">The id of the cluster (<see cref="NewClusterId"/>).</param>
    /// <param name="nodeId">The member's id in it.</param>
    /// <param name="isFounding">
    /// Whether this member bootstraps the cluster, so that a restart after a crash resumes the bootstrap.
    /// </param>
    public void SaveIdentity(string clusterId, int nodeId, bool isFounding)
    {
        // A new member must not inherit an earlier node's marker, which says that its state has matched the others'.
        if (_directory.Disk.Exists(_directory.PathOf(StateConfirmation.FileName)))
            _directory.Delete(StateConfirmation.FileName);

        MetadataFile.Update(saved => saved with { ClusterId = clusterId, NodeId = nodeId, IsFounding = isFounding });
    }

    /// <summary>Durably records that the bootstrap is complete.</summary>
    internal void MarkBootstrapComplete() => MetadataFile.Update(static saved => saved with { IsFounding = false });

    /// <summary>Durably records the oldest protocol version that the cluster accepts.</summary>
    internal void RequireProtocol(int version) =>
        MetadataFile.Update(saved => saved with { RequiredProtocol = version });

    /// <summary>Durably records the term and the vote.</summary>
    internal void SaveTermAndVote(long term, int votedFor)
    {
        // First record that there is no log yet. Otherwise the next start would find a term without a log, and conclude
        // that the log is lost.
        if (Log is null && Identity.Term == 0 && !RaftLog.Exists(_directory, LogName))
            DurableNoteWriter.Reset(_directory, MetadataFile);

        MetadataFile.Update(saved => saved with { Term = term, VotedFor = votedFor });
    }

    /// <summary>
    /// Lets a member start although it has lost its log, the end of it, or its latest vote. Call it before the log is
    /// opened, and only to recover from the loss of the majority: in its old cluster, such a member can destroy
    /// acknowledged writes on the other members too.
    /// </summary>
    /// <returns>A description of what is missing; null if nothing is known to be.</returns>
    /// <exception cref="StorageException">The remaining files are damaged, or do not fit together.</exception>
    internal string? AcceptLoss() => AcceptShorterLog(snapshot: EntryId.None, verify: null);

    /// <summary>As <see cref="AcceptLoss"/>. <c>verify</c> may refuse by throwing, before any file changes.</summary>
    internal string? AcceptShorterLog(EntryId snapshot, Action<LogRecovery?>? verify)
    {
        if (Log is not null)
            throw new InvalidOperationException("The log is open already.");

        if (!IsMember)
            return null;

        try
        {
            return AcceptShorterLog(snapshot, verify, OfflineLogOptions());
        }
        catch (LogDamagedException damage)
        {
            RaftLogOptions tolerant = OfflineLogOptions() with { DropsEmptyTail = true };
            return AcceptShorterLog(snapshot, verify, tolerant) ?? damage.Finding;
        }
    }

    /// <summary>Recovers the log, or creates it.</summary>
    /// <param name="settings">Adjusts the log's settings.</param>
    /// <param name="logger">Receives the warnings of the recovery.</param>
    /// <exception cref="StorageException">The log is damaged, belongs to another node, or cannot be used.</exception>
    internal RaftLog OpenLog(Func<RaftLogOptions, RaftLogOptions> settings, ILogger logger)
    {
        DurableNoteWriter note = new(_directory, MetadataFile);
        RaftLogOptions options = settings(LogOptions());
        Log = RaftLog.Open(_directory, Platform.Simulation?.Configure(options) ?? options, EnsureNothingIsLost, note);
        _noteWriter = note;
        MetadataFile.Saved += note.WriteBoth;
        foreach (string warning in Log.Warnings)
            logger.LogWarning("{Warning}", warning);

        return Log;
    }

    /// <summary>
    /// Updates the note, both in the metadata file and in its own file. Called once the files have passed the checks at
    /// startup, and before the member acknowledges anything that they hold.
    /// </summary>
    internal void RecordDurableState() => _noteWriter!.WriteBoth();

    /// <summary>Checks that the files fit together, and returns the state from which a server starts.</summary>
    /// <param name="snapshot">The snapshot that was loaded.</param>
    /// <exception cref="SnapshotDamagedException">There is a gap between the snapshot and the log.</exception>
    internal RaftRestart Restart(RaftSnapshot? snapshot)
    {
        if (Log!.Base.Index > (snapshot?.Id.Last.Index ?? 0))
        {
            string found = snapshot is null ? "is missing" : $"ends with entry {snapshot.Id.Last}";
            throw new SnapshotDamagedException(
                Snapshots.Path, $"{found}, but the log begins only after entry {Log.Base}");
        }

        if (snapshot?.Id.Last.Term > Identity.Term)
        {
            throw new SnapshotDamagedException(Snapshots.Path,
                $"ends with entry {snapshot.Id.Last}, but '{MetadataFile.FileName}' has only term {Identity.Term}");
        }

        return new RaftRestart(Identity.StoreId, Identity.Term, Identity.VotedFor, snapshot)
        {
            // A leader may still rely on a read lease from before the restart, so Raft refuses votes for this long.
            GrantedLease = new LeaseFile(this).Read(),
        };
    }

    /// <summary>The names of the metadata file, the snapshot and the log's segments.</summary>
    internal IEnumerable<string> DataFileNames() => _directory.Disk.List(Path).Where(name =>
        name == MetadataFile.FileName || name == System.IO.Path.GetFileName(Snapshots.Path)
        || IsLog(name));

    /// <summary>Closes the files. The directory stays locked.</summary>
    internal void Close()
    {
        if (!_isClosed)
        {
            _isClosed = true;
            Log?.Dispose();
            _noteWriter?.Dispose();
            _metadata?.Dispose();
            Snapshots?.Dispose();
        }
    }

    /// <summary>
    /// The paths of a node's files on the real disk, including those set aside. The directory may hold others too.
    /// </summary>
    internal static string[] FindOwnFiles(string directory, string logName, string snapshotName)
    {
        EnumerationOptions readable = new() { IgnoreInaccessible = true };
        IEnumerable<string> aside = AsideFolders
            .SelectMany(prefix => System.IO.Directory.GetDirectories(directory, $"{prefix}*", readable))
            .SelectMany(folder => System.IO.Directory.GetFiles(folder, "*", readable));
        return [.. System.IO.Directory.GetFiles(directory, "*", readable).Where(IsOwn), .. aside];

        bool IsOwn(string path)
        {
            string name = System.IO.Path.GetFileName(path);
            return name == DataDirectory.LockName || FixedNames.Contains(name)
                || name.StartsWith($"{logName}.", StringComparison.Ordinal)
                || name.StartsWith(snapshotName, StringComparison.Ordinal);
        }
    }

    /// <summary>
    /// Closes the files and moves them into a subdirectory, so that the data directory looks like that of a node that
    /// has never joined a cluster. The operator's files stay, even if their names begin like the node's.
    /// </summary>
    /// <param name="folder">The subdirectory.</param>
    /// <param name="leavesSnapshot">Whether the snapshot stays, because another program has replaced it.</param>
    /// <returns>The path of the subdirectory.</returns>
    internal string Archive(string folder, bool leavesSnapshot = false)
    {
        Close();
        IDisk disk = _directory.Disk;
        string target = System.IO.Path.Combine(Path, folder);
        disk.CreateDirectory(target);

        // The lock file stays, because Windows cannot move it while it is held.
        string snapshotName = System.IO.Path.GetFileName(Snapshots.Path);
        IEnumerable<IGrouping<ArchiveStage, string>> stages = disk.List(Path)
            .Where(name => IsLog(name) || FixedNames.Contains(name) || name == snapshotName
                || name == snapshotName + SnapshotStore.DisplacedSuffix)
            .Where(name => !leavesSnapshot || name != snapshotName)
            .GroupBy(name => StageOf(name, snapshotName))
            .OrderBy(stage => stage.Key);
        foreach (IGrouping<ArchiveStage, string> stage in stages)
        {
            foreach (string name in stage)
                disk.Rename(System.IO.Path.Combine(Path, name), System.IO.Path.Combine(target, name));

            disk.SyncDirectory(target);
            disk.SyncDirectory(Path);
        }

        return target;
    }

    /// <summary>Closes the files and unlocks the directory.</summary>
    public void Dispose()
    {
        Close();
        _directory.Dispose();
    }

    /// <summary>The settings for a log that is opened only to be repaired, before Raft starts.</summary>
    internal RaftLogOptions OfflineLogOptions() =>
        LogOptions() with { HasThread = false, FirstSegmentBytes = RaftLogOptions.MinSegmentBytes };

    private string? AcceptShorterLog(EntryId snapshot, Action<LogRecovery?>? verify, RaftLogOptions options)
    {
        Loss? loss = null;
        DurableNote[] notes = new LossCheck(_directory.Disk, Path, LogName).NotesOf(Identity);
        using RaftLog log = RaftLog.Open(_directory, options, found =>
        {
            loss = FindLoss(found);
            verify?.Invoke(found);
        }, observer: null);

        long term = notes.Select(note => note.Term).Append(log.Last.Term).Append(snapshot.Term).Max();
        if (term > Identity.Term)
            SaveTermAndVote(term, votedFor: 0);

        if (snapshot.Index > log.Last.Index)
        {
            log.ResetTo(snapshot);
            log.SyncNow();
        }

        // New entries will reuse the lost indexes.
        ApplyMark.ForgetAfter(this, log.Last.Index);
        HoldFile.ForgetAfter(this, log.Last.Index, Math.Max(snapshot.Index, log.Base.Index));

        // The note of what was once durable would reveal the loss again at the next start.
        if (loss is not null)
            DurableNoteWriter.Reset(_directory, MetadataFile);

        return loss?.Text;
    }

    private RaftLogOptions LogOptions() =>
        new() { ClusterId = MetadataFile.Current.ClusterId, NodeId = MetadataFile.Current.NodeId, FileName = LogName };

    private void EnsureNoLog()
    {
        if (RaftLog.Exists(_directory, LogName))
        {
            throw new FilesRefusedException(
                $"There is a log in '{Path}' but no '{MetadataFile.FileName}' that says whose it is and how this node "
                + $"voted. Put the file back, if you have it. {StorageException.Remedy}")
            {
                Finding = $"'{MetadataFile.FileName}' is missing.",
            };
        }
    }

    /// <summary>Called while the log is opened, with what was recovered; null if there is no segment.</summary>
    private void EnsureNothingIsLost(LogRecovery? log)
    {
        if (FindLoss(log) is { } loss)
            throw new LogDamagedException(loss);

        if (log?.Entries.Base.Index > 0 && !Snapshots.Exists)
        {
            throw new SnapshotDamagedException(
                Snapshots.Path, $"is missing, but the log begins only after entry {log.Entries.Base}");
        }
    }

    /// <summary>Compares the files with the note. Returns null if nothing is known to be lost.</summary>
    /// <exception cref="StorageException">
    /// The node's real log seems to have another name. That is not returned as a loss, because a member with a loss may
    /// archive its files and join again.
    /// </exception>
    internal Loss? FindLoss(LogRecovery? log)
    {
        LossCheck check = new(_directory.Disk, Path, LogName);
        Loss? loss = check.Find(Identity, log, Snapshots.Exists);
        if (loss is not null && check.FindOtherLogName(Identity) is { } other)
        {
            throw new FilesRefusedException(
                $"{loss.Text} The directory has a log of this node named '{other}'. If the name is mistyped, start "
                + "the node with that one. Nothing was changed.");
        }

        if (log is not null && check.FindNewerLogName(Identity, log.Entries.Last) is { } newer)
        {
            throw new FilesRefusedException(
                $"The log '{_directory.PathOf(LogName)}' ends with entry {log.Entries.Last}, but the directory has a "
                + $"newer log of this node named '{newer}'. Nothing was changed. Start the node with that one, and "
                + "keep both: each may have writes that the other lacks. To use the older one, recover from it.");
        }

        return loss;
    }

    private ArchiveStage StageOf(string name, string snapshotName)
    {
        if (name == MetadataFile.FileName)
            return ArchiveStage.Metadata;

        return name != snapshotName && IsLog(name) ? ArchiveStage.Log : ArchiveStage.SnapshotAndOthers;
    }

    private bool IsLog(string name)
    {
        bool isScratch = System.IO.Path.GetExtension(name) is SegmentFile.SpareSuffix or SegmentFile.UnfinishedSuffix;
        string segmentName = isScratch ? System.IO.Path.GetFileNameWithoutExtension(name) : name;
        return SegmentFile.TryParseName(LogName, segmentName, out _);
    }

    private Metadata? ReadOwnerOfLog() =>
        LogOwner.FindUnlessSaved(_directory.Disk, Path, SegmentFile.NamesIn(_directory, LogName), saved: null);
}
