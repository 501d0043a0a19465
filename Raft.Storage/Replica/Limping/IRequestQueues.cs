namespace Raft.Storage.Limping;

/// <summary>
/// A position in each of the three queues in which a member's requests wait. RequestWaits notes the newest positions,
/// and measures the time until the completed positions have reached them.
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
/// The queues of reads and of forwarded proposals. The caller supplies the position in the third queue, the log,
/// because it decides which entries count as waiting. Used under the consensus lock.
/// </summary>
internal interface IRequestQueues
{
    /// <summary>The size of the oldest proposal that is being forwarded; 0 if there is none.</summary>
    int OldestProposalBytes { get; }

    /// <summary>Combines the last read and proposal that have entered their queues with the log index.</summary>
    QueuePositions Newest(long index);

    /// <summary>Combines the last read and proposal that have left their queues with the log index.</summary>
    QueuePositions Completed(long index);
}
