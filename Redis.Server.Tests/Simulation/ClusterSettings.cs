namespace Redis.Server.Tests.Simulation;

/// <summary>How the nodes find each other.</summary>
internal enum Formation
{
    /// <summary>raft.bootstrap lists the first nodes.</summary>
    SeedList,

    /// <summary>raft.bootstrap is one name of all nodes.</summary>
    SeedName,

    /// <summary>An operator sends RAFT.CLUSTER INIT and JOIN.</summary>
    ByHand,
}

/// <summary>What a <see cref="SimulatedCluster"/> consists of. Each latency is random, up to the given time.</summary>
internal sealed record ClusterSettings
{
    public int Seed { get; init; } = 1;

    public int Nodes { get; init; } = 3;

    /// <summary>Command line of every node, such as <c>--maxmemory 1mb</c>, split at blanks.</summary>
    public string Options { get; init; } = "";

    /// <summary>Heartbeats are sent at a fifth of it, and timers checked at a tenth, as by default.</summary>
    public TimeSpan ElectionTimeout { get; init; } = TimeSpan.FromSeconds(1);

    public TimeSpan NetworkLatency { get; init; } = TimeSpan.FromMicroseconds(500);

    /// <summary>A fixed time that is added in each direction between nodes, as between zones.</summary>
    public TimeSpan LinkDelay { get; init; }

    public TimeSpan SyncLatency { get; init; } = TimeSpan.FromMilliseconds(1);

    /// <summary>Until a thread that was woken runs.</summary>
    public TimeSpan ThreadLatency { get; init; } = TimeSpan.FromMicroseconds(100);

    /// <summary>How often a background thread loses the processor where it might wait.</summary>
    public int PreemptionPercent { get; init; }

    /// <summary>Whether a node replicates once for all sockets that are ready, as the epoll loop does.</summary>
    public bool BatchesSockets { get; init; } = true;

    /// <summary>Unread bytes at which a node's send blocks.</summary>
    public int WindowBytes { get; init; } = 256 * 1024;

    /// <summary>The size from which an append uses a link's second connection; null for the usual size.</summary>
    public int? LongAppendBytes { get; init; }

    /// <summary>The size above which a value moves to another group in chunks; null for the usual size.</summary>
    public int? LargeValueBytes { get; init; }

    /// <summary>The size at which the queues of entries are full; null for the usual sizes.</summary>
    public int? QueueBytes { get; init; }

    /// <summary>The memory of each node, from which the group derives its limits.</summary>
    public long Memory { get; init; } = 16L << 30;

    /// <summary>How many changes are kept for WATCH, as a power of 2; null for the usual number.</summary>
    public byte? RecentChangeBits { get; init; }

    public Formation Formation { get; init; }

    /// <summary>Whether raft.addr is a host name.</summary>
    public bool UsesNames { get; init; }

    /// <summary>Receives the nodes' logs, the faults and the clients' traffic.</summary>
    public Action<string>? Trace { get; init; }
}
