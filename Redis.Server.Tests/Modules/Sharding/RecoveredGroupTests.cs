using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// The subcommand recover treats one of several groups as RAFT.CLUSTER INIT on its snapshot does, but keeps its log.
/// </summary>
internal sealed class RecoveredGroupTests
{
    // The slot of "b" is in the first group, which is the coordinator, and that of "a" in the second.
    private const int SlotOfA = 15495;

    private static readonly string[] Keys = ["b", "a"];
    private static readonly string Fenced = $"-{ShardState.RestoredError}";

    private SimulatedShards _shards = null!;

    private SimulatedCluster Cluster => _shards.Cluster;

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    public void ARecoveredGroup_WaitsForTheOthers_AndIsAccepted([Values(0, 1)] int lost, [Values] bool hasOption)
    {
        Start(nodes: 2);
        (SimulatedShard recovered, SimulatedShard other) = (_shards[lost], _shards[1 - lost]);
        Assert.That(other.Call("ACL SETUSER former on >secret +@all ~*"), Is.EqualTo("OK"));
        recovered.Stop();
        if (lost == 0)
            Assert.That(other.Call("RAFT.SHARDGROUP TAKEOVER"), Is.EqualTo("OK"));

        Assert.That(other.Call("ACL DELUSER former"), Does.Contain("done in this shard group"));
        _shards.Cut(0, 1);

        string output = recovered.Recover(recovered.Nodes[0], "--raft.sharding", hasOption ? "yes" : "no");

        Assert.That(output, Does.Contain("one of several groups"));
        Assert.That(recovered.Call($"GET {Keys[lost]}"), Is.EqualTo(Fenced));
        Cluster.Network.Heal();
        AssertOneCluster();
        Assert.That(recovered.Call("ACL USERS"), Is.EqualTo("[default]"));
    }

    [Test]
    public void BothGroups_CanBeRecovered_AndAgainBeforeTheyStart()
    {
        Start();
        _shards.Groups.ToList().ForEach(group => group.Stop());
        foreach (SimulatedShard group in _shards.Groups)
        {
            Assert.That(group.Nodes[0].Recover().ExitCode, Is.Zero);
            group.Recover(group.Nodes[0]);
        }

        AssertOneCluster();
    }

    [Test]
    public void TheOldFiles_CanBeRecoveredAgain_AfterTheFirstRecoveryWasAccepted()
    {
        Start();
        using TemporaryDirectory old = new();
        SimulatedNode survivor = _shards[1].Nodes[0];
        survivor.Crash();
        survivor.CopyFilesTo(old.Path);
        _shards[1].Recover(survivor);
        AssertOneCluster();

        survivor.ReplaceFilesWith(old.Path);
        _shards[1].Recover(survivor);

        AssertOneCluster();
    }

    [Test]
    public void ASurvivorThatMissedAMove_AcknowledgesNoWriteToThatSlot()
    {
        Start(nodes: 3);
        SimulatedNode survivor = _shards[1].Nodes[2];
        survivor.Crash();
        Assert.That(_shards.Reshard([SlotOfA], to: 0), _shards.ToolFailure);
        _shards.Cut(0, 1);

        _shards[1].Recover(survivor);

        Assert.That(_shards[1].Call("SET a lost"), Is.EqualTo(Fenced));
        Cluster.Network.Heal();
        AssertOneCluster();
        Assert.That(_shards[1].State.Table!.Serves(SlotOfA), Is.False);
    }

    [Test]
    public void ASimulatedRecovery_RepeatsExactly()
    {
        (string, TimeSpan, string) first = Run();
        _shards.Dispose();
        Assert.That(Run(), Is.EqualTo(first));

        (string, TimeSpan, string) Run()
        {
            Start();
            _shards[1].Recover(_shards[1].Nodes[0]);
            return (_shards[1].Id, Cluster.Now, Convert.ToHexString(_shards[1].Nodes[0].ReadSnapshot()));
        }
    }

