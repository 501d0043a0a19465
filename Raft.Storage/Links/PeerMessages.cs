using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Converts between Raft's messages and frames: sends what the server says to the connection of that node, and gives
/// the server what a frame says.
/// </summary>
internal abstract class PeerMessages
{
    /// <summary>Milliseconds since the Unix epoch, for a receiver that compares clocks.</summary>
    protected abstract long Calendar { get; }

    /// <summary>The time with which this node would stamp an entry; 0: it does not say.</summary>
    protected virtual long EntryTime => 0;

    /// <summary>What a leader should know of this node.</summary>
    protected virtual PeerSigns Signs => PeerSigns.None;

    /// <summary>Which node may save a snapshot; 0: each may.</summary>
    protected virtual long SaveTurn => 0;

    /// <summary>Hands the message in a frame to Raft; the frame's bytes are valid during the call.</summary>
    /// <exception cref="FormatException">It is damaged, or no message of Raft's: Raft has seen nothing of
    /// it.</exception>
    public static void Hand(RaftServer server, int from, PeerFrame kind, ref ByteReader reader,
        PeerFrameScratch scratch)
    {
        switch (kind)
        {
            case PeerFrame.AppendRequest:
                server.Receive(from, PeerCodec.ReadAppendRequest(ref reader, ref scratch.Entries));
                break;
            case PeerFrame.AppendReply:
                server.Receive(from, PeerCodec.ReadAppendReply(ref reader));
                break;
            case PeerFrame.VoteRequest:
                server.Receive(from, PeerCodec.ReadVoteRequest(ref reader));
                break;
            case PeerFrame.VoteReply:
                server.Receive(from, PeerCodec.ReadVoteReply(ref reader));
                break;
            case PeerFrame.SnapshotRequest:
                server.Receive(from, PeerCodec.ReadSnapshotRequest(ref reader));
                break;
            case PeerFrame.SnapshotReply:
                server.Receive(from, PeerCodec.ReadSnapshotReply(ref reader));
                break;
            case PeerFrame.TimeoutNow:
                server.Receive(from, PeerCodec.ReadTimeoutNow(ref reader));
                break;
            case PeerFrame.ReadIndexRequest:
                server.Receive(from, PeerCodec.ReadReadIndexRequest(ref reader));
                break;
            case PeerFrame.ReadIndexReply:
                server.Receive(from, PeerCodec.ReadReadIndexReply(ref reader));
                break;
            default:
                throw new FormatException($"A peer frame of unknown kind {(byte)kind}.");
        }
    }

    public void Send(int to, in VoteRequest message)
    {
        if (QueueTo(to, PeerFrame.VoteRequest) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public void Send(int to, in VoteReply message)
    {
        if (QueueTo(to, PeerFrame.VoteReply) is { } queue)
            PeerCodec.Write(queue, message, Calendar);
    }

    public virtual void Send(int to, in AppendRequest message)
    {
        if (QueueTo(to, PeerFrame.AppendRequest) is { } queue)
            PeerCodec.Write(queue, message, SaveTurn);
    }

    public void Send(int to, in AppendReply message)
    {
        if (QueueTo(to, PeerFrame.AppendReply) is { } queue)
        {
            // A leader that is to know something must not be told to be quiet.
            PeerSigns signs = Signs;
            PeerCodec.Write(queue, message with { IsQuiet = message.IsQuiet && signs == 0 }, Calendar, signs);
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

    public void Send(int to, in TimeoutNow message)
    {
        if (QueueTo(to, PeerFrame.TimeoutNow) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public void Send(int to, in ReadIndexRequest message)
    {
        if (QueueTo(to, PeerFrame.ReadIndexRequest) is { } queue)
            PeerCodec.Write(queue, message);
    }

    public void Send(int to, in ReadIndexReply message)
    {
        if (QueueTo(to, PeerFrame.ReadIndexReply) is { } queue)
            PeerCodec.Write(queue, message, EntryTime);
    }

    /// <summary>Where a message to a node goes; null drops it: Raft repeats what matters.</summary>
    protected abstract IFrameQueue? QueueTo(int node, PeerFrame kind);
}
