namespace Raft.Storage.Membership;

/// <summary>Decides which nodes form a new cluster (the seeds), and which one of them bootstraps it.</summary>
internal interface IBootstrapPolicy
{
    /// <summary>
    /// The configured seeds as text, which this node reports in <see cref="BootstrapState.Seeds"/>. Peers compare this
    /// text with their own, so its format must not change. Thread-safe.
    /// </summary>
    string Seeds { get; }

    Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation);

    /// <summary>Why this node must not bootstrap now; null if it should bootstrap.</summary>
    /// <param name="replies">One reply for each seed address. None of the seeds is a member of a cluster yet.</param>
    string? GetWaitReason(IReadOnlyList<SeedReply> replies);
}
