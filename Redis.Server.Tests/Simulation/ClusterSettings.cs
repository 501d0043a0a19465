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

/// <summary>What a <see cref="SimulatedCluster"/> consists of.</summary>
internal sealed record ClusterSettings : WorldSettings
{
    public int Nodes { get; init; } = 3;

    /// <summary>Command line of every node, such as <c>--maxmemory 1mb</c>, split at blanks.</summary>
    public string Options { get; init; } = "";

    /// <summary>The size above which a value moves to another group in chunks; null for the usual size.</summary>
    public int? LargeValueBytes { get; init; }

    /// <summary>The size at which the queues of entries are full; null for the usual sizes.</summary>
    public int? QueueBytes { get; init; }

    /// <summary>The memory of each node, from which the group derives its limits.</summary>
    public long Memory { get; init; } = 16L << 30;

    /// <summary>How many changes are kept for WATCH, as a power of 2; null for the usual number.</summary>
    public byte? RecentChangeBits { get; init; }

    /// <summary>Whether the journal and the recent messages have the size of a node that is short of memory.</summary>
    public bool HasSmallestHistory { get; init; }

    /// <summary>The initial <see cref="SimulatedCluster.VersionLimit"/>.</summary>
    public int VersionLimit { get; init; } = Redis.Server.Engine.Formats.GroupVersion.Newest;

    public Formation Formation { get; init; }

    /// <summary>Whether raft.addr is a host name.</summary>
    public bool UsesNames { get; init; }
}
