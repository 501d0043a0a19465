using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Brings this node from one <see cref="NodeState"/> to the next: opens what its disk holds, founds a cluster or takes up
/// a place in one.
/// </summary>
internal sealed class NodeStates(
    Consensus consensus, Admission admission, NodeIdentity self, SnapshotLoading loading,
    ClusterFounding founding, ClusterMembership membership, LogEvents logEvents,
    CoreOptions core, Action<Exception> fail, ServerOptions options, ILogger logger) : IDisposable
{
    private readonly Completion _loaded = new();
    private BackgroundThread? _restoring;

    /// <summary>Null before <see cref="Open"/>.</summary>
    public ReplicaFiles? Files => consensus.Replica.Files;

    /// <summary>Completes when what the disk held at the start is loaded.</summary>
    public Task Loaded => _loaded.Task;

    /// <summary>The loading in progress, or the last one.</summary>
    public LoadingProgress Loading => loading.Progress;

    /// <summary>
    /// Opens the data directory and, where it belongs to a cluster, begins to take up its place there. Clients may come
    /// meanwhile and are told LOADING; if it cannot, the node fails.
    /// </summary>
    /// <exception cref="StorageException">The directory is in use or cannot be used.</exception>
    public void Open()
    {
        consensus.Replica.Open(new ReplicaFiles(options.Directory, options.Raft.LogFileName, options.DbFileName));
        if (Files!.IsMember)
        {
            admission.State = NodeState.Loading;
            _restoring = BackgroundThread.Start("restore", () => _ = RestoreAsync());
        }
        else
        {
            _loaded.TrySetResult();
            logger.LogInformation("No cluster yet: waiting for RAFT.CLUSTER INIT or RAFT.CLUSTER JOIN");
        }
    }

    /// <summary>
    /// Starts a new cluster of this node alone. Data of a Redis, or of another cluster, that left its file here becomes
    /// the cluster's: it is in the first snapshot before anybody can join. On the application's turn.
    /// </summary>
    /// <returns>The cluster's id, once it is settled.</returns>
    public async Task<string> InitAsync(string? clusterId)
    {
        NodeState before = admission.State;
        admission.State = NodeState.Joining; // who wants to begin or join another one comes too late
        try
        {
            string id = clusterId ?? ReplicaFiles.NewClusterId();
            bool movesIn = loading.HasData(Files!.Snapshots);
            if (movesIn)
                await LoadToMoveInAsync().ConfigureAwait(false);

            EnterCluster(id, options.Raft.Id > 0 ? options.Raft.Id : 1, isFounding: true);
            await founding.RunAsync(Files, movesIn).ConfigureAwait(false);
            admission.State = NodeState.Up;
            return id;
        }
        catch
        {
            admission.State = before;
            throw;
        }
    }

    /// <summary>Takes up the place in a cluster that RAFT.NODE ADD made for this node.</summary>
    public void BecomeMember(string clusterId, int nodeId)
    {
        if (Files!.Snapshots.SetAside("before-join") is { } aside)
            logger.LogWarning("This node has joined a cluster. The data that it had before is in {File}", aside);

        EnterCluster(clusterId, nodeId, isFounding: false);
        admission.State = NodeState.Up;
    }

    /// <summary>Ends what is under way. The files stay open.</summary>
    public void Dispose()
    {
        loading.Dispose();
        _restoring?.Join(options.Raft.ElectionTimeout);
    }

    /// <summary>From the disk to a running server: log, snapshot, and whether they fit together.</summary>
    private async Task RestoreAsync()
    {
        try
        {
            ReplicaFiles files = Files!;
            RaftLog log = OpenLog();
            bool mayMoveIn = ClusterFounding.MayMoveIn(log);
            bool hasData = files.Snapshots.Exists
                || (mayMoveIn && files.Identity.IsFounding && loading.HasData(files.Snapshots));
            RaftSnapshot? snapshot =
                hasData ? loading.Load(files.Snapshots, self.ClusterId, movesIn: mayMoveIn) : null;
            StartServer(snapshot);
            await membership.VerifyIdentityAsync().ConfigureAwait(false);
            bool movesIn = hasData && snapshot is null;
            if (files.Identity.IsFounding || movesIn)
                await founding.RunAsync(files, movesIn).ConfigureAwait(false); // an interrupted INIT goes on

            admission.State = NodeState.Up;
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
        catch (Exception exception)
        {
            bool canRejoin = !consensus.IsStarted
                && await membership.CanRejoinAsync(exception, options.Raft.ElectionTimeout).ConfigureAwait(false);
            fail(canRejoin ? new RejoinException(exception) : exception);
        }
    }

    private void EnterCluster(string clusterId, int nodeId, bool isFounding)
    {
        Files!.Enter(clusterId, nodeId, isFounding);
        OpenLog();
        StartServer(null);
    }

    private RaftLog OpenLog()
    {
        RaftLog log = consensus.Replica.OpenLog();
        logEvents.ListenTo(log);
        return log;
    }

    private void StartServer(RaftSnapshot? snapshot)
    {
        consensus.Start(core.Current, snapshot);
        options.Table.IsMember = true;
    }

    private async Task LoadToMoveInAsync()
    {
        admission.State = NodeState.Loading;
        await Task.Run(() => loading.Load(Files!.Snapshots, "", movesIn: true)).ConfigureAwait(false);
    }
}
