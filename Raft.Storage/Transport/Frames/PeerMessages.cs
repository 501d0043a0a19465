using Raft.Core;

namespace Raft.Storage.Links;

/// <summary>
/// Connects a <see cref="RaftServer"/> to the wire format: encodes its outgoing messages into the peers' queues, and
/// decodes incoming frames for it.
/// </summary>
internal abstract class PeerMessages
{
    /// <summary>
    /// The wall clock in Unix milliseconds, sent with replies so that the receiver can detect clock skew
    /// (<see cref="PeerClocks"/>).
    /// </summary>
    protected abstract long WallClock { get; }

    /// <summary>
    /// The timestamp that this node would give a log entry now. It is sent with read-index replies, unless it is 0.
    /// </summary>
    protected virtual long EntryTime => 0;

    protected virtual PeerStatusFlags StatusFlags => PeerStatusFlags.None;

    /// <summary>
    /// The id of the one node that may save a snapshot now, or 0 if all may. The leader sends it with AppendEntries.
    /// </summary>
    protected virtual long SnapshotPermit => 0;

    /// <summary>Decodes a frame and passes it to Raft. The frame's bytes are valid only during the call.</summary>
    /// <exception cref="FormatException">
    /// The frame is malformed or is not a Raft message. Raft is unchanged.
    /// </exception>
    public static void Dispatch(RaftServer server, int from, PeerFrame kind, ref ByteReader reader,
        PeerFrameContext scratch) =>
        MessageCodec.Dispatch(server, from, (MessageKind)kind, ref reader, ref scratch.Entries);

    public virtual void Send(int to, in VoteRequest message)
    {
        if (QueueTo(to, PeerFrame.VoteRequest) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public virtual void Send(int to, in VoteReply message)
    {
        if (QueueTo(to, PeerFrame.VoteReply) is { } queue)
            PeerCodec.Write(queue, message, WallClock);
    }

    public virtual void Send(int to, in AppendRequest message)
    {
        if (QueueTo(to, PeerFrame.AppendRequest) is { } queue)
            PeerCodec.Write(queue, message, SnapshotPermit);
    }

    public void Send(int to, in AppendReply message)
    {
        if (QueueTo(to, PeerFrame.AppendReply) is { } queue)
        {
            // By setting IsQuiet, a follower lets an idle leader send heartbeats less often. But the status flags reach
            // the leader only in replies. So clear IsQuiet while any flag is set, to keep the heartbeats and their
            // replies frequent.
            PeerStatusFlags flags = StatusFlags;
            PeerCodec.Write(queue, message with { IsQuiet = message.IsQuiet && flags == 0 }, WallClock, flags);
        }
    }

    public void Send(int to, in SnapshotRequest message)
    {
        if (QueueTo(to, PeerFrame.SnapshotRequest) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public void Send(int to, in SnapshotReply message)
    {
        if (QueueTo(to, PeerFrame.SnapshotReply) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public virtual void Send(int to, in TimeoutNow message)
    {
        if (QueueTo(to, PeerFrame.TimeoutNow) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public virtual void Send(int to, in ReadIndexRequest message)
    {
        if (QueueTo(to, PeerFrame.ReadIndexRequest) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public void Send(int to, in ReadIndexReply message)
    {
        if (QueueTo(to, PeerFrame.ReadIndexReply) is { } queue)
            PeerCodec.Write(queue, message, EntryTime);
    }

    /// <summary>The queue for a message to a node. If it is null the message is dropped, and Raft retries.</summary>
    protected abstract IFrameQueue? QueueTo(int node, PeerFrame kind);
}
