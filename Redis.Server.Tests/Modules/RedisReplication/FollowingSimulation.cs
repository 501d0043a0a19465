using NUnit.Framework;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A simulated cluster that follows a simulated Redis.</summary>
internal abstract class FollowingSimulation() : FreshSimulation(Options)
{
    /// <summary>The links outlast a source that sends nothing.</summary>
    protected const string Options = SimulatedSource.Options + " --repl-timeout 60";

    private readonly List<SimulatedSource> _sources = [];

    [TearDown]
    public void StopSources()
    {
        _sources.ForEach(source => source.Dispose());
        _sources.Clear();
    }

    protected static ReplicationSource? SourceOf(SimulatedNode node) => SourceState.Of(node.Server.Context).Source;

    /// <summary>A field of INFO; empty if there is none.</summary>
    protected static string Field(SimulatedNode node, string name) =>
        node.Call("INFO").Split("\r\n").FirstOrDefault(line => line.StartsWith($"{name}:", StringComparison.Ordinal))
            ?[(name.Length + 1)..] ?? "";

    protected SimulatedSource NewSource(bool isRedis6 = false)
    {
        _sources.Add(new SimulatedSource(Cluster, new RunHistory()) { IsQuiet = true, IsRedis6 = isRedis6 });
        return _sources[^1];
    }

    /// <summary>Returns once all nodes have the source's copy and a further write.</summary>
    protected SimulatedSource Follow(SimulatedSource? source = null)
    {
        source ??= NewSource();
        Assert.That(Cluster.Leader.Call($"REPLICAOF {source.Host} {SimulatedNode.Port}"), Is.EqualTo("OK"));
        CatchUp(source);
        source.Execute(["write", "13"]); // selects database 1
        CatchUp(source);
        return source;
    }

    protected void CatchUp(SimulatedSource source)
    {
        Cluster.RunUntil(() => Cluster.CurrentLeader is { } leader
            && SourceOf(leader)?.IsAt(source.Id, source.Offset) == true);
        Cluster.Converge();
    }
}
