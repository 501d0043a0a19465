namespace Raft.Storage.Limping;

/// <summary>A position in each of the queues through which a member's requests pass.</summary>
/// <param name="Reads">The number of a read.</param>
/// <param name="Proposals">The number of a forwarded proposal.</param>
/// <param name="Index">An index of the log.</param>
internal readonly record struct QueuePositions(long Reads, long Proposals, long Index)
{
    public bool HasReached(QueuePositions other) =>
        Reads >= other.Reads && Proposals >= other.Proposals && Index >= other.Index;
}

/// <summary>The queues in which a member's requests wait. Used under the consensus lock.</summary>
internal interface IRequestQueues
{
    /// <summary>The size of the oldest proposal that is being forwarded; 0 if there is none.</summary>
    int OldestProposalBytes { get; }

    /// <summary>
    /// The numbers of the last read and the last proposal that have entered their queues. The caller supplies the
    /// position in the log, which is copied into the result unchanged.
    /// </summary>
    QueuePositions Newest(long index);

    /// <summary>The same for the last read and the last proposal that have left their queues.</summary>
    QueuePositions Completed(long index);
}
