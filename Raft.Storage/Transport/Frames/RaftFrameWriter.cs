using System.Buffers;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage;

/// <summary>
/// Encodes each Raft message as one frame, for programs that host a <see cref="RaftServer"/> on their own transport.
/// <see cref="RaftFrameReader"/> decodes the frames. All releases interoperate: newer releases only append fields, and
/// older releases ignore those fields.
/// </summary>
/// <param name="destination">Receives the frames.</param>
public sealed class RaftFrameWriter(IBufferWriter<byte> destination)
{
    // The format also has fields for this library's own transport (wall clock, snapshot permit, status flags). They are
    // not part of Raft, so this writer leaves them zero.
    private readonly Queue _queue = new(destination);

    /// <summary>Writes a message, including a copy of its payloads.</summary>
    public void Write(in VoteRequest message) => PeerCodec.Write(_queue, message);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in VoteReply message) => PeerCodec.Write(_queue, message, time: 0);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in AppendRequest message) => PeerCodec.Write(_queue, message, snapshotPermit: 0);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in AppendReply message) => PeerCodec.Write(_queue, message, time: 0, PeerStatusFlags.None);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in SnapshotRequest message) => PeerCodec.Write(_queue, message);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in SnapshotReply message) => PeerCodec.Write(_queue, message);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in TimeoutNow message) => PeerCodec.Write(_queue, message);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in ReadIndexRequest message) => PeerCodec.Write(_queue, message);

    /// <inheritdoc cref="Write(in VoteRequest)"/>
    public void Write(in ReadIndexReply message) => PeerCodec.Write(_queue, message);

    private sealed class Queue(IBufferWriter<byte> destination) : IFrameQueue
    {
        public void Append<TState>(int length, in TState state, SpanWriter<TState> write)
            where TState : allows ref struct
        {
            write(destination.GetSpan(length)[..length], state);
            destination.Advance(length);
        }
    }
}
