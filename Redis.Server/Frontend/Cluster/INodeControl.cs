using Microsoft.Extensions.Logging;
using Raft.Core;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Cluster;

/// <summary>What commands need from the host.</summary>
internal interface INodeControl
{
    /// <summary>Progress of the current or last loading of a snapshot.</summary>
    LoadingProgress Loading { get; }

    SnapshotManager Snapshots { get; }

    /// <summary>Compares hashes of the members' data, to detect divergence.</summary>
    StateDigests Digests { get; }

    /// <summary>Holds the node before an entry that it cannot apply, and lets an operator retry or skip it.</summary>
    EntryHolds Holds { get; }

    /// <summary>
    /// Whether the cluster has other nodes. Also true while this node is still loading its log and does not yet know
    /// the membership, so that it does not refuse connections from peers.
    /// </summary>
    bool HasPeers { get; }

    /// <summary>The address that the other members were given; null if it is not known.</summary>
    string? AnnouncedAddress { get; }

    /// <summary>Reconnects to the other members, so that they learn this node's current address.</summary>
    void AnnounceAddress();

    /// <summary>Serves a member's Raft connection after its handshake, until it ends.</summary>
    Task ServePeerAsync(Transport transport, int from, string address, bool isLane, ILogger logger);

    /// <summary>The term of an entry; 0 if the log does not have it.</summary>
    long TermAt(long index);

    /// <summary>
    /// Visits consecutive entries, whose payloads are valid only during the call. Returns false if the first one has
    /// been compacted away, and null if the node has stopped. While a large entry is being loaded, it waits briefly and
    /// visits none.
    /// </summary>
    bool? ReadLog(long first, int maxCount, long maxBytes, Action<LogEntry> visit);

    /// <summary>Starts an election now.</summary>
    void Campaign();

    /// <summary>On the leader: lets a demoted member become a voter again.</summary>
    void AllowPromotion(int nodeId);

    /// <summary>On the leader: sends a member the latest snapshot; false if there is none.</summary>
    bool SendSnapshot(int nodeId);

    /// <summary>Stops this node after its removal from the cluster, and archives its files.</summary>
    void OnRemoved();

    /// <summary>
    /// Changes options that affect how entries are applied. If this node leads, it replicates the new values.
    /// </summary>
    void OverrideDataOptions(Func<DataOptions, DataOptions> change);

    /// <summary>
    /// Replicates those of the changed options that are group-wide, and the values that CONFIG REWRITE has saved.
    /// Returns true if a proposal is in flight. In that case <paramref name="done"/> is called when the proposal ends,
    /// with true if the group has committed those options. If a client awaits that, the proposal outlasts an
    /// election. Apply thread only.
    /// </summary>
    bool ShareOptions(IEnumerable<Option> changed, bool isAwaited, Action<bool> done);

    /// <summary>
    /// Makes the stored users durable beside the log. Returns null if they are, or else a task with null or the text of
    /// an error. Apply thread only.
    /// </summary>
    Task<string?>? SaveUsers();

    /// <summary>Whether the group has yet to commit a value from ShareOptions. Apply thread only.</summary>
    bool IsUncommitted(string option, string value);

    /// <summary>Saves the state to an in-memory snapshot and loads it again. Apply thread only.</summary>
    void ReloadData();
}
