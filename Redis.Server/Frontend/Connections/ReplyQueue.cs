using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Adapts a connection's send queue for <see cref="RespWriter"/>, which does not reference Raft.Storage.
/// </summary>
internal readonly struct ReplyQueue(SendQueue queue) : IReplyQueue
{
    public void Append(ReadOnlySpan<byte> bytes) => queue.Append(bytes);

    public void Append(byte[] buffer, int length) => queue.Append(buffer, length);
}
