using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>The plain replicas of this node. While it has any, it has the leader go on with the feed.</summary>
internal sealed class Replicas : IDisposable
{
    // A replica gives its master up after a minute without a sign of life.
    private static readonly TimeSpan AskInterval = TimeSpan.FromSeconds(10);

    // Within it replicas that were away go on where they were.
    private static readonly TimeSpan Lease = TimeSpan.FromHours(1);

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>What a node without a leader answers.</summary>
    public const string NoLeader = "NOMASTERLINK Can't SYNC while not connected with my master";

    private readonly Lock _lock = new();
    private readonly IConsensus _consensus;
    private readonly NodeIdentity _self;
    private readonly NodeClient _nodeClient;
    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private readonly ITimer _clock;
    private ReplicaFeeding[] _all = [];
    private long _copies;
    private long _resumptions;

    public Replicas(ClientServices services)
    {
        ServerOptions options = _options = services.Options;
        _consensus = services.Host.Consensus;
        _self = services.Host.Self;
        _nodeClient = services.Host.NodeClient;
        _logger = services.Loggers.CreateLogger<Replicas>();
        Snapshots = services.Host.Snapshots;
        Feed = services.Context.ReplicaFeed;
        Backlog.Size = () => options.Replication.BacklogSize;
        Backlog.MostBehind = () => options.OutputBufferLimits.Replica.Hard;
        _clock = Platform.Time.CreateTimer(_ => Look(), null, AskInterval, AskInterval);
    }

    public SnapshotManager Snapshots { get; }

    /// <summary>What all members understand.</summary>
    public int GroupVersion => _self.GroupVersion;

    public ReplicaFeed Feed { get; }

    public Backlog Backlog => Feed.Backlog;

    /// <summary>Whether files for redis-cli --rdb say when hash fields expire.</summary>
    public bool FilesHaveFieldTimes => _options.Replication.FilesHaveFieldTimes;

    /// <summary>Those that are connected. Any thread.</summary>
    public IReadOnlyList<ReplicaFeeding> All => Volatile.Read(ref _all);

    /// <summary>How often all data was copied since the start.</summary>
    public long CopyCount => Volatile.Read(ref _copies);

    /// <summary>How often a replica went on where it was.</summary>
    public long ResumptionCount => Volatile.Read(ref _resumptions);

    public void Add(ReplicaFeeding replica)
    {
        lock (_lock)
            Volatile.Write(ref _all, [.. _all, replica]);
    }

    public void Remove(ReplicaFeeding replica)
    {
        lock (_lock)
            Volatile.Write(ref _all, [.. _all.Where(other => other != replica)]);

        _logger.LogInformation("Replica {Address} has disconnected", replica.Client.Session.Address);
    }

    /// <summary>A replica gets all data, as of an offset.</summary>
    public void Copies(ReplicaFeeding replica, long offset)
    {
        Interlocked.Increment(ref _copies);
        _logger.LogInformation("Replica {Address} receives all data, from offset {Offset} on",
            replica.Client.Session.Address, offset);
    }

    /// <summary>A replica has come back and lacks only what is kept.</summary>
    public void Resumed(ReplicaFeeding replica, long offset)
    {
        Interlocked.Increment(ref _resumptions);
        _logger.LogInformation("Replica {Address} continues from offset {Offset}", replica.Client.Session.Address,
            offset);
    }

    /// <summary>On the leader: a node of the cluster has replicas.</summary>
    public void Propose()
    {
        byte[] payload = FeedPayload.Build(RaftClock.Now + (long)Lease.TotalMilliseconds);
        _consensus.ProposePayload(payload, static _ => { });
    }

    /// <summary>Completes when there is a feed. Answers null, or the error for who wants it.</summary>
    public async Task<string?> BeginAsync(CancellationToken gone)
    {
        if (GroupVersion < Engine.GroupVersion.Replication)
            return "ERR upgrade all nodes of the cluster before you connect a replica";

        for (TimeSpan waited = default; waited < Patience; waited += PollInterval)
        {
            if (Backlog.History.Length > 0)
                return null;

            if (waited.Ticks % TimeSpan.TicksPerSecond == 0)
                await AskAsync().ConfigureAwait(false);

            await Task.Delay(PollInterval, gone).ConfigureAwait(false);
        }

        return NoLeader;
    }

    /// <summary>
    /// Lets this node apply all that the cluster has committed by now; false if there is no leader who knows it.
    /// </summary>
    public async Task<bool> CatchUpAsync(CancellationToken gone)
    {
        for (long begun = Environment.TickCount64; Environment.TickCount64 - begun < Patience.TotalMilliseconds;)
        {
            TaskCompletionSource<bool> done = new(TaskCreationOptions.RunContinuationsAsynchronously);
            if (_consensus.CatchUp(done.SetResult) && await done.Task.WaitAsync(gone).ConfigureAwait(false))
                return true;

            await Task.Delay(PollInterval, gone).ConfigureAwait(false);
        }

        return false;
    }

    /// <summary>A replica that comes from another node may be further than this one: lets it catch up.</summary>
    public async Task ReachAsync(string history, long offset, CancellationToken gone)
    {
        bool IsBehind() => Backlog.History == history && Backlog.End < offset;
        for (TimeSpan waited = default; waited < Patience && IsBehind(); waited += PollInterval)
            await Task.Delay(PollInterval, gone).ConfigureAwait(false);
    }

    public void Dispose() => _clock.Dispose();

    private void Look()
    {
        IReadOnlyList<ReplicaFeeding> all = All;
        if (all.Any(replica => !replica.WantsOnlyFile))
            _ = AskAsync();

        foreach (ReplicaFeeding replica in all)
        {
            if (replica.Description.Acknowledges
                && Environment.TickCount64 - replica.LastHeard > _options.Replication.Timeout.TotalMilliseconds)
            {
                _logger.LogWarning("Replica {Address} has been silent for too long", replica.Client.Session.Address);
                replica.Client.Kill();
            }
        }
    }

    /// <summary>Has the leader go on with the feed. If it cannot, it is asked again.</summary>
    private async Task AskAsync()
    {
        if (_consensus.State.Role == RaftRole.Leader)
        {
            Propose();
            return;
        }

        if (_consensus.LeaderAddress is { } leader)
        {
            using CancellationTokenSource limit = new(_options.Raft.ProxyResponseTimeout);
            try
            {
                await _nodeClient.AskAsync(leader, ["RAFT.NODE", "REPLICAS"], limit.Token).ConfigureAwait(false);
            }
            catch (IOException)
            {
                // There will be another leader.
            }
        }
    }
}
