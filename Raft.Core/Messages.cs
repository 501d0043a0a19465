namespace Raft.Core;

/// <summary>RequestVote, and its dry run PreVote (Raft paper, figure 2; thesis, section 9.6).</summary>
/// <param name="Term">The candidate's term; for a pre-vote the term it would campaign in.</param>
/// <param name="Candidate">Node id of the candidate.</param>
/// <param name="LastEntry">Last entry of the candidate's log.</param>
/// <param name="IsPreVote">Whether this is a pre-vote, which changes neither the voter's term nor its vote.</param>
/// <param name="IsTransfer">
/// Whether this is a leadership transfer, in which voters grant votes despite a live leader.
/// </param>
public readonly record struct VoteRequest(long Term, int Candidate, EntryId LastEntry, bool IsPreVote, bool IsTransfer);

/// <summary>Reply to a <see cref="VoteRequest"/>.</summary>
/// <param name="Term">The voter's term; for a granted pre-vote the term that was asked for.</param>
/// <param name="IsPreVote">Whether the request was a pre-vote.</param>
/// <param name="Granted">Whether the vote was granted.</param>
/// <param name="StoreId">
/// The random id of the voter's data directory (<see cref="RaftRestart.StoreId"/>), which changes when its disk is
/// wiped. The vote counts only if this id matches the id in the cluster configuration.
/// </param>
public readonly record struct VoteReply(long Term, bool IsPreVote, bool Granted, long StoreId);

/// <summary>AppendEntries (Raft paper, figure 2). A request without entries is a heartbeat.</summary>
/// <param name="Term">The leader's term.</param>
/// <param name="Leader">Node id of the leader.</param>
/// <param name="Previous">The entry that precedes <paramref name="Entries"/>.</param>
/// <param name="Committed">The leader's commit index, capped at the last entry of this request.</param>
/// <param name="Round">
/// The number of the leader's current round of heartbeats. The reply echoes it, and a majority of such replies confirms
/// the leadership for reads (ReadIndex; thesis, section 6.4).
/// </param>
/// <param name="Entries">
/// Consecutive entries. Their array is valid only during the call that carries the message, so a transport that queues
/// the message must copy it. The receiver's log keeps their payloads, so those bytes must never change.
/// </param>
public readonly record struct AppendRequest(
    long Term, int Leader, EntryId Previous, long Committed, long Round, ReadOnlyMemory<LogEntry> Entries)
{
    /// <summary>
    /// The last entry that the follower is known to have acknowledged, or <see cref="EntryId.None"/> if unknown. If the
    /// follower lacks this entry, the follower must have been restored from an older copy of its data.
    /// </summary>
    public EntryId Acknowledged { get; init; }

    /// <summary>
    /// The heartbeat interval that an idle leader asks the follower to accept
    /// (<see cref="RaftOptions.IdleHeartbeatInterval"/>), or zero for the normal interval.
    /// </summary>
    public TimeSpan QuietFor { get; init; }

    /// <summary>
    /// An index that is durable on the leader, and that the follower may commit once it is durable there too
    /// (<see cref="RaftServer.AnnounceSync"/>), or 0. A transport may omit it.
    /// </summary>
    public long Announced { get; init; }
}

/// <summary>Reply to an <see cref="AppendRequest"/>. It acknowledges only entries that are durable.</summary>
/// <param name="Term">The follower's term.</param>
/// <param name="Success">Whether the follower's log held the request's previous entry.</param>
/// <param name="Match">
/// On success, the index up to which the follower's durable log matches the leader's. On failure, the index of the
/// rejected previous entry, by which the leader recognizes stale rejections.
/// </param>
/// <param name="Hint">
/// On failure, the follower's last entry that may still match the leader's log. Unused on success.
/// </param>
/// <param name="Round">The highest round received from this leader in its term.</param>
/// <param name="StoreId">The follower's <see cref="RaftRestart.StoreId"/>.</param>
public readonly record struct AppendReply(long Term, bool Success, long Match, EntryId Hint, long Round, long StoreId)
{
    /// <summary>Whether the follower accepts <see cref="AppendRequest.QuietFor"/>. Set only on success.</summary>
    public bool IsQuiet { get; init; }

    /// <summary>
    /// For how long after receiving <see cref="Round"/> the follower helps to elect no other leader, or zero if it
    /// makes no such promise. If a transport omits this field, reads need a heartbeat round even with
    /// <see cref="RaftOptions.LeaseReads"/>.
    /// </summary>
    public TimeSpan Lease { get; init; }

    /// <summary>
    /// A random number that changes when the follower restarts, or 0. If a transport omits it, a read waits until all
    /// entries of <see cref="AppendRequest.Announced"/> are committed.
    /// </summary>
    public long RunId { get; init; }
}