    [Test]
    public void ACopy_ChangesNothingInTheRunningCluster([Values(0, 1)] int copied, [Values] bool isRecovered)
    {
        Start();
        using TemporaryDirectory files = new();
        SimulatedNode original = _shards[copied].Nodes[0], copy = Cluster.AddNode();
        Assert.That(original.Call("ACL SETUSER app on"), Is.EqualTo("OK"));
        byte[] snapshot = _shards[copied].TakeSnapshot()!;
        original.CopyFilesTo(files.Path);
        if (isRecovered)
        {
            copy.ReplaceFilesWith(files.Path);
            Assert.That(copy.Recover("--force").ExitCode, Is.Zero);
        }
        else
        {
            copy.ReplaceDisk(snapshot);
        }

        copy.Start();
        Cluster.RunFor(1000);
        Assert.That(copy.Call("RAFT.CLUSTER INIT"), Does.StartWith(isRecovered ? "-ERR" : "OK"));
        Cluster.RunFor(3000);

        Assert.That(copy.Call($"GET {Keys[copied]}"), Is.EqualTo(Fenced));
        Assert.That(copy.Call("ACL DELUSER app"), Does.StartWith("-"));
        string id = copy.Server.Host.Self.ClusterId;
        Assert.That(copy.Call($"RAFT.SHARDGROUP REPLACE 1 {id} 1 0 0 16383 1 0"), Is.EqualTo("OK"));
        Assert.That(copy.Call($"GETSET {Keys[copied]} trial"), Is.EqualTo("paid"));
        Assert.That(copy.Call("ACL DELUSER app"), Is.EqualTo("1"));
        Cluster.RunFor(6000);
        Assert.That(_shards.Groups.Select(group => group.Call("ACL USERS")), Is.All.EqualTo("[app, default]"));
        AssertOneCluster();
    }

    /// <summary>The option names the slots with which the group began, or is simply wrong.</summary>
    [Test]
    public void TheOnlyGroup_KeepsAllSlots_AndServesAtOnce([Values("0:16383", "", "0:10")] string slotConfig)
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 2 }, "0:16383");
        Assert.That(_shards[0].Call("SET a paid"), Is.EqualTo("OK"));

        string output = _shards[0].Recover(_shards[0].Nodes[0], "--raft.slot-config", slotConfig);

        Assert.That(output, Does.Not.Contain("several groups"));
        Assert.That((_shards[0].Call("GET a"), _shards[0].State.Table), Is.EqualTo(("paid", (ShardTable?)null)));
    }

    [Test]
    public void ALoneGroupWithSomeSlots_KeepsThem_AndCanBeLinkedLater()
    {
        _shards = new SimulatedShards(new ClusterSettings { Nodes = 1 }, "0:4999", "5000:16383");
        Assert.That(_shards[1].Call("SET a paid"), Is.EqualTo("OK"));

        _shards[1].Recover(_shards[1].Nodes[0], "--raft.slot-config", "0:16383");

        Assert.That(_shards[1].Call("GET a"), Is.EqualTo("paid"));
        _shards.LinkAll();
        Assert.That(_shards[0].State.Table!.Serving(SlotOfA)?.Id, Is.EqualTo(_shards[1].Id));
    }

    [Test]
    public void BesideItsRunningGroup_ANodeIsRefused_ButOtherGroupsAreNotAsked()
    {
        Start(nodes: 3);

        (int code, string output) = _shards[1].Nodes[2].Recover();

        Assert.That(code, Is.EqualTo(ExitCode.CommandFailed));
        Assert.That(output, Does.Contain("runs without this node").And.Not.Contain(_shards[0].Nodes[0].Address));
        AssertOneCluster();
    }

    private void Start(int nodes = 1)
    {
        ClusterSettings settings = new() { Nodes = nodes, Options = "--raft.follower-proxy yes" };
        _shards = new SimulatedShards(settings, "0:4999", "5000:16383");
        _shards.LinkAll();
        Assert.That(Keys.Select(key => _shards[0].Call($"SET {key} paid")), Is.All.EqualTo("OK"));
        Cluster.RunFor(500);
    }

    /// <summary>Each group reaches all keys, can change users, and lists the groups under their present ids.</summary>
    private void AssertOneCluster()
    {
        _shards.Settle();
        Cluster.RunFor(6000);
        using HealthViews views = new(Cluster);
        foreach (SimulatedShard group in _shards.Groups)
        {
            Assert.That(Keys.Select(key => group.Call($"GET {key}")), Is.All.EqualTo("paid"));
            Assert.That((group.Call("ACL SETUSER new on"), group.Call("ACL DELUSER new")), Is.EqualTo(("OK", "1")));
            Assert.That(group.State.Table!.Groups.Select(one => one.Id),
                Is.EquivalentTo(_shards.Groups.Select(one => one.Id)));
            Assert.That(views.Status(group.Leader!).Text, Does.Not.Contain("none answers"));
        }
    }
}
