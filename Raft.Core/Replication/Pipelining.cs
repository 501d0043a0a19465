namespace Raft.Core;

/// <summary>
/// Decides whether entries or reads are sent before the earlier ones are answered. On a slow link, that saves them from
/// waiting for another message's round trip. A link's "depth" is the number of messages that are worth sending in one
/// round trip (<see cref="RaftServer.SetPipelineDepth"/>).
/// </summary>
/// <remarks>
/// The depth is not a hard limit, because the first few items (entries or reads) of each burst would use it up. Beyond
/// the depth, a message must instead be large enough. For example, with a depth of 4:
/// <code>
/// unanswered messages    another message is sent
/// 0 to 3                 at once
/// 4 to 11                if it carries its "share": at least a quarter as many items as are in flight
/// 12 or more             not until replies arrive
/// </code>
/// Steady load is thus spread evenly over the round trip without a timer, and only the tail of a burst waits.
/// </remarks>
internal static class Pipelining
{
    public const int MaxDepth = 32;

    /// <summary>The limit on messages in flight, as a multiple of the depth. A stalled peer gets no more.</summary>
    public const int Headroom = 3;

    /// <summary>Whether another message may be sent while earlier ones are unanswered.</summary>
    /// <param name="depth">The link's depth; below 2, nothing is pipelined.</param>
    /// <param name="messages">The unanswered messages.</param>
    /// <param name="inFlight">The entries or reads in these messages.</param>
    /// <param name="waiting">The entries or reads that another message would carry.</param>
    public static bool Allows(int depth, long messages, long inFlight, long waiting)
    {
        if (depth <= 1)
            return false;
        if (messages < depth)
            return true;
        if (messages >= Headroom * depth)
            return false;

        long share = inFlight / depth;
        return waiting >= share;
    }
}
