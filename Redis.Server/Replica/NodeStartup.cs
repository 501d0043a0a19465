using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;
using Redis.Server.Snapshots;

namespace Redis.Server.Replica;

/// <summary>
/// Takes a node through its <see cref="NodeState"/>s: it recovers the data directory, bootstraps a cluster, or starts
/// as a new member of one.
/// </summary>
/// <remarks>
/// The node that bootstraps a cluster saves its identity with the flag IsFounding, which stays until the bootstrap is
/// complete. A restart that finds the flag resumes the bootstrap.
/// </remarks>
internal sealed class NodeStartup(
    Consensus consensus, NodeStatus nodeStatus, NodeIdentity self, RdbLoader loader,
    ClusterBootstrap bootstrap, ClusterMembership membership, LogEvents logEvents, RedisFiles redisFiles,
    CoreOptions core, Action<Exception> fail, ServerOptions options, ILogger logger) : IDisposable
{
    private readonly Completion _loaded = new();
    private BackgroundThread? _recoveryThread;

    /// <summary>Where the data that a restart has loaded comes from.</summary>
    private enum DataOrigin
    {
        None,
        OwnSnapshot,
        Import,
    }

    /// <summary>Raised when the directory of a member is open, before its data is loaded.</summary>
    public event Action<ReplicaFiles>? MemberOpened;

    /// <summary>Null before <see cref="Open"/>.</summary>
    public ReplicaFiles? Files => consensus.Replica.Files;

    /// <summary>Completes when the data that was on disk at startup is loaded.</summary>
    public Task Loaded => _loaded.Task;

    /// <summary>The progress of the current load, or of the last one.</summary>
    public LoadingProgress Loading => loader.Progress;

    /// <summary>
    /// Whether this node is to form a cluster without asking any other node. It then waits for
    /// <see cref="FormAlone"/> or <see cref="RefuseToForm"/>.
    /// </summary>
    public bool WouldFormAlone { get; private set; }

    /// <summary>
    /// Opens the data directory. If the directory belongs to a cluster member, recovery begins in the background:
    /// clients get LOADING meanwhile, and an error fails the node.
    /// </summary>
    /// <exception cref="StorageException">The directory is in use or cannot be used.</exception>
    public void Open()
    {
        ReplicaFiles files = OpenFiles();
        consensus.Replica.Open(files);
        nodeStatus.SnapshotPath = files.Snapshots.Path;
        if (files.Path != options.Directory)
            logger.LogInformation("Several nodes share this directory. This one's files are in {Path}", files.Path);

        // A member records its port and file names later, in StartRaft, once loading has shown that none is mistyped.
        if (!files.IsMember)
            RecordPortAndFileNames();

        if (files.IsMember)
        {
            MemberOpened?.Invoke(files);
            BeginRecovery();
            return;
        }

        bool isConfiguredAlone = options.Raft.FormsAlone || options.BootstrapsOnlyItself;
        WouldFormAlone = isConfiguredAlone && !nodeStatus.IsOffline && !WasRemovedFromCluster(files);
        if (!WouldFormAlone)
            WaitForCluster();
    }

    /// <summary>Why the directory must not get a new cluster, and what to do instead; null if it may.</summary>
    public string? FindFormerMember()
    {
        ReplicaFiles files = Files!;
        string missing = $"its log and {MetadataFile.FileName} are missing, so it forms no cluster of its own";
        if (PeersMarker.ExistsIn(files))
        {
            return $"The node in {files.Path} had other members, but {missing}. "
                + "Send it RAFT.CLUSTER JOIN, or RAFT.CLUSTER INIT if no other member is left";
        }

        // A member writes this small file beside its log, so it shows that one has run here.
        if (files.Directory.Disk.Exists(files.Directory.PathOf(DurableNote.FileName)))
        {
            return $"A node has run in {files.Path}, but {missing}. The writes since its last snapshot were in that "
                + "log. Put the files back, or accept the loss with RAFT.CLUSTER INIT";
        }

        return null;
    }

    /// <summary>Forms the cluster of raft.standalone yes, or leaves that to raft.bootstrap.</summary>
    public void FormAlone()
    {
        if (!options.Raft.FormsAlone)
        {
            WaitForCluster();
            return;
        }

        // The recovery completes this like an interrupted INIT, so clients never see NOCLUSTER.
        Files!.SaveIdentity(ReplicaFiles.NewClusterId(), Math.Max(options.Raft.Id, 1), isFounding: true);
        logger.LogInformation("raft.standalone is yes: forming a new cluster of this node alone");
        BeginRecovery();
    }

    /// <summary>Leaves the node without a cluster, until an operator decides.</summary>
    public void RefuseToForm(string reason)
    {
        logger.LogWarning("{Reason}", reason);
        _loaded.TrySetResult();
    }

    /// <summary>
    /// RAFT.CLUSTER INIT: bootstraps a cluster of this node alone. Data that a Redis or another cluster has left in the
    /// directory is imported, and is saved in the first snapshot before any node can join. Called on the apply thread.
    /// </summary>
    /// <returns>The cluster's id, once the bootstrap is durable.</returns>
    public async Task<string> InitAsync(string? clusterId)
    {
        NodeState before = nodeStatus.State;
        nodeStatus.State = NodeState.Joining; // so that a concurrent INIT or JOIN is refused
        try
        {
            string id = clusterId ?? ReplicaFiles.NewClusterId();
            bool isImport = loader.HasData(Files!.Snapshots);
            if (isImport)
                await LoadForImportAsync().ConfigureAwait(false);

            EnterCluster(id, options.Raft.Id > 0 ? options.Raft.Id : 1, isFounding: true);
            await bootstrap.RunAsync(Files, isImport).ConfigureAwait(false);
            redisFiles.Supersede();
            nodeStatus.State = NodeState.Up;
            return id;
        }
        catch
        {
            nodeStatus.State = before;
            throw;
        }
    }

    /// <summary>Starts Raft after a JOIN, with the node id that the leader has assigned to this node.</summary>
    public void BecomeMember(string clusterId, int nodeId)
    {
        if (Files!.Snapshots.SetAside("before-join") is { } aside)
            logger.LogWarning("This node has joined a cluster. The data that it had before is in {File}", aside);

        EnterCluster(clusterId, nodeId, isFounding: false);
        nodeStatus.State = NodeState.Up;
    }

    /// <summary>Cancels a recovery in progress. The files stay open.</summary>
    public void Dispose()
    {
        loader.Dispose();
        _recoveryThread?.Join(options.Raft.ElectionTimeout);
    }

    private ReplicaFiles OpenFiles()
    {
        ReplicaFiles files = NodeFiles.Open(options);
        try
        {
            FileNameCheck.CheckLog(files); // throws if the configured log is missing, but exists under another name
            if (!redisFiles.YieldToNewerFiles(files))
                return files;
        }
        catch
        {
            files.Dispose();
            throw;
        }

        files.Dispose();
        return NodeFiles.Open(options);
    }

    private void BeginRecovery()
    {
        nodeStatus.State = NodeState.Loading;
        _recoveryThread = BackgroundThread.Start("restore", () => _ = RecoverAsync());
    }

    private void WaitForCluster()
    {
        _loaded.TrySetResult();
        if (options.Raft is { Bootstrap: [], BootstrapName: null })
            logger.LogInformation("No cluster yet: waiting for RAFT.CLUSTER INIT or RAFT.CLUSTER JOIN");
        else
            logger.LogInformation("No cluster yet: looking for the nodes of raft.bootstrap");
    }

    /// <summary>Recovers the log and the snapshot, checks that they fit together, and starts Raft.</summary>
    private async Task RecoverAsync()
    {
        try
        {
            ReplicaFiles files = Files!;
            RaftLog log = OpenLogAtRestart();
            NewerEntries.Check(log); // throws if the log needs a newer release

            (DataOrigin origin, RaftSnapshot? snapshot) = LoadData(files, log);
            if (snapshot?.Id.Last.Index is { } covered && IsOlderCopy(files, log, covered))
                WarnOfReplacedSnapshot();

            if (origin == DataOrigin.Import)
                redisFiles.KeepImport();

            StartRaft(snapshot);

            // After a change of address, this throws if a node with the same identity still runs at the old one.
            await membership.VerifyIdentityAsync().ConfigureAwait(false);

            // Resume an interrupted INIT. A cluster that is complete, but still unused, may have imported data too, and
            // the bootstrap is what saves that data in a snapshot.
            bool isImport = origin == DataOrigin.Import;
            if (files.Identity.IsFounding || isImport)
                await bootstrap.RunAsync(files, isImport).ConfigureAwait(false);

            redisFiles.Supersede();
            nodeStatus.State = NodeState.Up;
            _loaded.TrySetResult();
            logger.LogInformation("Node {NodeId} of cluster {ClusterId} restored: log up to {Last}",
                self.NodeId, self.ClusterId, log.Last);
            if (log.Last.Index == 0)
            {
                logger.LogWarning("This node has joined its cluster, and knows no other member yet. "
                    + "If it was at another address then, tell the leader: RAFT.NODE MOVE {NodeId} HOST:PORT",
                    self.NodeId);
            }
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
        catch (SnapshotDamagedException) when (FileNameCheck.FindNewerSnapshot(Files!) is { } wrongName)
        {
            // A newer snapshot exists under another name, so report that dbfilename may be mistyped, instead of damage.
            fail(wrongName);
        }
        catch (Exception exception)
        {
            if (exception is ForeignFileException foreign && foreign.File == Files!.Snapshots.Path)
                WarnOfReplacedSnapshot();

            // If Raft could not start, the node may be able to join its cluster again as a new member.
            bool canRejoin = !consensus.Replica.IsStarted
                && await membership.CanRejoinAsync(exception, options.Raft.ElectionTimeout).ConfigureAwait(false);
            fail(canRejoin ? new RejoinException(exception) : exception);
        }
    }

    /// <summary>Loads the directory's data, if any. Only the origin OwnSnapshot comes with a snapshot.</summary>
    private (DataOrigin Origin, RaftSnapshot? Snapshot) LoadData(ReplicaFiles files, RaftLog log)
    {
        bool mayImport = IsImportSafe(files, log);
        if (!HasDataToLoad(files, mayImport))
            return (DataOrigin.None, null);

        if (loader.Load(files.Snapshots, self.ClusterId, mayImport: mayImport) is { } snapshot)
            return (DataOrigin.OwnSnapshot, snapshot);

        return (DataOrigin.Import, null);
    }

    private bool HasDataToLoad(ReplicaFiles files, bool mayImport)
    {
        if (files.Snapshots.Exists)
            return true;

        // Other files of a Redis, such as an append-only file, count only while INIT is unfinished.
        return mayImport && files.Identity.IsFounding && loader.HasData(files.Snapshots);
    }

    // A removed node must not form a new cluster, because its old one still runs elsewhere.
    private static bool WasRemovedFromCluster(ReplicaFiles files) =>
        Directory.GetDirectories(files.Path, "removed-node-*").Length > 0;

    /// <summary>Whether an import at this restart would lose no writes.</summary>
    private static bool IsImportSafe(ReplicaFiles files, RaftLog log)
    {
        // An unfinished INIT has served no client. It can import again, as long as its log is not compacted.
        if (files.Identity.IsFounding && log.Base.Index == 0)
            return true;

        // Otherwise the cluster must be unused: its log has no writes, and names no other member.
        return ClusterBootstrap.MayImport(log);
    }

    /// <summary>
    /// Whether an operator has copied an older snapshot over the node's own. It either ends before the log begins, or
    /// contradicts the node's record (stamp) of its last snapshot.
    /// </summary>
    private static bool IsOlderCopy(ReplicaFiles files, RaftLog log, long snapshotIndex)
    {
        // If the log has no later entries, the node starts with just the snapshot's data, so no warning is needed.
        if (snapshotIndex >= log.Last.Index)
            return false;

        return snapshotIndex < log.Base.Index || SnapshotStamp.IsCopiedBack(files, snapshotIndex);
    }

    /// <summary>
    /// Warns that the snapshot file was replaced. Operators try copying an old snapshot back, because that is how a
    /// Redis is restored.
    /// </summary>
    private void WarnOfReplacedSnapshot() => logger.LogWarning(
        "{File} is not the file that this node wrote last. Copying a snapshot back restores nothing, because the log "
        + "has the later writes, and the next snapshot replaces the copy. To return to its data, put the copy alone "
        + "into an empty data directory and form a new cluster there, or load a backup with the subcommand restore",
        Files!.Snapshots.Path);

    private void EnterCluster(string clusterId, int nodeId, bool isFounding)
    {
        try
        {
            Files!.LogName = options.Raft.LogFileName; // CONFIG SET may have changed it
            Files.SaveIdentity(clusterId, nodeId, isFounding);
            OpenLog();
            StartRaft(snapshot: null);
        }
        catch (Exception exception)
        {
            // The files may hold a part of the new identity, so only a restart can tell whether this is a member.
            fail(exception);
            throw;
        }
    }

    private RaftLog OpenLogAtRestart()
    {
        try
        {
            return OpenLog();
        }
        catch (LogDamagedException refusal) when (!nodeStatus.IsOffline && SoleMemberStart.IsConfigured(options))
        {
            string loss = SoleMemberStart.AcceptLoss(Files!, refusal);
            logger.LogWarning("{Loss} Acknowledged writes may be missing. The node starts anyway, because "
                + "raft.standalone is yes and it is its group's only member", loss);
            return OpenLog();
        }
    }

    private RaftLog OpenLog()
    {
        RaftLog log = consensus.Replica.OpenLog();
        logEvents.ListenTo(log);
        return log;
    }

    private void StartRaft(RaftSnapshot? snapshot)
    {
        consensus.Start(core.Current, snapshot, nodeStatus.IsOffline ? null : new PeersMarker(Files!, logger));
        options.Table.IsMember = true;

        // Keep a record of each snapshot for IsOlderCopy, unless a tool has merely opened the files (IsOffline).
        if (!nodeStatus.IsOffline)
            SnapshotStamp.Maintain(Files!);

        RecordPortAndFileNames();
    }

    /// <summary>Writes the file by which nodes that share a directory recognize their own data.</summary>
    private void RecordPortAndFileNames()
    {
        if (!nodeStatus.IsOffline)
            OwnerNote.Write(Files!, options.AdvertisedPort);
    }

    private async Task LoadForImportAsync()
    {
        nodeStatus.State = NodeState.Loading;
        await Platform.Yield();

        // No cluster has an empty id, so even a snapshot of this server counts as imported data.
        loader.Load(Files!.Snapshots, clusterId: "", mayImport: true);
        redisFiles.KeepImport();
    }
}
