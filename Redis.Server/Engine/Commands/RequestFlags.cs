namespace Redis.Server.Engine.Commands;

/// <summary>
/// What the node that accepted a request knew about itself and the client. A script, or a request with a token, is
/// judged only when it is applied, so these facts travel in its entry.
/// </summary>
internal readonly record struct RequestFlags
{
    /// <summary>The <see cref="SlotRevision"/> of a request that follows one for a moving or moved slot.</summary>
    public const long NoSlotRevision = -1;

    /// <summary>Whether the node had no memory for more data. Applying sets it too if data exceeds maxmemory.</summary>
    public bool IsOutOfMemory { get; init; }

    /// <summary>Whether the client takes all shard groups for one server, so that KEYS would mislead it.</summary>
    public bool SpansGroups { get; init; }

    /// <summary>Whether fewer than min-replicas-to-write replicas were up.</summary>
    public bool LacksReplicas { get; init; }

    /// <summary>Whether the node was full, and the sender will release the token, as the proxy does.</summary>
    public bool ReleasesToken { get; init; }

    /// <summary>
    /// For a request that follows unanswered ones, the revision of the slots by which all were routed; else 0. If a
    /// slot has begun to move since, an earlier request may have been refused, and this one must not overtake it.
    /// </summary>
    public long SlotRevision { get; init; }
}
