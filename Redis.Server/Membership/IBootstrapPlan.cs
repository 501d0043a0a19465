namespace Redis.Server;

/// <summary>What raft.bootstrap says: who forms a cluster, and which of them begins it.</summary>
internal interface IBootstrapPlan
{
    /// <summary>What this node tells the others, so that they see whether it agrees with them. Any thread.</summary>
    string Text { get; }

    /// <summary>Whom to ask now.</summary>
    Task<IReadOnlyList<string>> FindAsync(CancellationToken cancellation);

    /// <summary>
    /// Why this node does not begin a cluster now; null when it does. No member was among those who answered.
    /// </summary>
    string? Obstacle(IReadOnlyList<BootstrapAnswer> answers);
}
