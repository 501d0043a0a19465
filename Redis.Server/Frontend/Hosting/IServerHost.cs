using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The node that the frontend and the modules run on: its Raft member, apply loop and peers. The methods and properties
/// are thread-safe, except where documented otherwise.
/// </summary>
internal interface IServerHost : IRequestHost
{
    /// <summary>Raised on the log's thread with the duration of each sync.</summary>
    event Action<TimeSpan> SyncMeasured;

    NodeIdentity Self { get; }

    /// <summary>The low-level Raft node.</summary>
    RaftReplica Replica { get; }

    IApplyLoop ApplyLoop { get; }

    /// <summary>
    /// Whether the node is uninitialized, joining, loading or serving, and what it answers meanwhile.
    /// </summary>
    Admission Admission { get; }

    /// <summary>Holds clients' requests back while there is no leader.</summary>
    ElectionPause ElectionPause { get; }

    /// <summary>Set by the module that connects this group to others, before the node starts.</summary>
    new IShardRouter? Router { get; set; }

    /// <summary>The members and the leader, as this node knows them now.</summary>
    GroupView Group { get; }

    /// <summary>
    /// Whether this node is what Redis calls a replica: a member, or a joining node, that does not lead.
    /// </summary>
    bool IsFollower { get; }

    /// <summary>The feature level that all members support.</summary>
    int GroupVersion { get; }

    /// <summary>The <see cref="GroupVersion"/> as of the last applied entry.</summary>
    int AppliedGroupVersion { get; }

    /// <summary>Whether a member of an earlier release keeps the group version from rising.</summary>
    bool HasOlderMember { get; }

    /// <summary>The Raft connections to the other members.</summary>
    PeerMesh Mesh { get; }

    /// <summary>Sends single requests to other nodes.</summary>
    NodeClient NodeClient { get; }

    /// <summary>Opens a connection to another node.</summary>
    TransportDialer Dial { get; }

    /// <summary>Compares this node's wall clock with its peers'.</summary>
    PeerClocks Clocks { get; }

    /// <summary>The wall-clock time that this node would give an entry as the leader, in Unix milliseconds.</summary>
    long Time { get; }

    /// <summary>
    /// On the leader, the timestamp (cluster time) that an entry appended now would get. It is never less than the last
    /// entry's.
    /// </summary>
    long NextEntryTime { get; }

    SnapshotManager Snapshots { get; }

    /// <summary>The latest snapshot's last entry and size; default before the first.</summary>
    SnapshotId LatestSnapshot { get; }

    /// <summary>Progress of the current or last loading of a snapshot.</summary>
    LoadingProgress Loading { get; }

    /// <summary>Bytes of snapshots received from leaders since the start.</summary>
    long SnapshotBytesReceived { get; }

    /// <summary>Count and duration of the log's syncs; null outside a cluster.</summary>
    SyncStatistics? Syncs { get; }

    CommandMeter Meter { get; }

    ProxyCounters ProxyCounters { get; }

    /// <summary>How often uncommitted writes have paused all clients.</summary>
    long BackpressureCount { get; }

    /// <summary>The bytes that count towards maxmemory: keys, values, their tables, scripts and functions.</summary>
    long UsedMemory { get; }

    /// <summary>Whether <see cref="UsedMemory"/> exceeds maxmemory.</summary>
    bool IsOutOfMemory { get; }

    /// <summary>Completes when backpressure allows reading more requests from clients.</summary>
    Task WaitForCapacityAsync();

    /// <summary>Whether an applied configuration has removed the node with this id.</summary>
    bool WasRemoved(int nodeId);

    /// <summary>Ends this node after its removal from the cluster, and archives its files.</summary>
    void OnRemoved();

    /// <summary>Reconnects to the other members, so that they learn this node's current address.</summary>
    void AnnounceAddress();

    /// <summary>Changes options that affect data, and proposes them if this node leads.</summary>
    void OverrideDataOptions(Func<DataOptions, DataOptions> change);

    /// <summary>Saves the state to an in-memory snapshot and loads it again. Apply thread only.</summary>
    void ReloadData();
}
