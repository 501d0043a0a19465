using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>A cluster grows only when no member's options would found it again.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class GrowthRefusalTests : FreshSimulation, IDisposable
{
    private const string Seeds = "10.0.0.1:6379,10.0.0.2:6379";

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [TestCase("raft.standalone yes", "raft.standalone member")]
    [TestCase("raft.standalone yes", $"raft.bootstrap {Seeds}")]
    [TestCase("raft.bootstrap 10.0.0.1:6379", $"raft.bootstrap {Seeds}")]
    public void AJoin_IsRefused_UntilTheFoundersFileHasTheStep(string founding, string step)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0 });
        SimulatedNode founder = Add(founding), joiner = Add("");
        string join = $"RAFT.CLUSTER JOIN {founder.Address}";
        Assert.That(joiner.Call(join), Does.StartWith("-").And.Contain(step.Split(' ')[0]));

        Assert.That(founder.Call($"CONFIG SET {step}"), Is.EqualTo("OK"));
        Assert.That(joiner.Call(join), Does.Contain(FoundingOptions.Refusal), "a restart would undo the step");

        Assert.That(founder.Call("CONFIG REWRITE"), Is.EqualTo("OK"));
        Assert.That(joiner.Call(join), Does.StartWith("OK"));
        Assert.That(founder.Info().Field("raft_founding_warning"), Is.Empty);
    }

    [Test]
    public void ANodeWithSeeds_WaitsForTheStep_AndThenJoinsByItself()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        SimulatedNode added = Cluster.AddNode(preparesFounder: false);
        added.Start();
        Cluster.RunFor(20_000);
        Assert.That(Cluster[1].Voters, Is.EqualTo(1));
        Assert.That(added.Warnings, Has.Some.Contains("a raft.bootstrap that names all nodes"));

        Cluster[1].Options = $"--raft.bootstrap {Seeds}";
        Cluster[1].Restart();
        Cluster.RunUntil(() => added.Voters == 2);
    }

    [Test]
    public void AClusterThatHasGrown_ReplacesItsMembers_AndNamesTheStep()
    {
        Cluster[1].Options = $"--raft.bootstrap {Cluster[1].Address}";
        Cluster[1].EditOptions();
        SimulatedNode added = Cluster.AddNode();
        added.Start();
        Cluster.RunUntil(() => added.Voters == 4);

        Assert.That(Cluster[1].Info().Field("raft_founding_warning"), Does.Contain("raft.bootstrap"));
    }

    [Test]
    public void AGroupThatWouldClaimItsSlotsAgain_MeetsNoOther_UntilItsFileHasTheStep(
        [Values("link", "linked", "rebalance")] string way)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0, Options = "--raft.sharding yes" });
        SimulatedNode first = Add($"raft.bootstrap {Seeds}"), follower = Add($"raft.bootstrap {Seeds}");
        SimulatedNode other = Add("raft.bootstrap 10.0.0.3:6379\nraft.slot-config \"\"");
        foreach (SimulatedNode node in (SimulatedNode[])[first, follower])
        {
            Assert.That(Meet(), Does.Contain("an empty raft.slot-config"));
            Assert.That(node.Connect().Pipeline("CONFIG SET raft.slot-config \"\"", "CONFIG REWRITE"),
                Is.All.EqualTo("OK"));
        }

        Assert.That(Meet(), Is.EqualTo("OK"));
        Assert.That(first.Call("SET b v"), Is.EqualTo("OK"), "the group keeps its slots");
        Cluster.ComparesStatesAtEnd = false; // there are two groups

        string Meet()
        {
            if (way != "rebalance")
            {
                (SimulatedNode from, SimulatedNode to) = way == "link" ? (first, other) : (other, first);
                return from.Call($"RAFT.SHARDGROUP LINK {to.Address}");
            }

            using SimulatedTools tools = new(Cluster);
            tools.StartReshard(new ReshardArguments("reshard") { Slots = [0], To = other.Address }, [first, other]);
            return tools.Wait() ? "OK" : tools.Failure!;
        }
    }

    [Test]
    public void AMember_ChangesNoOtherFoundingOption(
        [Values("raft.standalone yes", "raft.standalone member", "raft.slot-config 5")] string option) =>
        Assert.That(Cluster[1].Call($"CONFIG SET {option}"), Does.StartWith("-ERR"));

    [Test]
    public void AGroupThatHasLeft_BringsNoDeletedUserBack_ButKeepsItsNewOnes()
    {
        using SimulatedShards shards = new(new() { Nodes = 1 }, "0:16383", "");
        shards.LinkAll();
        Assert.That(shards[0].Call("ACL SETUSER bob on >pw"), Is.EqualTo("OK"));
        shards.Cluster.RunFor(500);
        shards.Cut(0, 1);
        Assert.That(shards[0].Call($"RAFT.SHARDGROUP REPLACE 1 {shards[0].Id} 1 0 0 16383 1 0"), Is.EqualTo("OK"));
        Assert.That(shards[1].Call($"RAFT.SHARDGROUP REPLACE 1 {shards[1].Id} 0 0"), Is.EqualTo("OK"));
        Assert.That(shards[1].Call("ACL SETUSER own on >pw"), Is.EqualTo("OK"));
        Assert.That(shards[0].Call("ACL DELUSER bob"), Is.EqualTo("1"));
        IEnumerable<string> churn = Enumerable.Range(0, 1400)
            .SelectMany(number => (string[])[$"ACL SETUSER job{number}", $"ACL DELUSER job{number}"]);
        shards[0].Nodes[0].Connect().Pipeline(["MULTI", .. churn, "EXEC"]);
        shards[1].Nodes[0].Compact();
        shards[1].Nodes[0].Restart();

        shards.Cluster.Network.Heal();
        shards.Cluster.RunFor(2000);
        shards.LinkAll();

        Assert.That(shards.Groups.Select(group => group.Call("ACL USERS")), Is.All.EqualTo("[default, own]"));
    }

    private SimulatedNode Add(string file)
    {
        SimulatedNode node = Cluster.AddNode();
        File.WriteAllText(node.ConfigFile = _directory[$"{node.Id}.conf"], file);
        node.Start();
        Cluster.RunFor(4000);
        return node;
    }
}
