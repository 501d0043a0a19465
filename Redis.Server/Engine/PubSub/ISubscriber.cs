namespace Redis.Server.Engine.PubSub;

/// <summary>A connection that receives push messages. Apply thread only.</summary>
internal interface ISubscriber
{
    /// <summary>The RESP version of the connection.</summary>
    int ProtocolVersion { get; }

    /// <summary>Whether the connection uses TLS, which decides the addresses that it gets in Sentinel events.</summary>
    bool UsesTls { get; }

    Subscriptions Subscriptions { get; }

    /// <summary>
    /// Sends a message between replies, never inside one. A message caused by the client's own request follows that
    /// request's reply, unless <paramref name="beforeReply"/> is set.
    /// </summary>
    void Push(ReadOnlySpan<byte> message, bool beforeReply = false);

    /// <summary>
    /// Closes the connection of a subscriber that may have missed messages, so that it notices the gap. It first sends
    /// the queued messages, and the replies to commands such as LPOP, whose elements would otherwise be lost.
    /// </summary>
    void CloseAfterPending();
}
