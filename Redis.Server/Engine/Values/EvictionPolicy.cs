namespace Redis.Server.Engine.Values;

/// <summary>
/// Which keys may be evicted: the first half of a maxmemory-policy, such as "volatile" in volatile-lru. It is
/// replicated state.
/// </summary>
internal enum EvictionScope
{
    None,

    /// <summary>Keys with an expiry.</summary>
    Volatile,
    AllKeys,
}

/// <summary>
/// Which of those keys go first: the second half, such as "lru". It only guides the leader, which chooses keys and
/// proposes their removal.
/// </summary>
internal enum EvictionOrder
{
    /// <summary>Least recently used.</summary>
    Lru,

    /// <summary>Least frequently used.</summary>
    Lfu,

    /// <summary>Least recently modified.</summary>
    Lrm,

    /// <summary>Nearest to their expiry.</summary>
    Ttl,
    Random,
}
