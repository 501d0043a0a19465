namespace Raft.Core;

/// <summary>
/// Decides whether entries or reads are sent before the earlier ones are answered. A link's depth is the number of
/// messages that are worth sending in one round trip (<see cref="RaftServer.SetPipelineDepth"/>).
/// </summary>
/// <remarks>
/// Up to that many messages leave at once. A further one must carry its share, which is the items in flight divided by
/// the depth. Steady load is thus spread evenly over the round trip without a timer, and only the tail of a burst waits
/// for a reply. A plain limit on messages would be used up by the first few items of each burst.
/// </remarks>
internal static class Pipelining
{
    public const int MaxDepth = 32;

    /// <summary>The limit on messages in flight, as a multiple of the depth. A stalled peer gets no more.</summary>
    public const int Headroom = 3;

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
