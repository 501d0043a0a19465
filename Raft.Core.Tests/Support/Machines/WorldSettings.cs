namespace Raft.Core.Tests.Harness.Machines;

/// <summary>How a <see cref="SimulatedWorld"/> behaves. Each latency is random, up to the given time.</summary>
internal record WorldSettings
{
    public int Seed { get; init; } = 1;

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

    /// <summary>The same for a forwarded proposal.</summary>
    public int? LargeProposalBytes { get; init; }

    /// <summary>Receives the nodes' logs, the faults and the clients' traffic.</summary>
    public Action<string>? Trace { get; init; }
}
