namespace Redis.Server.Engine.Values;

/// <summary>The keys that maxmemory-policy may evict. This half of a policy is replicated.</summary>
internal enum EvictionScope
{
    None,

    /// <summary>Keys with an expiry.</summary>
    Volatile,
    AllKeys,
}

/// <summary>Which of those keys go first. This half only advises the leader.</summary>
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
