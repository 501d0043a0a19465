using NUnit.Framework;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>The reshard tool, when groups refuse, lag, disagree or are lost.</summary>
internal sealed class ReshardGuardTests
{
    // A step is a group's new role for the slot (0 for none), M for the last MIGRATE, or T for copied tokens.
    private const string Move = "b2 a3 M b1 a0", Reversal = "T a2 b3 T M a1 b0";
    private const string Done = "done in ", Refused = "answers: ERR no";
    private const int Slot = 7629; // of the key k

    [TestCase("a1 b3", "a", "", "usual", "b0 " + Move, Done)]
    [TestCase("a1 b1", "a", "", "usual", "", "both serve slot 0")]
    [TestCase("a1 b0", "b", "STATE", "stable|usual", Move, Done)]
    [TestCase("a1 b0", "b", "STATE", "usual|stable|usual", Move, Done)]
    [TestCase("a1 b0", "a", "STATE", "usual|none", "", "another tool is moving slots")]
    [TestCase("a1 b0", "b", "STATE", "restored|usual", Move, Done)]
    [TestCase("a1 b0", "b", "STATE", "restored", "", "was restored, and has not heard")]
    [TestCase("a1 b0", "b", "STATE", "old", Move, Done)]
    [TestCase("a1 b0", "b", "STATE", "-ERR RedisRaft sharding not enabled", "", "set raft.sharding to yes")]
    [TestCase("a1 b0", "b", "STATE", "*2\r\n:1\r\n:1", "", "does not answer with a shard group")]
    [TestCase("a1 b0", "b", "NODES", "-ERR no", "", Refused)]
    [TestCase("a1 b0", "b", "REPLACEIF", "-ERR no|usual", "", Refused)]
    [TestCase("a1 b0", "b", "REPLACEIF", $"-{ShardState.OutdatedError}|:1|usual", Move, Done)]
    [TestCase("a1 b0", "b", "REPLACEIF", ":1", "", "another tool is moving slots")]
    [TestCase("a1 b0", "a", "MIGRATE", "-ERR no|:5|usual", Move, "5 keys moved")]
    [TestCase("a1 b0", "a", "MIGRATE", "-ERR no", "b2 a3", Refused)]
    [TestCase("a1 b0", "a", "MIGRATE", "busy", Move, Done)]
    [TestCase("a1 b0", "a", "MIGRATE", $"-{ShardState.UnfinishedMoveError}|usual", "b2 a3", "run reshard --back")]
    [TestCase("a3 b2", "a", "REPLACEIF", "-ERR no|usual", "T", Refused)]
    [TestCase("a3 b2", "a", "REPLACEIF", "-ERR repeat MIGRATE|usual", "T M " + Reversal, Done)]
    [TestCase("a3 b2", "a", "TOKENS", "-ERR no|usual", Reversal, Done)]
    [TestCase("a3 b2", "a", "TOKENS", "-ERR no", "a2 b3 M a1 b0", "until the slots are back: ERR no")]
    public void TheTool_TakesAStepOnlyAfterThePreviousOne(
        string roles, string scripted, string word, string replies, string expected, string report)
    {
        using SimulatedCluster cluster = new(new() { Nodes = 0 });
        Dictionary<char, int> roleOf = roles.Split(' ').ToDictionary(step => step[0], step => step[1] - '0');
        List<string> steps = [];
        char old = default;
        using ScriptedNode a = Node('a'), b = Node('b'), aliasOfA = Node('a');
        (scripted == "a" ? a : b).Script(word, replies);
        ReshardArguments arguments = new("reshard") { Slots = [0], To = "b", Reverts = roleOf['a'] == 3 };

        Assert.That(Run(cluster, arguments, a.Machine, b.Machine, aliasOfA.Machine), Does.Contain(report));
        Assert.That(string.Join(' ', steps), Is.EqualTo(expected));

        ScriptedNode Node(char name) => new(cluster, (words, variant) => words[1] switch
        {
            "STATE" => State(name, variant switch { "none" => 0, "stable" => 1, _ => roleOf[name] }, variant),
            "REPLACEIF" when words[2] == (name == old ? "1" : "1/9") => Replace(name, words),
            "MIGRATE" when variant == "busy" && cluster.Now.TotalSeconds < 70 => $"-{KeyMigration.BusyError}",
            "MIGRATE" or "TOKENS" => Step(words[1][..1]),
            "NODES" => "+",
            _ => "-ERR unknown",
        });

        string State(char name, int role, string variant)
        {
            old = variant == "old" ? name : old;
            string group = $"*3 +{new string(name, 32)} {(role == 0 ? "*0" : $"*1 *3 :0 :0 :{role}")} "
                + $"*1 *2 +{new string(name, 40)} +{cluster.Outsiders[name - 'a'].Address}";
            int highest = name == 'a' ? 9 : 5;
            string rest = $":{(name == old ? 0 : highest)} :{(variant == "restored" ? 1 : 0)}";
            return $"*4 :1 {group} {rest}".Replace(" ", "\r\n", StringComparison.Ordinal);
        }

        string Replace(char name, string[] words)
        {
            ShardGroup own = new ShardGroupParser([.. words], Array.IndexOf(words, new string(name, 32)), 0)
                .Read(out _)!;
            (int before, roleOf[name]) = (roleOf[name], (int)own.Ranges.SingleOrDefault().Role);
            return roleOf[name] == before ? ":1" : Step($"{name}{roleOf[name]}");
        }

        string Step(string step)
        {
            steps.Add(step);
            return ":0";
        }
    }

