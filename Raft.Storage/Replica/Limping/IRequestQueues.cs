namespace Raft.Storage.Limping;

/// <summary>
/// A member's requests wait in the queue of reads, in that of forwarded proposals, and in the log. This is a position
/// in each.
/// </summary>
/// <param name="Reads">The sequence number of a read.</param>
/// <param name="Proposals">The sequence number of a forwarded proposal.</param>
/// <param name="Index">An index of the log.</param>
internal readonly record struct QueuePositions(long Reads, long Proposals, long Index)
{
    public bool HasReached(QueuePositions other) =>
        Reads >= other.Reads && Proposals >= other.Proposals && Index >= other.Index;
}

/// <summary>
/// The queues of reads and of forwarded proposals. Each numbers its requests in sequence. Used under the consensus
/// lock.
/// </summary>
internal interface IRequestQueues
{
    /// <summary>The size of the oldest proposal that is being forwarded; 0 if there is none.</summary>
    int OldestProposalBytes { get; }

    long NewestRead { get; }

    long CompletedRead { get; }

    long NewestProposal { get; }

    long CompletedProposal { get; }
}
