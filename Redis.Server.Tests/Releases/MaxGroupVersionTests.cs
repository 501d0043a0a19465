using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;
using Redis.Server.Tests.Engine.Rdb;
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
        Form(GroupVersion.ChangeStream - 1);
        Cluster.Leader.Restart();
        AssertVersion(GroupVersion.ChangeStream - 1);
        Assert.That(Cluster[2].Call("CONFIG SET change-stream changes"), Does.Contain(Option));

        Assert.That(Cluster.Leader.Call($"CONFIG SET {Option} 0"), Is.EqualTo("OK"));

        AssertVersion(GroupVersion.Newest);
        Assert.That(Cluster[2].Call("CONFIG SET change-stream changes"), Is.EqualTo("OK"));
    }

    /// <summary>Node 2 replays the raise after a restart, and node 3 receives a later snapshot.</summary>
    [Test]
    public void TheRaise_KeepsDataUsersAndTokens_AndTurnsTheNewRulesOn([Range(9, Previous)] int former)
    {
        const string once = "RAFT.ONCE token INCR count";
        string payload = FuturePayloadTests.Stamp([0, 1, (byte)'v', .. new byte[RdbFormat.DumpFooterLength]], 81);
        string restore = new Request("RESTORE", "restored", "0", payload).ToString();
        string[] writes =
        [
            once, "HSETEX hash EX 9000 FIELDS 2 a 1 b 2", "XADD jobs 1-0 f v", "XADD jobs 2-0 f v",
            "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g c STREAMS jobs >", "XTRIM jobs MINID 2",
            "ACL SETUSER app on >secret ~* +@read",
        ];
        string[] reads = [once, "HGETALL hash", "HEXPIRETIME hash FIELDS 1 a", "XPENDING jobs g", "ACL GETUSER app"];
        Form(former);
        foreach (string write in writes)
            Assert.That(Cluster[2].Call(write), Does.Not.Contain("ERR"), write);

        Assert.That(Cluster[2].Call(restore), Does.Contain("payload version"));
        string[] expected = [.. reads.Select(Cluster[2].Call)];
        Cluster.Converge();
        Cluster[2].Compact();

        Cluster.VersionLimit = GroupVersion.Newest;
        Cluster.RunUntil(() => Cluster[2].Server.Host.GroupVersion == GroupVersion.Newest);
        Cluster[3].Crash();
        Assert.That(Cluster[2].Call(restore), Is.EqualTo("OK"));
        Cluster[1].Compact();
        Cluster[2].Restart();
        Cluster[3].Start();

        AssertVersion(GroupVersion.Newest);
        Assert.That(Cluster[3].Call("INFO raft"), Does.Contain("raft_snapshots_received:1"));
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(reads.Select(node.Call), Is.EqualTo(expected));
            Assert.That(node.Call("MGET count restored"), Is.EqualTo("[1, v]"));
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
    public void ALimitBelowTheGroupsVersion_IsReportedToo()
    {
        Form(Previous);
        Assert.That(Cluster[2].Call($"CONFIG SET {Option} {Previous - 1}"), Is.EqualTo("OK"));
        Assert.That(Cluster[3].Call($"CONFIG SET {Option} 0"), Is.EqualTo("OK"));
        AssertVersion(Previous);

        Assert.That(Cluster[2].Call("INFO raft"), Does.Contain("raft_upgrade_warning"));
        Assert.That(Cluster[3].Call("INFO raft"), Does.Not.Contain("raft_upgrade_warning"));
    }

    [Test]
    public void ANodeWithoutTheLimit_RaisesTheVersion_OnlyOnceItLeads()
    {
        Form(Previous);
        Cluster[2].Call($"CONFIG SET {Option} 0");
        AssertVersion(Previous);

        Assert.That(Cluster[1].Call("RAFT.TRANSFER_LEADER 2"), Is.EqualTo("OK"));

        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    public void AnUpgradeThatAFullDiskRefuses_IsProposedAgain()
    {
        Form(Previous);
        foreach (SimulatedNode node in Cluster.Nodes)
            node.FillDisk(190_000); // too little even for entries that add no data

        Cluster.RunFor(1500);
        Assert.That(Cluster.Leader.Call($"CONFIG SET {Option} 0"), Is.EqualTo("OK"));
        AssertVersion(Previous);
        long before = SettledIndex();

        foreach (SimulatedNode node in Cluster.Nodes)
            node.FreeDisk();

        Cluster.RunUntil(() => Cluster.Leader.AppliedIndex > before);
        AssertVersion(GroupVersion.Newest);
    }

    [Test]
    [LongInGate]
    public void TwoCallersThatFindAnUpgradeDue_ProposeItOnce()
    {
        Form(Previous);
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

    [TestCase(1, Previous - 1)]
    [TestCase(Previous, Previous)]
    [TestCase(GroupVersion.Newest + 1, GroupVersion.Newest)]
    public void AChangedLimit_NeverLowersTheVersion_OrExceedsTheRelease(int limit, int expected)
    {
        Form(Previous - 1);

        Assert.That(Cluster[1].Call($"CONFIG SET {Option} {limit}"), Is.EqualTo("OK"));

        AssertVersion(expected);
    }

    [Test]
    public void ANewCluster_ForwardsWrites_WhateverItsLimit()
    {
        Form(GroupVersion.OldestPeer, $"--{Option} 1");

        Assert.That(Cluster[2].Call("INCR count"), Is.EqualTo("1"));
    }

    [Test]
    public void ConfigRewrite_StoresALimit_AndLeavesNoLineOfALiftedOne()
    {
        OptionTable table = CommandLine.Parse(ModuleList.All, [$"--{Option}", "8"], TextReader.Null).Table;
        string file = ConfigRewrite.Rewrite("port 6379\n", table);
        Assert.That(file, Does.Contain($"{Option} 8"));

        table.Set([(Option, "0")]);

        Assert.That(ConfigRewrite.Rewrite(file, table), Does.Contain("port 6379").And.Not.Contain(Option));
    }

    private void Form(int version, string options = "")
    {
        Cluster = new SimulatedCluster(new ClusterSettings()) { VersionLimit = version, Options = options };
        Cluster.Form();
    }

    private void AssertVersion(int expected)
    {
        Cluster.Converge();
        Cluster.RunFor(Cluster.Settings.ElectionTimeout * 2);
        Assert.That(Cluster.Nodes.Select(node => node.Server.Host.GroupVersion), Is.All.EqualTo(expected));
    }
}
