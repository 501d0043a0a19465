namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Lets <see cref="RespWriter"/> append replies to a connection's <see cref="SendQueue"/> without depending on
/// Raft.Storage, where that class is defined.
/// </summary>
internal readonly struct ReplyQueue(SendQueue queue) : IReplyQueue
{
    public void Append(ReadOnlySpan<byte> bytes) => queue.Append(bytes);

    public void Append(byte[] buffer, int length) => queue.Append(buffer, length);
}
