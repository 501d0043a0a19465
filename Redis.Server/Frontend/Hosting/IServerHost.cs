using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The node that the frontend and the modules run on: its Raft member, apply loop and peers. The methods and properties
/// are thread-safe, except where documented otherwise.
/// </summary>
internal interface IServerHost : IRequestHost
{
    /// <summary>Raised on the log writer's thread with the duration of each fsync.</summary>
    event Action<TimeSpan> SyncMeasured;

    /// <summary>The ids and the version with which this node identifies itself to others.</summary>
    NodeIdentity Self { get; }

    /// <summary>The low-level Raft node.</summary>
    RaftReplica Replica { get; }

    IApplyLoop ApplyLoop { get; }

    /// <summary>
    /// The node's state (uninitialized, joining, loading or serving), and the errors that clients get until it serves.
    /// </summary>
    Admission Admission { get; }

    /// <summary>Holds clients' requests back while there is no leader.</summary>
    ElectionPause ElectionPause { get; }

    /// <summary>
    /// Routes requests to other Raft groups (shards). The sharding module sets it before the node starts.
    /// </summary>
    new IShardRouter? Router { get; set; }

    /// <summary>The members and the leader, as this node knows them now.</summary>
    GroupView Group { get; }

    /// <summary>
    /// Whether this node is what Redis calls a replica: a member, or a joining node, that does not lead.
    /// </summary>
    bool IsFollower { get; }

    /// <summary>The feature level that all members support. It rises at the end of a rolling upgrade.</summary>
    int GroupVersion { get; }

    /// <summary>The <see cref="GroupVersion"/> as of the last applied entry.</summary>
    int AppliedGroupVersion { get; }

    /// <summary>The Raft connections to the other members.</summary>
    PeerMesh Mesh { get; }

    /// <summary>Sends single requests to other nodes.</summary>
    NodeClient NodeClient { get; }

    /// <summary>Opens a connection to another node.</summary>
    TransportDialer Dial { get; }

    /// <summary>Compares this node's wall clock with its peers'.</summary>
    PeerClocks Clocks { get; }

    /// <summary>This node's wall-clock time in Unix milliseconds, which a leader uses to timestamp entries.</summary>
    long Time { get; }

    /// <summary>
    /// On the leader, the timestamp that an entry appended now would get. Unlike <see cref="Time"/>, it is never less
    /// than the last entry's timestamp.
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

    /// <summary>Times the commands, for the statistics and the slow log.</summary>
    CommandMeter Meter { get; }

    /// <summary>Counts the requests that were forwarded to the leader.</summary>
    ProxyCounters ProxyCounters { get; }

    /// <summary>How often the node has stopped reading from clients because too many writes were uncommitted.</summary>
    long BackpressureCount { get; }

    /// <summary>The bytes that count towards maxmemory: keys, values, their tables, scripts and functions.</summary>
    long UsedMemory { get; }

    /// <summary>Whether <see cref="UsedMemory"/> exceeds maxmemory.</summary>
    bool IsOutOfMemory { get; }

    /// <summary>Completes when backpressure allows reading more requests from clients.</summary>
    Task WaitForCapacityAsync();

    /// <summary>Whether an applied configuration has removed the node with this id.</summary>
    bool WasRemoved(int nodeId);

    /// <summary>Stops this node after its removal from the cluster, and archives its files.</summary>
    void OnRemoved();

    /// <summary>Reconnects to the other members, so that they learn this node's current address.</summary>
    void AnnounceAddress();

    /// <summary>
    /// Changes options that affect how entries are applied. If this node leads, it replicates the new values.
    /// </summary>
    void OverrideDataOptions(Func<DataOptions, DataOptions> change);

    /// <summary>
    /// Replicates the group-wide options among those that CONFIG SET has set. Returns true if a proposal is under way,
    /// whose end calls <paramref name="done"/>. Apply thread only.
    /// </summary>
    bool ShareOptions(IEnumerable<Option> changed, Action done);

    /// <summary>Saves the state to an in-memory snapshot and loads it again. Apply thread only.</summary>
    void ReloadData();
}
