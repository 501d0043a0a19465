using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Configuration;
using Redis.Server.Data;
using Redis.Server.Shards;

namespace Redis.Server.Member;

/// <summary>
/// Brings this node from one <see cref="NodeState"/> to the next: opens what its disk holds, founds a cluster or takes up
/// a place in one, and loads snapshots.
/// </summary>
internal sealed class NodeStates(
    RaftHost host, ServerOptions options, CommandContext context, CoreOptions core, DiskRoom room, GroupUpgrade upgrade,
    ILogger logger) : IDisposable
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    private readonly Random _random = new();
    private readonly SnapshotLoading _loading = new(context, host.Application, options, logger);
    private readonly TaskCompletionSource _loaded = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Thread? _restoring;

    /// <summary>Null before <see cref="Open"/>.</summary>
    public MemberFiles? Files { get; private set; }

    /// <summary>Completes when what the disk held at the start is loaded.</summary>
    public Task Loaded => _loaded.Task;

    /// <summary>The loading in progress, or the last one.</summary>
    public LoadingProgress Loading => _loading.Progress;

    /// <summary>Snapshots received from a leader since start.</summary>
    public long SnapshotsReceived => _loading.Received;

    /// <summary>
    /// Opens the data directory and, where it belongs to a cluster, begins to take up its place there. Clients may come
    /// meanwhile and are told LOADING; <see cref="Ended"/> tells when it cannot.
    /// </summary>
    /// <exception cref="StorageException">The directory is in use or cannot be used.</exception>
    public void Open()
    {
        Files = new MemberFiles(options.Directory, options.Raft.LogFileName, options.DbFileName);
        if (Files.IsMember)
        {
            host.Admission.State = NodeState.Loading;
            _restoring = new Thread(() => _ = RestoreAsync()) { Name = "restore", IsBackground = true };
            _restoring.Start();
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
        NodeState before = host.Admission.State;
        host.Admission.State = NodeState.Joining; // who wants to begin or join another one comes too late
        try
        {
            string id = clusterId ?? Metadata.NewClusterId();
            bool movesIn = _loading.HasData(Files!.Snapshots);
            if (movesIn)
                await LoadToMoveInAsync().ConfigureAwait(false);

            EnterCluster(id, options.Raft.Id > 0 ? options.Raft.Id : 1, isFounding: true);
            await FoundAsync(movesIn).ConfigureAwait(false);
            host.Admission.State = NodeState.Up;
            return id;
        }
        catch
        {
            host.Admission.State = before;
            throw;
        }
    }

    /// <summary>Takes up the place in a cluster that RAFT.NODE ADD made for this node.</summary>
    public void BecomeMember(string clusterId, int nodeId)
    {
        if (Files!.Snapshots.SetAside("before-join") is { } aside)
            logger.LogWarning("This node has joined a cluster. The data that it had before is in {File}", aside);

        EnterCluster(clusterId, nodeId, isFounding: false);
        host.Admission.State = NodeState.Up;
    }

    /// <summary>Ends what is under way. The files stay open.</summary>
    public void Dispose()
    {
        _loading.Dispose();
        _restoring?.Join(options.Raft.ElectionTimeout);
    }

    /// <summary>From the disk to a running server: log, snapshot, and whether they fit together.</summary>
    private async Task RestoreAsync()
    {
        try
        {
            MemberFiles files = Files!;
            RaftLog log = OpenLog();
            bool mayMoveIn = Founding.MayMoveIn(log);
            bool hasData = files.Snapshots.Exists
                || (mayMoveIn && files.Identity.IsFounding && _loading.HasData(files.Snapshots));
            RaftSnapshot? snapshot =
                hasData ? _loading.Load(files.Snapshots, host.Self.ClusterId, movesIn: mayMoveIn) : null;
            StartServer(snapshot);
            await new TwinCheck(host.Consensus, host.Mesh, host.Self, host.NodeClient, options)
                .EnsureAloneAsync().ConfigureAwait(false);
            bool movesIn = hasData && snapshot is null;
            if (files.Identity.IsFounding || movesIn)
                await FoundAsync(movesIn).ConfigureAwait(false); // an interrupted INIT goes on

            host.Admission.State = NodeState.Up;
            _loaded.TrySetResult();
            logger.LogInformation("Node {NodeId} of cluster {ClusterId} restored: log up to {Last}",
                host.Self.NodeId, host.Self.ClusterId, log.Last);
            if (log.Last.Index == 0)
            {
                logger.LogWarning("This node has joined its cluster, and knows no other member yet. "
                    + "If it was at another address then, tell the leader: RAFT.NODE MOVE {NodeId} HOST:PORT",
                    host.Self.NodeId);
            }
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
        catch (Exception exception)
        {
            host.Fail(exception);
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
        RaftLog log = Files!.OpenLog(
            settings => room.Begin(Files, settings) with
            {
                MaxCacheBytes = options.Raft.LogMaxCacheSize,
                Fsync = options.Raft.LogFsync,
            }, logger);
        log.Statistics.Measured = elapsed => host.SyncMeasured(elapsed);
        log.Synced = LogSynced;
        log.Failed = LogFailed;
        return log;
    }

    private void StartServer(RaftSnapshot? snapshot)
    {
        MemberFiles files = Files!;
        RaftRestart restart = files.Restart(snapshot);
        if (snapshot is not null)
            host.Application.RunOnTurn(() => host.Application.StartFrom(snapshot));

        host.Consensus.Start(files,
            callbacks => new RaftServer(host.Self.NodeId, core.Current, files.Log!, callbacks, _random, restart));
        options.Table.IsMember = true;
        host.MemberAddresses.Announce(host.Consensus.Read((server, _) => server.Configuration, ClusterConfiguration.Empty));
    }

    private async Task LoadToMoveInAsync()
    {
        host.Admission.State = NodeState.Loading;
        await Task.Run(() => _loading.Load(Files!.Snapshots, "", movesIn: true)).ConfigureAwait(false);
    }

    /// <summary>
    /// Makes this node the first member, until that is on disk; a start after a crash in between goes on with it. Data
    /// that moved in is in no log: it is safe, and others may join, once it is in a snapshot.
    /// </summary>
    private async Task FoundAsync(bool movesIn)
    {
        if (Files!.Log!.Last.Index == 0)
            host.Consensus.Step(server => server.Bootstrap(options.AdvertisedAddress));

        while ((movesIn ? host.Application.AppliedIndex : host.Consensus.Read((server, _) => server.Cursors.Committed, 0L)) == 0)
            await Task.Delay(1).ConfigureAwait(false);

        upgrade.Offer();
        host.SharedOptions.Offer(); // so that they are in effect for the first command of a client
        await ShardFounding.RunAsync(host.Self, host.ShardProposals, context.Shards, options.Raft)
            .ConfigureAwait(false);
        if (movesIn && await host.Snapshots.RunAsync(Files!.Snapshots, keepsTail: false).ConfigureAwait(false)
            is { } failure)
        {
            throw new StorageException($"The data that moved in could not be made the cluster's first snapshot: {failure}");
        }

        host.Consensus.Step(_ => Files.Founded());
    }

    /// <summary>
    /// The leader sent a snapshot. On the application's turn; loading goes on on a thread of its own.
    /// </summary>
    public void Install(SnapshotId id)
    {
        host.Proxy.FallBehind();
        host.Admission.IsInstalling = true;
        _restoring = new Thread(() => LoadInstalled(id)) { Name = "snapshot install", IsBackground = true };
        _restoring.Start();
    }

    private void LoadInstalled(SnapshotId id)
    {
        try
        {
            RaftSnapshot? installed = null;
            if (options.Raft.Failures.SnapshotDisableLoad)
                Thread.Sleep(options.Raft.ElectionTimeout); // otherwise the leader would send it again and again
            else
                installed = _loading.Install(Files!.Snapshots, id, host.Self.ClusterId);

            host.Admission.IsInstalling = false;
            host.Application.RunOnTurn(() => host.Consensus.Step(server => SnapshotLoaded(server, id, installed)));
            host.Proxy.CaughtUp();
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
        catch (Exception exception)
        {
            host.Fail(exception);
        }
    }

    private void SnapshotLoaded(RaftServer server, SnapshotId id, RaftSnapshot? installed)
    {
        if (installed is not null)
        {
            host.Consensus.SnapshotInstalled(server, id, context.Proposals.Latest(host.Consensus.Run));
            host.Application.StartFrom(installed);
        }
        else
        {
            host.Application.StateStays();
            server.SnapshotRejected(id);
        }
    }

    /// <summary>
    /// To latency monitoring a sync of the log is what that of an append-only file is to Redis, with appendfsync
    /// always.
    /// </summary>
    private void LogSynced()
    {
        host.Consensus.LogSynced();
        if (options.Diagnostics.LatencyMonitorThreshold is > 0 and long threshold
            && (long)Files!.Log!.Statistics.FsyncLast.TotalMilliseconds is long took && took >= threshold)
        {
            NoteSlowSync(took);
        }
    }

    private void NoteSlowSync(long milliseconds) =>
        host.Application.Post(() => host.Meter.Latency.Add("aof-fsync-always", milliseconds));

    /// <summary>
    /// The log could not be written: nothing is acknowledged from here on, as nothing counts as durable. If this node
    /// leads, another one has to before the process ends.
    /// </summary>
    private void LogFailed(Exception exception)
    {
        logger.LogError("{Reason} This node stops.", exception.Message);
        host.Consensus.Step(server => server.DiskStalled(exception.Message));
        _ = EndAsync();

        async Task EndAsync()
        {
            for (TimeSpan left = options.Raft.ElectionTimeout; left > TimeSpan.Zero
                && host.Consensus.State.Leader is 0; left -= PollInterval)
            {
                await Task.Delay(PollInterval).ConfigureAwait(false);
            }

            host.Fail(exception);
        }
    }
}
