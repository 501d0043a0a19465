namespace Raft.Core;

/// <summary>
/// The host's side of a <see cref="RaftServer"/>, called while the server handles an input. A callback must not call
/// the server: that throws <see cref="InvalidOperationException"/>.
/// </summary>
/// <remarks>
/// <see cref="Apply"/>, <see cref="ReadReady"/> and <see cref="InstallSnapshot"/> form one ordered stream to the state
/// machine. A host that runs the state machine on another thread must preserve that order, or reads are not
/// linearizable.
/// </remarks>
public interface IRaftCallbacks
{
    /// <summary>Makes the term and the vote durable, atomically, before returning.</summary>
    /// <param name="term">The current term.</param>
    /// <param name="votedFor">Node voted for in the term, or 0.</param>
    void PersistTermAndVote(long term, int votedFor);

    /// <summary>
    /// Sends a message without retrying. It may be lost, delayed, duplicated or reordered. Its entries or its chunk are
    /// valid only during the call, so encode or copy them before returning.
    /// </summary>
    void Send(int to, in VoteRequest message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in VoteReply message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in AppendRequest message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in AppendReply message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in SnapshotRequest message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in SnapshotReply message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in TimeoutNow message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in ReadIndexRequest message);

    /// <inheritdoc cref="Send(int, in VoteRequest)"/>
    void Send(int to, in ReadIndexReply message);

    /// <summary>
    /// Delivers the next committed entry, in index order and exactly once per server instance. Entries of every type
    /// are delivered, so that the state machine's index and time advance even without a payload. The payload belongs
    /// to the log, and must not be changed. The host may keep it, unless its own log reuses the memory of payloads.
    /// </summary>
    void Apply(in LogEntry entry);

    /// <summary>
    /// Releases all linearizable reads with ids up to <paramref name="readId"/>: the host may answer them from the
    /// state that results from the entries passed to <see cref="Apply"/> so far. If an entry was proposed after a read
    /// was requested, the read is released before that entry is applied.
    /// </summary>
    void ReadReady(long readId);

    /// <summary>
    /// Fails all reads that have not been released. This happens when this server steps down, when the leader changes
    /// or becomes unknown, or when the leader withholds entries because this server's disk was wiped.
    /// </summary>
    void ReadsFailed();

    /// <summary>
    /// The role, term or known leader changed. Called at the end of an input, with the new state set.
    /// </summary>
    void StateChanged(in RaftChange change);

    /// <summary>
    /// The configuration changed through an append, a truncation or a snapshot. The transport should update its
    /// connections.
    /// </summary>
    void ConfigurationChanged(ClusterConfiguration configuration);

    /// <summary>Reads a chunk of the latest durable snapshot, to send it to a follower.</summary>
    /// <returns>
    /// At most <paramref name="maxBytes"/> bytes from <paramref name="offset"/>. The memory must stay valid through the
    /// send that follows. Empty if the snapshot is no longer the latest.
    /// </returns>
    ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes);

    /// <summary>
    /// Stores one received chunk; offset 0 begins a new file and drops what was received before. Chunks of one snapshot
    /// arrive in order and without gaps. The chunk is the received message's buffer, and is valid only during the call.
    /// </summary>
    void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk);

    /// <summary>
    /// All chunks are stored. The host must make the snapshot durable, load it into the state machine and call
    /// <see cref="RaftServer.SnapshotInstalled"/>, or <see cref="RaftServer.SnapshotRejected"/> if it is corrupt. The
    /// server has not changed its log yet, and applies nothing until then.
    /// </summary>
    /// <param name="snapshot">The metadata to store with the snapshot for the next <see cref="RaftRestart"/>.</param>
    void InstallSnapshot(RaftSnapshot snapshot);
}
