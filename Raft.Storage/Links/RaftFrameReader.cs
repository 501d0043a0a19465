using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Reads what <see cref="RaftFrameWriter"/> wrote, for hosts of a <see cref="RaftServer"/> with a transport of their own.
/// One for each server, whose host gives it one input at a time.
/// </summary>
public sealed class RaftFrameReader
{
    private readonly PeerFrameScratch _scratch = new();

    /// <summary>
    /// Length of the frame at the start of what came; 0 when more bytes are needed to tell. The whole frame is there
    /// when as many bytes are.
    /// </summary>
    /// <exception cref="FormatException">No frame has such a length: the bytes are none, or damaged.</exception>
    public static int LengthOf(ReadOnlySpan<byte> received) => PeerCodec.FrameLength(received);

    /// <summary>Gives a server the message in a frame.</summary>
    /// <param name="server">The server: this is one of its inputs.</param>
    /// <param name="from">The sender, as the transport knows it.</param>
    /// <param name="frame">The whole frame. The log keeps parts of it, so its bytes must not change any more.</param>
    /// <exception cref="FormatException">It is damaged, or of a kind that this version does not know: the server has
    /// seen nothing of it.</exception>
    public void Deliver(RaftServer server, int from, ReadOnlyMemory<byte> frame)
    {
        ArgumentNullException.ThrowIfNull(server);
        if (frame.Length < PeerCodec.HeaderSize || PeerCodec.FrameLength(frame.Span) != frame.Length)
            throw new FormatException("Not one whole frame.");

        ByteReader reader = PeerCodec.Open(frame);
        PeerMessages.Hand(server, from, PeerCodec.Kind(frame.Span), ref reader, _scratch);
    }
}
