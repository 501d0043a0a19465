using Raft.Storage.Membership;

namespace Raft.Storage;

/// <summary>One period in which a node is the leader.</summary>
/// <param name="Term">
/// Greater than the term of every earlier leader. A partitioned leader steps down only after an election timeout, so
/// use this as a fencing token: pass it to other systems, and have them reject a lower term than they have seen.
/// </param>
/// <param name="Ended">Cancelled when this node steps down or stops.</param>
public sealed record RaftLeadership(long Term, CancellationToken Ended)
{
    /// <summary>Lets work delay a planned transfer. Null if a test double has created this leadership.</summary>
    internal LeaderWork? Work { get; init; }
}
