using Raft.Core;
using Raft.Storage;
using Raft.Storage.Driver;

namespace Redis.Server.Frontend.Cluster;

/// <summary>What a request needs of the node that receives it.</summary>
internal enum Need
{
    /// <summary>Raft runs on the node.</summary>
    Member,

    Leader,

    /// <summary>The node leads, or forwards requests to the leader.</summary>
    LeaderOrForwarding,
}

/// <summary>What this node knows of its Raft group. Read-only and thread-safe.</summary>
internal interface IGroupView
{
    /// <summary>Raised under the consensus lock when role, term or leader has changed.</summary>
    event Action<RaftChange>? StateChanged;

    NodeIdentity Self { get; }

    /// <summary>Whether this node is a member of a cluster, or is joining one.</summary>
    bool IsStarted { get; }

    /// <summary>Role, term and leader.</summary>
    RaftChange State { get; }

    GroupMembers Members { get; }

    /// <summary>The number of voters in the latest configuration, which may be uncommitted.</summary>
    int VoterCount { get; }

    /// <summary>A copy of Raft's state; null unless <see cref="IsStarted"/>.</summary>
    RaftStatus? Status { get; }

    ReplicaStatistics Statistics { get; }

    /// <summary>The free space for the data directory; null if the file system does not report it.</summary>
    long? DiskFreeBytes { get; }

    /// <summary>Knows which members run but are slow. Use only its thread-safe properties.</summary>
    Raft.Storage.Limping.LimpDetector Limping { get; }

    /// <summary>The connections to the other members.</summary>
    IReadOnlyList<PeerLink> Links { get; }

    /// <summary>Whether this node is what Redis calls a replica: a member or a joiner that does not lead.</summary>
    bool IsFollower { get; }

    /// <summary>Whether this node leads, and has applied everything that earlier leaders committed.</summary>
    bool IsUpToDateLeader { get; }

    /// <summary>Whether this node has caught up with a leader at least once since it started.</summary>
    bool HasPassedBarrier { get; }

    /// <summary>The last index of the log that this process found on its disk.</summary>
    long LastIndexAtStartup { get; }

    bool IsReplayingLog => Is(NodeCondition.Replaying);

    /// <summary>
    /// Whether this node leads, and its commit index may lag a follower's. A follower can commit entries that the
    /// leader has synced, and reply to its clients, before the leader commits them (follower commit).
    /// </summary>
    bool MayTrailFollower { get; }

    /// <summary>
    /// The group version. On the leader it includes an increase that is proposed but not yet applied, because every
    /// member applies the increase before any entry that this leader appends later.
    /// </summary>
    int Version { get; }

    /// <summary>
    /// The version as of the last applied entry. Use this instead of <see cref="Version"/> before proposing an entry
    /// that older members cannot skip. After a leader change, such an entry may be proposed again, and the new leader's
    /// log may lack the unapplied increase.
    /// </summary>
    int AppliedVersion { get; }

    /// <summary>Clients remember this, so it must not come from a group version that the log will raise.</summary>
    string ReportedRedisVersion => IsReplayingLog ? RedisVersion.Text : RedisVersion.ForClients(Version);

    /// <summary>The timestamp that this node would give an entry as the leader, in Unix milliseconds.</summary>
    long Time { get; }

    /// <summary>The clock of cluster time.</summary>
    ClusterClock Clock { get; }

    /// <summary>This node's estimate of the leader's clock, by which reads decide whether a key has expired.</summary>
    long ReadTime();

    /// <summary>Whether this node is in any of these conditions.</summary>
    bool Is(NodeCondition any);

    PeerLink? LinkTo(int nodeId);

    bool IsConnected(int nodeId) => LinkTo(nodeId) is { IsConnected: true };

    /// <summary>
    /// Whether a member has stopped answering, even if it is connected. Followers detect this later than the leader.
    /// </summary>
    bool IsSilent(int nodeId);

    /// <inheritdoc cref="DiskSurvey.RunAsync"/>
    Task<IReadOnlyDictionary<int, DiskState>> SurveyDisksAsync(IReadOnlyCollection<int> voters);

    /// <summary>Whether an applied configuration has removed the node with this id.</summary>
    bool WasRemoved(int nodeId);

    /// <inheritdoc cref="RaftReplica{TWaiter}.CountCopies"/>
    (bool IsLocal, int Others) CountCopies(long index);

    /// <summary>Null if this node meets the need; otherwise the error reply.</summary>
    byte[]? RefusalFor(Need need);
}

/// <summary>The figures that INFO and the metrics show. Those of the log are 0 while Raft is not running.</summary>
internal sealed record ReplicaStatistics(ReplicaCounters Counters, PeerClocks Clocks, DiskScrubber Scrubber,
    SyncStatistics? Syncs, long SnapshotBytesReceived, long BackpressureHolds, long LogBytes = 0, long CacheBytes = 0,
    long CacheEntries = 0, long UncommittedBytes = 0, int PendingProposals = 0)
{
    /// <inheritdoc cref="DiskBudget.WantedFreeBytes"/>
    public long DiskWantedBytes { get; init; }

    /// <summary>How long a sync takes while the disk is slow; otherwise null.</summary>
    public TimeSpan? SlowSync { get; init; }
}
