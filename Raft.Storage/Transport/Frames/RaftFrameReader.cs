using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage;

/// <summary>
/// Decodes the frames of a <see cref="RaftFrameWriter"/>, for programs that host a <see cref="RaftServer"/> on their
/// own transport. Use one reader per server; it is not thread-safe.
/// </summary>
public sealed class RaftFrameReader
{
    private LogEntry[] _entries = [];

    /// <summary>
    /// Returns the total length of the frame that starts at the first byte, or 0 if its header is incomplete.
    /// </summary>
    /// <exception cref="FormatException">The length is invalid: the bytes are corrupt, or not a frame.</exception>
    public static int LengthOf(ReadOnlySpan<byte> received) => PeerCodec.FrameLength(received);

    /// <summary>Decodes a frame and passes its message to a server.</summary>
    /// <param name="server">The server. No other input may run on it at the same time.</param>
    /// <param name="from">The sender's node id.</param>
    /// <param name="frame">One whole frame. The log keeps references to it, so it must never change.</param>
    /// <exception cref="FormatException">The frame is malformed or of an unknown kind. The server is
    /// unchanged.</exception>
    public void Deliver(RaftServer server, int from, ReadOnlyMemory<byte> frame)
    {
        ArgumentNullException.ThrowIfNull(server);
        MessageCodec.Deliver(server, from, frame, ref _entries);
    }
}
