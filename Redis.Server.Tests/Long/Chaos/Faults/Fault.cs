namespace Redis.Server.Tests.Chaos.Faults;

/// <summary>Faults of the same kind never overlap; faults of different kinds may.</summary>
internal enum FaultKind
{
    Process,
    Network,
    Operator,
    Machine,
}

/// <summary>A failure or an operator action, which lasts until its task completes.</summary>
internal sealed record Fault(string Name, FaultKind Kind, Func<FaultSite, Task> RunAsync)
{
    public static IReadOnlyList<Fault> All { get; } = [.. ProcessFaults.Rows, .. NetworkFaults.Rows,
        .. OperatorFaults.Rows, .. MachineFaults.Rows];
}

/// <summary>Where a fault happens, and for how long.</summary>
internal sealed class FaultSite(ChaosCluster cluster, Random random, Journal journal, TimeSpan duration)
{
    public ChaosCluster Cluster => cluster;

    public FaultyNetwork Network => cluster.Network;

    public Random Random => random;

    /// <summary>Waits until the fault is due to end.</summary>
    public Task LastAsync() => Task.Delay(duration);

    public void Note(string text) => journal.Note(text);

    /// <summary>Picks a member, which is the leader half of the time.</summary>
    public async Task<ChaosNode> TargetAsync()
    {
        ChaosNode? leader = random.Next(2) == 0 ? await cluster.FindLeaderAsync() : null;
        return leader ?? AnyMember();
    }

    public ChaosNode AnyMember()
    {
        IReadOnlyList<ChaosNode> members = cluster.Members;
        return members[random.Next(members.Count)];
    }

    /// <summary>
    /// Acts on a member's process with exclusive access. Does nothing if the member has left meanwhile.
    /// </summary>
    public static async Task AloneAsync(ChaosNode node, Func<Task> act)
    {
        await node.LifecycleLock.WaitAsync();
        try
        {
            if (node.IsMember)
                await act();
        }
        finally
        {
            node.LifecycleLock.Release();
        }
    }
}
