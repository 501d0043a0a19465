using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Releases;

/// <summary>raft.max-group-version keeps a group at its version until the operator lifts the limit.</summary>
internal sealed class MaxGroupVersionTests : FreshSimulation
{
    private const string Option = "raft.max-group-version";
    private const int Previous = GroupVersion.Newest - 1;

    [Test]
    public void TheLimit_OutlastsElectionsAndRestarts_UntilItIsLifted()
    {
        Form(Previous);
        Cluster.Leader.Restart();
        AssertVersion(Previous);

        SetLimit(0, 1, 2, 3);

        AssertVersion(GroupVersion.Newest);
    }

    /// <summary>Node 2 replays the raise after a restart, and node 3 receives a later snapshot.</summary>
    [Test]
    public void TheRaise_KeepsDataUsersAndTokens()
    {
        const string once = "RAFT.ONCE token INCR count";
        string[] writes =
        [
            once, "HSETEX hash EX 9000 FIELDS 2 a 1 b 2", "XADD jobs 1-0 f v", "XADD jobs 2-0 f v",
            "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g c STREAMS jobs >", "XTRIM jobs MINID 2",
            "ACL SETUSER app on >secret ~* +@read",
        ];
        string[] reads = [once, "HGETALL hash", "HEXPIRETIME hash FIELDS 1 a", "XPENDING jobs g", "ACL GETUSER app"];
        Form(Previous);
        foreach (string write in writes)
            Assert.That(Cluster[2].Call(write), Does.Not.Contain("ERR"), write);

        string[] expected = [.. reads.Select(Cluster[2].Call)];
        Cluster.Converge();
        Cluster[2].Compact();

        Cluster.VersionLimit = GroupVersion.Newest;
        Cluster.RunUntil(() => Cluster[2].Server.Host.GroupVersion == GroupVersion.Newest);
        Cluster[3].Crash();
        Assert.That(Cluster[2].Call("SET later v"), Is.EqualTo("OK"));
        Cluster.Converge();
        Cluster[1].Compact();
        Cluster[2].Restart();
        Cluster[3].Start();

        AssertVersion(GroupVersion.Newest);
        Assert.That(Cluster[3].Call("INFO raft"), Does.Contain("raft_snapshots_received:1"));
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(reads.Select(node.Call), Is.EqualTo(expected));
            Assert.That(node.Call("MGET count later"), Is.EqualTo("[1, v]"));
        }
    }

    [Test]
    public void ADeferredUpgrade_IsReportedOnlyOnceAllMembersAreKnown_AndLeavesNodesReady()
    {
        Form(Previous);
        Cluster[3].Crash();
        Cluster[2].Restart();
        Cluster.RunFor(Cluster.Settings.ElectionTimeout * 4);
        Assert.That(Cluster[2].Call("INFO raft"), Does.Not.Contain("raft_upgrade_warning"));

        Cluster[3].Start();
        AssertVersion(Previous);

        Assert.That(Cluster[2].Call("INFO raft"), Does.Contain("raft_upgrade_warning"));
        Assert.That(Cluster[2].Call("RAFT.HEALTH"), Does.EndWith(" ready"));
    }

    [Test]
    public void AnElection_RaisesNoVersion_ThatOneMemberHolds()
    {
        Form(Previous);
        SetLimit(0, 2, 3);
        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));
        AssertVersion(Previous);
        Assert.That(Cluster[1].Call("INFO raft"), Does.Contain("raft_upgrade_warning:node 1 holds").IgnoreCase);
        Assert.That(Cluster[2].Call("INFO raft"), Does.Not.Contain("raft_upgrade_warning"));

        SetLimit(0, 1);

        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    public void AMemberThatIsDown_HoldsTheVersion_BecauseItMayReturnWithALimit()
    {
        Form(Previous);
        SetLimit(0, 3);
        Cluster[3].Crash();
        SetLimit(0, 1, 2);
        Cluster.RunFor(5000);
        Cluster[3].Start();

        AssertVersion(Previous);
    }

    [Test]
    public void AFullDisk_DoesNotStopTheRaise()
    {
        Form(Previous);
        foreach (SimulatedNode node in Cluster.Nodes)
            node.FillDisk(190_000); // too little even for a client's entries that add no data

        Cluster.RunFor(1500);
        SetLimit(0, 1, 2, 3);

        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    [LongInGate]
    public void TwoCallersThatFindAnUpgradeDue_ProposeItOnce()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, VersionLimit = Previous });
        long before = SettledIndex();
        RaftHost host = Cluster[1].Server.Host;
        Cluster[1].Post(() =>
        {
            Cluster[1].Server.Parts.Options.Table.Set([(Option, "0")]);
            host.Consensus.Group.ProposedVersion = ReadAndBeOvertaken;
            host.Upgrade.ProposeIfDue();
        });

        AssertVersion(GroupVersion.Newest);
        Assert.That(SettledIndex(), Is.EqualTo(before + 1));

        // The second caller runs just after the first has seen that nothing is proposed.
        int ReadAndBeOvertaken()
        {
            int seen = host.Upgrade.Proposed;
            host.Consensus.Group.ProposedVersion = () => host.Upgrade.Proposed;
            host.Upgrade.ProposeIfDue();
            return seen;
        }
    }

    [Test]
    public void ALowerLimit_NeverLowersTheVersion()
    {
        Form(Previous);
        Cluster.VersionLimit = GroupVersion.Newest;
        AssertVersion(GroupVersion.Newest);

        Cluster.VersionLimit = Previous;

        Assert.That(Cluster[1].Call($"CONFIG GET {Option}"), Does.Contain($"{Previous}"));
        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    public void AHigherLimit_NeverExceedsTheRelease()
    {
        Form(Previous);
        AssertVersion(Previous);

        SetLimit(GroupVersion.Newest + 1, 1, 2, 3);

        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    public void ALimitBelowTheOldestPeer_IsRefused([Values(1, GroupVersion.OldestPeer - 1)] int limit)
    {
        Assert.That(Cluster[1].Call($"CONFIG SET {Option} {limit}"), Does.StartWith("-ERR").And.Contain("0.15.0"));
        Assert.That(() => CommandLine.Parse(ModuleList.All, [$"--{Option}", $"{limit}"], TextReader.Null),
            Throws.TypeOf<ConfigurationException>().With.Property("Report").Contains("remove it").And
                .Property("Report").Contains("lift the limit"));
    }

    /// <summary>Node 2 has proposed no version, so it leads like a node that has opened old data.</summary>
    [Test]
    public void OlderData_TakesNoWrite_BeforeItsVersionIsRaised(
        [Values(Previous, GroupVersion.Newest)] int limit, [Values("yes", "no")] string forwards)
    {
        Form(limit, $"--raft.follower-proxy {forwards}");
        Cluster.ApplyAsOf(GroupVersion.ScriptMicroseconds - 1);
        SimulatedClient client = Cluster[2].Connect();
        Cluster[2].Connect().Send("RAFT.TIMEOUT_NOW");
        Cluster.RunUntil(() => Cluster[2].IsLeader);

        // By the old rules, TIME would end with three zeros.
        string time = client.Call("EVAL \"redis.call('INCR', 'n') return redis.call('TIME')[2] % 1000\" 0");

        Assert.That(time, Does.Match("^[1-9][0-9]*$"));
        AssertVersion(limit);
    }

    /// <summary>All nodes have opened older data, and the followers have replayed it before their leader.</summary>
    [Test]
    public void Followers_WaitForALeaderThatIsStillReplayingOlderData()
    {
        Cluster.Converge();
        Cluster[2].StallApply();
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));
        Cluster.ApplyAsOf(GroupVersion.OldestPeer - 1);

        Cluster.RunFor(Cluster.Settings.ElectionTimeout * 8);
        Assert.That(Cluster[3].Server.Context.Version, Is.EqualTo(GroupVersion.OldestPeer - 1));
        Cluster[2].StallApply(false);

        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    public void ConfigRewrite_StoresALimit_AndLeavesNoLineOfALiftedOne()
    {
        OptionTable table = CommandLine.Parse(ModuleList.All, [$"--{Option}", "14"], TextReader.Null).Table;
        string file = ConfigRewrite.Rewrite("port 6379\n", table);
        Assert.That(file, Does.Contain($"{Option} 14"));

        table.Set([(Option, "0")]);

        Assert.That(ConfigRewrite.Rewrite(file, table), Does.Contain("port 6379").And.Not.Contain(Option));
    }

    private void Form(int version, string options = "")
    {
        Cluster = new SimulatedCluster(new ClusterSettings()) { VersionLimit = version, Options = options };
        Cluster.Form();
    }

    private void SetLimit(int limit, params int[] nodes) =>
        Assert.That(Array.ConvertAll(nodes, id => Cluster[id].Call($"CONFIG SET {Option} {limit}")),
            Is.All.EqualTo("OK"));

    private void AssertVersion(int expected)
    {
        Cluster.Converge();
        Cluster.RunFor(Cluster.Settings.ElectionTimeout * 2);
        Assert.That(Cluster.Nodes.Select(node => node.Server.Host.GroupVersion), Is.All.EqualTo(expected));
    }
}
