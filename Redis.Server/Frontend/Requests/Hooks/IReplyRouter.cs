namespace Redis.Server.Frontend.Requests;

/// <summary>The part of the <see cref="IShardRouter"/> that the apply loop calls.</summary>
internal interface IReplyRouter
{
    /// <summary>
    /// Handles a refusal such as MOVED or TRYAGAIN for a client's oldest unanswered request: sends the request to
    /// another group, or retries it later. Returns false if the refusal must go to the client instead.
    /// </summary>
    bool TryRedirect(RequestQueue queue, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> payload);

    /// <summary>
    /// Called after an entry is applied. If the entry changed users, functions or scripts, defers its reply until the
    /// other groups have received the change. Returns false if there is nothing to wait for.
    /// </summary>
    bool TryHoldReply(RequestQueue queue, RespWriter reply);

    /// <summary>Writes another group's reply to the client's oldest unanswered request.</summary>
    void WriteRelayedReply(RequestQueue queue, ClientRequest request, RespWriter reply);
}
