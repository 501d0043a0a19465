namespace Raft.Core;

/// <summary>A point-in-time copy of a server's state, for monitoring.</summary>
/// <param name="NodeId">The server's id.</param>
/// <param name="Role">The current role.</param>
/// <param name="Term">The current term.</param>
/// <param name="VotedFor">The node voted for in this term, or 0.</param>
/// <param name="Leader">The known leader, or 0.</param>
/// <param name="Cursors">The last, synced, committed and applied indexes.</param>
/// <param name="LastEntry">The last entry of the log.</param>
/// <param name="LogBase">The entry before the first one that the log still holds.</param>
/// <param name="Snapshot">The newest durable snapshot, if any.</param>
/// <param name="Configuration">The members in effect.</param>
/// <param name="IsConfigurationCommitted">
/// Whether the configuration is committed and not joint. No other change can begin until then.
/// </param>
/// <param name="LeaderSilence">On a follower, the time since the leader's last message; zero without a leader.</param>
/// <param name="IsTransferring">Whether a leadership transfer is in progress.</param>
/// <param name="Peers">On a leader, the progress of the other members; otherwise empty.</param>
public sealed record RaftStatus(
    int NodeId,
    RaftRole Role,
    long Term,
    int VotedFor,
    int Leader,
    LogCursors Cursors,
    EntryId LastEntry,
    EntryId LogBase,
    SnapshotId? Snapshot,
    ClusterConfiguration Configuration,
    bool IsConfigurationCommitted,
    TimeSpan LeaderSilence,
    bool IsTransferring,
    IReadOnlyList<PeerStatus> Peers)
{
    /// <summary>
    /// An entry that this server once acknowledged and then lost, because the server was restored from an older copy of
    /// its data. <see cref="EntryId.None"/> unless such a loss was detected since startup.
    /// </summary>
    public EntryId Forgotten { get; init; }

    /// <summary>
    /// Whether the server still lacks <see cref="Forgotten"/>. Until it has caught up, it does not campaign and votes
    /// for no candidate that lacks that entry.
    /// </summary>
    public bool HasForgotten { get; init; }

    /// <summary>
    /// Why this server or a member makes no progress. These are sentences for the host's log, which stay the same while
    /// their cause lasts. Only the leader warns about other members. A healthy cluster has no warnings.
    /// </summary>
    public IReadOnlyList<string> Warnings { get; init; } = [];
}

/// <summary>The leader's view of another member.</summary>
/// <param name="Id">Node id.</param>
/// <param name="IsVoter">Whether it votes.</param>
/// <param name="Address">The member's address.</param>
/// <param name="State">The replication state.</param>
/// <param name="Match">The highest index known to be durable on the member.</param>
/// <param name="Next">The entry to send next.</param>
/// <param name="InFlight">The number of unacknowledged requests that carry entries.</param>
/// <param name="LagEntries">Entries of the leader's log that it is not known to have.</param>
/// <param name="LagTime">
/// The difference between the timestamps of the leader's last entry and the member's last entry; null if the leader has
/// already compacted the member's last entry.
/// </param>
/// <param name="Silence">The time since the member's last reply.</param>
/// <param name="SnapshotReceived">Bytes that the member has received of the snapshot being sent, or null.</param>
/// <param name="SnapshotSize">Size of that snapshot, or null.</param>
/// <param name="IsWiped">
/// Whether the voter's disk was wiped. It is then ignored: remove it and add it under a new id.
/// </param>
public sealed record PeerStatus(
    int Id,
    bool IsVoter,
    string Address,
    PeerState State,
    long Match,
    long Next,
    int InFlight,
    long LagEntries,
    TimeSpan? LagTime,
    TimeSpan Silence,
    long? SnapshotReceived,
    long? SnapshotSize,
    bool IsWiped)
{
    /// <summary>Whether the member lost entries that it had acknowledged and is receiving them again.</summary>
    public bool HasForgotten { get; init; }

    /// <summary>
    /// The number of the latest heartbeat round that the member has answered (<see cref="RaftServer.BeginRound"/>).
    /// </summary>
    public long AnsweredRound { get; init; }
}

/// <summary>The replication state of a peer, as seen by the leader.</summary>
public enum PeerState
{
    /// <summary>The leader searches for the last matching entry, one request at a time.</summary>
    Probe,

    /// <summary>The leader pipelines entries, up to the limit of requests in flight.</summary>
    Replicate,

    /// <summary>The leader sends a snapshot, because the entries that the peer needs are compacted.</summary>
    Snapshot,
}
