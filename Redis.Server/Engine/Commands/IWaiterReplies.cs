namespace Redis.Server.Engine;

/// <summary>
/// Delivers the deferred replies of blocked commands. Called on the apply thread of every node, even if the client is
/// connected to another node.
/// </summary>
internal interface IWaiterReplies
{
    /// <summary>
    /// Returns an empty writer, in the client's RESP version, for the reply to the command that blocked at entry
    /// <paramref name="waiter"/>. It is muted if the client is not on this node, and is never the writer of the entry
    /// being applied.
    /// </summary>
    RespWriter Begin(EntryPosition waiter);

    /// <summary>Called before the error reply when a waiter is rejected instead of being served.</summary>
    void OnRefused(BlockedClient waiter)
    {
    }

    /// <summary>
    /// The waiter was removed without a reply because its node was presumed dead. If that is this node, it can propose
    /// the command again.
    /// </summary>
    void OnInterrupted(BlockedClient waiter)
    {
    }

    /// <summary>
    /// A snapshot replaced the state. A client whose waiter is missing from the snapshot was served in the meantime,
    /// and its reply is lost.
    /// </summary>
    void OnStateReplaced()
    {
    }

    /// <summary>The waiters are suspended until their nodes confirm them.</summary>
    void OnSuspended()
    {
    }

    /// <summary>The command ran again but found nothing. It stays blocked, and no reply is sent.</summary>
    void OnStillBlocked()
    {
    }

    /// <summary>The reply is complete: sends it, and resumes with the client's next command.</summary>
    void End(EntryPosition waiter);
}