    [Test]
    public void Rebalance_AssignsFreeSlotsByWeight_ButNotInADryRun_OrWithUnclearArguments()
    {
        using SimulatedShards shards = Start("0:12287", "12288:16382");
        ReshardArguments weighted = new("rebalance") { Weights = [("a", 3)] };
        Assert.That(Run(shards, weighted with { IsDryRun = true }), Does.Contain("1 slot goes from nobody to bbbb"));
        Assert.That(Run(shards, weighted with { Weights = [("a", 0), ("b", 0)] }), Does.Contain("a weight above 0"));
        Assert.That(Run(shards, weighted with { Slots = [0], To = "c" }), Does.Contain("no group is called c"));
        Assert.That(Run(shards, weighted with { Slots = [0], To = "" }), Does.Contain("several groups are called"));
        Assert.That(shards.Groups.Select(group => group.State.Table!.AssignedSlotCount), Is.All.EqualTo(16383));

        Assert.That(Run(shards, weighted), Does.Contain(Done));
        Assert.That(shards[1].State.Table!.Own.Ranges, Is.EqualTo([new SlotRange(12288, 16383, SlotRole.Stable, 0)]));
    }

    [Test]
    public void AWeightThatIsNoNumber_IsRejected([Values("a=x", "a=-1", "=1")] string weight) => Assert.That(
        Assert.Throws<ConfigurationException>(
            () => Tool.Run("rebalance", ["--weight", weight, "no-address"], TextWriter.Null))!.Report,
        Does.Contain("expected GROUP=WEIGHT"));

    [Test]
    public void ARateLimit_SlowsTheMove()
    {
        using SimulatedShards shards = Start("0:9999", "10000:16383");
        shards[0].Call("MSET k 1 {k}2 2");

        Assert.That(Run(shards, new("reshard") { Slots = [Slot], To = "b", KeysPerSecond = 1 }),
            Does.Match(@"done in 2[.,]\d s: 2 keys moved"));
    }

