namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Lets the sharding module intervene before the apply loop replies, so that a client can use the keys of all shard
/// groups through one connection. Each method concerns the oldest unanswered request in the client's queue.
/// </summary>
internal interface IReplyRouter
{
    /// <summary>
    /// Handles an error reply such as MOVED or TRYAGAIN: sends the request (the payload) to another group, or retries
    /// it later. Returns false if the error must go to the client instead.
    /// </summary>
    bool TryRedirect(RequestQueue queue, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> payload);

    /// <summary>
    /// Called after an entry is applied. If it changed users, functions or scripts, which all groups share, returns
    /// true and sends the reply itself once the other groups have the change, or an error at a timeout. Otherwise the
    /// caller sends the reply.
    /// </summary>
    bool TryHoldReply(RequestQueue queue, RespWriter reply);

    /// <summary>
    /// Writes the reply that another group has returned, which is stored in the request. For EXEC, this also runs the
    /// transaction's node-local commands, and inserts their replies.
    /// </summary>
    void WriteRelayedReply(RequestQueue queue, ClientRequest request, RespWriter reply);
}
