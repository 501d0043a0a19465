using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Delivers the deferred replies of waiters. Called on the apply thread of every node, even if the client is connected
/// to another node.
/// </summary>
/// <remarks>
/// A reply is written after <c>Begin</c>, and one of three calls follows:
/// <code>
/// End              The reply is final.
/// OnStillBlocked   The command found no data, so there is no reply yet.
/// OnReserved       The command has popped elements, which are put back if the client turns out to be gone.
/// </code>
/// In the last case, the client's node proposes another entry. It claims the elements if the client still waits
/// (<c>OnClaimed</c>), and otherwise releases them (<c>OnInterrupted</c>).
/// </remarks>
internal interface IWaiterReplies
{
    /// <summary>
    /// Returns an empty writer, in the client's RESP version, for a waiter's reply. The writer discards its output if
    /// the client is not on this node.
    /// </summary>
    RespWriter Begin(EntryPosition waiter);

    /// <summary>Called before the error reply when a waiter's user has lost the permission for its command.</summary>
    void OnRefused(BlockedClient waiter)
    {
    }

    /// <summary>
    /// The waiter was removed without a reply, because its client or the client's node was presumed gone, or its
    /// reserved elements were released. If the client still waits at this node, this node can propose the command
    /// again.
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

    /// <summary>
    /// A new leader was elected, which suspends all waiters. A waiter is served again only after its client's node has
    /// confirmed that the client is still waiting.
    /// </summary>
    void OnSuspended()
    {
    }

    /// <summary>
    /// Called instead of <see cref="End"/> if the waiter's command was retried but found no data. It stays blocked, and
    /// no reply is sent.
    /// </summary>
    void OnStillBlocked()
    {
    }

    /// <summary>
    /// Called instead of <see cref="End"/> if the waiter now has a <see cref="Reservation"/>. The reply is complete,
    /// but must be held back until <see cref="OnClaimed"/>.
    /// </summary>
    void OnReserved(BlockedClient waiter)
    {
    }

    /// <summary>Sends the reply that was held back since <see cref="OnReserved"/>.</summary>
    void OnClaimed(Reservation reservation)
    {
    }

    /// <summary>The reply is complete: sends it, and resumes with the client's next command.</summary>
    void End(EntryPosition waiter);
}
