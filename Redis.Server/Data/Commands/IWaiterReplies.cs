using Raft.Core;
using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>
/// Delivers the late replies of commands that waited. Called on the application thread while an entry is applied, on
/// every node, also for clients that are connected elsewhere.
/// </summary>
internal interface IWaiterReplies
{
    /// <summary>
    /// The writer for the reply to the command that entry <paramref name="waiter"/> brought: cleared, with the client's
    /// protocol version; muted when the client is not here. Not the writer of the command being applied.
    /// </summary>
    RespWriter Begin(EntryId waiter);

    /// <summary>The command is refused in place of being run again. Comes before the reply.</summary>
    void Refused(BlockedClient waiter)
    {
    }

    /// <summary>Its node was taken for gone, and the wait is over without a reply. If it is this node, it knows better.</summary>
    void Interrupted(BlockedClient waiter)
    {
    }

    /// <summary>
    /// A snapshot took the place of the state. Who does not wait in it either was served meanwhile, by a reply that is
    /// lost.
    /// </summary>
    void StateReplaced()
    {
    }

    /// <summary>The waiters are suspended until their nodes confirm them.</summary>
    void Suspended()
    {
    }

    /// <summary>It has found nothing for it, and goes on waiting: no reply is to be sent.</summary>
    void GoOnWaiting()
    {
    }

    /// <summary>The reply is written: send it, and go on with the client's next command.</summary>
    void End(EntryId waiter);
}
