using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>SCRIPT LOAD is for all groups, and SCRIPT FLUSH for one.</summary>
internal sealed class SharedScriptTests
{
    private SimulatedShards _shards = null!;

    [SetUp]
    public void Start() => _shards = SimulatedShards.Start(new ClusterSettings { Nodes = 1 });

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void AScriptThatIsLoadedAgainReachesTheGroupsThatFlushedIt(
        [Values(new[] { 0 }, new[] { 1 }, new[] { 0, 1, 2 })] int[] flushing, [Values(0, 1)] int loading)
    {
        _shards[0].Nodes[0].ClockSkew = TimeSpan.FromDays(1);
        string sha = _shards[0].Call("SCRIPT LOAD 'return 42'");
        foreach (int group in flushing)
            _shards[group].Call("SCRIPT FLUSH");

        Assert.That(_shards[loading].Call("SCRIPT LOAD 'return 42'"), Is.EqualTo(sha));
        Assert.That(_shards.Groups.Select(group => group.Call($"EVALSHA {sha} 0")), Is.All.EqualTo("42"));
    }

    [Test]
    public void AFlushLastsAndConcernsOneGroup([Values(0, 1)] int flushing, [Values] bool isRestarted)
    {
        string sha = _shards[0].Call("SCRIPT LOAD 'return 42'");
        _shards[flushing].Call("SCRIPT FLUSH");
        if (isRestarted)
        {
            _shards[flushing].TakeSnapshot();
            _shards[flushing].Nodes[0].Restart();
        }

        _shards.Cluster.RunFor(6000);
        Assert.That(_shards[2].Call("ACL SETUSER ann on"), Is.EqualTo("OK"));
        Assert.That(_shards.Groups.Select(group => group.Call($"SCRIPT EXISTS {sha}")),
            Is.EqualTo(Enumerable.Range(0, 3).Select(group => group == flushing ? "[0]" : "[1]")));
    }

    [Test]
    public void FlushedScriptsLeaveNoRecords()
    {
        for (int i = 0; i < 6; i++)
            _shards[i % 3].Call($"SCRIPT LOAD 'return {i}'");

        Assert.That(_shards.Groups.Select(group => group.State.SharedItems.Stamps.Count), Is.All.EqualTo(6));
        foreach (SimulatedShard group in _shards.Groups)
            group.Call("SCRIPT FLUSH");

        _shards.Cluster.RunFor(6000);
        Assert.That(_shards.Groups.Select(group => group.State.SharedItems.Stamps), Is.All.Empty);
    }

    [Test]
    public void WithoutTheCoordinatorAScriptIsStillCachedWhereItWasLoaded()
    {
        _shards[0].Stop();

        Assert.That(_shards[1].Call("SCRIPT LOAD 'return 1'"), Does.StartWith("-CLUSTERDOWN The coordinator"));
        Assert.That(_shards[1].Call("EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0"), Is.EqualTo("1"));
    }
}