    [Test]
    public void AGroupThatIsDown_LosesItsImports_OnlyByAReversal()
    {
        using SimulatedShards shards = Start("0:9999", "10000:16383");
        shards.Reshard([Slot], to: 1, isInterrupted: () => shards[0].State.Guard.IsMigrating("k"u8));
        shards[1].Stop();
        Assert.That(Run(shards, new("reshard") { Slots = [0], To = "a" }), Does.StartWith("reshard failed"));
        Assert.That(shards[0].State.Table!.PlaceOf(Slot), Is.EqualTo(SlotPlace.Migrating));

        Assert.That(Run(shards, new("reshard") { Reverts = true }), Does.Contain("does not answer").And.Contain(Done));
        Assert.That(shards[0].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void AGroupThatWasRestoredElsewhere_IsLinkedAgain()
    {
        using SimulatedShards shards = Start("0:9999", "10000:16383");
        byte[] snapshot = shards[1].TakeSnapshot()!;
        shards[1].Stop();
        shards[1].Nodes[0].Host = "10.0.0.9";
        shards.Cut(0, 1);
        shards.Restore(1, snapshot);
        Assert.That(shards.Reshard([Slot], to: 1), Is.False);
        Assert.That(shards.ToolFailure, Does.Contain("answers: ERR failed to connect to cluster for link"));
        shards.Cluster.Network.Heal();

        Assert.That(shards.Reshard([Slot], to: 1), shards.ToolFailure);
        Assert.That(shards[0].State.Table!.Serving(Slot)!.Id, Is.EqualTo(shards[1].Id));
    }

    [Test]
    public void ARestoredGroup_WhoseNewIdHasArrivedBeforeItsNodes_CountsAsLinked([Values] bool reverts)
    {
        using SimulatedShards shards = Start("0:9999", "10000:16383");
        string formerId = shards[1].Id;
        byte[] snapshot = shards[1].TakeSnapshot()!;
        shards[1].Stop();
        shards.Cut(0, 1);
        shards.Restore(1, snapshot);
        shards.Cluster.Network.Heal();
        shards.Cluster.RunUntil(() => shards[0].State.Table!.Find(shards[1].Id) is not null);
        Assert.That(shards[0].State.Table!.Find(shards[1].Id)!.Nodes[0].Id, Does.StartWith(formerId));

        bool hasSucceeded = shards.Reshard(reverts ? [] : [Slot], to: 1, reverts: reverts);

        Assert.That(hasSucceeded, shards.ToolFailure);
        Assert.That(shards[0].Call("CLUSTER NODES"), Does.Contain(shards[1].Id).And.Not.Contain(formerId));
    }

    [Test]
    public void GroupsWhoseUsersHaveDiverged_AreNotJoined()
    {
        using SimulatedShards shards = Start("0:9999", "10000:16383");
        shards[0].Call($"RAFT.SHARDGROUP REPLACE 1 {shards[0].Id} 1 0 0 9999 1 0");
        shards[1].Call($"RAFT.SHARDGROUP REPLACE 1 {shards[1].Id} 1 0 10000 16383 1 0");
        Assert.That(shards.Groups.Select(group => group.Call($"ACL SETUSER {group.Id}")), Is.All.EqualTo("OK"));

        Assert.That((shards.Reshard([Slot], to: 1), shards[0].State.HasOthers), Is.EqualTo((false, false)));
        Assert.That(shards.ToolFailure, Does.Contain(Coordination.DivergedReason));
    }

    private static SimulatedShards Start(params string[] slots)
    {
        SimulatedShards shards = new(new() { Nodes = 1 }, slots);
        shards.LinkAll();
        return shards;
    }

    /// <summary>Names only the first group, so that the tool has to find the others.</summary>
    private static string Run(SimulatedShards shards, ReshardArguments arguments) =>
        Run(shards.Cluster, arguments, shards[0].Nodes[0]);

    private static string Run(SimulatedCluster cluster, ReshardArguments arguments, params SimulatedNode[] nodes)
    {
        using SimulatedTools tools = new(cluster);
        using StringWriter output = new();
        arguments = arguments with { Addresses = [.. nodes.Select(node => node.Address)] };
        tools.Start(() => Reshard.Run(arguments, output, default));
        tools.Wait();
        return $"{output}";
    }
}