/// <summary>Identifies a snapshot by content: equal ids mean equal bytes, whichever server sends them.</summary>
/// <param name="Last">The last entry that the snapshot covers.</param>
/// <param name="Size">Length in bytes.</param>
/// <param name="Checksum">Checksum of all its bytes, by a function of the host's choice that all nodes share.</param>
public readonly record struct SnapshotId(EntryId Last, long Size, ulong Checksum);

/// <summary>InstallSnapshot, one chunk of it (Raft paper, section 7).</summary>
/// <param name="Term">The leader's term.</param>
/// <param name="Leader">Node id of the leader.</param>
/// <param name="Snapshot">The snapshot that the chunk belongs to.</param>
/// <param name="Offset">Byte offset of the chunk in the snapshot.</param>
/// <param name="Round">As in <see cref="AppendRequest"/>.</param>
/// <param name="Time">Time of the last entry that the snapshot covers.</param>
/// <param name="Configuration">The members as of the snapshot, encoded. The receiver does not keep these bytes.</param>
/// <param name="Chunk">The bytes; valid only during the call that carries the message. Empty: a heartbeat.</param>
public readonly record struct SnapshotRequest(
    long Term, int Leader, SnapshotId Snapshot, long Offset, long Round, long Time,
    ReadOnlyMemory<byte> Configuration, ReadOnlyMemory<byte> Chunk);

/// <summary>Reply to a <see cref="SnapshotRequest"/>.</summary>
/// <param name="Term">The follower's term.</param>
/// <param name="Snapshot">The snapshot of the request.</param>
/// <param name="Received">Contiguous bytes received, which is the offset at which the leader continues.</param>
/// <param name="Installed">Whether the follower durably stores everything that the snapshot covers.</param>
/// <param name="Round">The highest round received from this leader in its term.</param>
/// <param name="StoreId">The follower's <see cref="RaftRestart.StoreId"/>.</param>
public readonly record struct SnapshotReply(
    long Term, SnapshotId Snapshot, long Received, bool Installed, long Round, long StoreId);

/// <summary>The leader asks the target of a transfer to campaign at once (thesis, section 3.10).</summary>
/// <param name="Term">The leader's term.</param>
/// <param name="Leader">Node id of the leader.</param>
public readonly record struct TimeoutNow(long Term, int Leader);

/// <summary>A follower asks the leader for a read index (thesis, section 6.4).</summary>
/// <param name="Term">The follower's term.</param>
/// <param name="ReadId">The follower's own number for its batch of reads.</param>
public readonly record struct ReadIndexRequest(long Term, long ReadId);

/// <summary>Reply to a <see cref="ReadIndexRequest"/>, sent once the leader has confirmed its leadership.</summary>
/// <param name="Term">The leader's term.</param>
/// <param name="ReadId">The request's number.</param>
/// <param name="Index">
/// The read index. If the leader cannot give one, the value is -1 to make the follower retry, or -2 to make the
/// follower fail its reads.
/// </param>
public readonly record struct ReadIndexReply(long Term, long ReadId, long Index)
{
    /// <summary>
    /// The value of Index for a member whose disk was wiped. The leader sends such a member no entries, so the member
    /// must fail its reads. Older releases do not know this value, and retry as they do for -1.
    /// </summary>
    internal const long Wiped = -2;
}
