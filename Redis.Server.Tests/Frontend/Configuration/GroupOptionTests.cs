using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Backups;
using Redis.Server.Replica;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>Options that decide an application's results have one value in a group.</summary>
internal sealed class GroupOptionTests
{
    private const string WithDebug = "--enable-debug-command yes";
    private const string LongScript = "EVAL \"redis.call('SET', 'k', 1) for i = 1, 1500000 do end return 1\" 0";

    [Test]
    public void KeyspaceEventsSetAtOneNode_ReachASubscriberAtAnother([Values] bool isInTransaction)
    {
        const string set = "CONFIG SET notify-keyspace-events E$";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient subscriber = cluster[3].Connect();
        subscriber.Call("SUBSCRIBE __keyevent@0__:set");

        cluster[2].Connect().Pipeline(isInTransaction ? ["MULTI", set, "EXEC", "SET k v"] : [set, "SET k v"]);

        Assert.That(subscriber.Read(), Is.EqualTo("[message, __keyevent@0__:set, k]"));
    }

    [Test]
    public void AThresholdSetAtAFollower_AppliesToTheNextWrite_WhileTheLeaderLags()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].StallApply();

        Assert.That(
            cluster[2].Connect().Pipeline("CONFIG SET hash-max-ziplist-entries 0", "HSET h f v", "OBJECT ENCODING h"),
            Is.EqualTo(["OK", "1", "hashtable"]));
    }

    [Test]
    public void AValue_IsReadAtOnceAtALaggingNode_AndOtherOptionsStayLocal()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(100));

        Assert.That(cluster[2].Call("CONFIG SET maxmemory 1 slowlog-max-len 5"), Is.EqualTo("OK"));
        Assert.That(cluster[3].Call("CONFIG GET maxmemory slowlog-max-len"),
            Is.EqualTo("[maxmemory, 1, slowlog-max-len, 128]"));
    }

    [Test]
    public void RaftConfig_SharesAValue_AndReadsItAtOnceAtALaggingNode()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(100));

        Assert.That(cluster[2].Call("RAFT.CONFIG SET client-scope group"), Is.EqualTo("OK"));
        Assert.That(cluster[3].Call("RAFT.CONFIG GET client-scope"), Is.EqualTo("[client-scope, group]"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AValue_SurvivesRestarts_AndReachesANewMember([Values] bool isCompacted)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Call("CONFIG SET timeout 70");
        cluster.RunFor(500);
        foreach (SimulatedNode node in cluster.Nodes.Where(_ => isCompacted))
            node.Compact();

        RestartAll(cluster, "");
        SimulatedNode added = cluster.AddNode();
        added.Options = "--timeout 80";
        added.Start();
        cluster.RunUntil(() => added.Voters == 4);

        AssertTimeout(cluster, 70);
    }

    [TestCase("--timeout 90", 90)]
    [TestCase("", 0)]
    public void AChangedConfiguration_ReplacesTheValue(string options, int expected)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        RestartAll(cluster, "--timeout 60");
        cluster[2].Call("CONFIG SET timeout 70");
        AssertTimeout(cluster, 70);

        RestartAll(cluster, options);

        AssertTimeout(cluster, expected);
    }

    [Test]
    public void AFileRewrittenAtOneNode_KeepsTheValue()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Call("CONFIG SET timeout 70");
        cluster[2].Options = "--timeout 70";
        cluster[2].Restart();

        AssertTimeout(cluster, 70);
    }

    [Test]
    public void AFileRewrittenWithTheDefault_KeepsTheValue()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        RestartAll(cluster, "--timeout 60");
        SimulatedNode follower = cluster.Nodes.First(node => !node.IsLeader);
        follower.Call("CONFIG SET timeout 0");
        follower.Options = "--timeout 0";
        follower.Restart();

        AssertTimeout(cluster, 0);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AStaleMemberThatLeads_ChangesNoOption_AndIsReported([Values(0, 60)] int timeout, [Values] bool atOnce)
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = $"--timeout {timeout}" });
        cluster[1].Call("SETRANGE data 200000 x");
        SimulatedNode added = cluster.AddNode();
        added.Options = "--timeout 80 --databases 2 --maxmemory 100000 --maxmemory-policy allkeys-lru";
        added.Start();
        cluster.RunUntil(() => added.Voters == 4);
        cluster.RunFor(atOnce ? 0 : 1000);
        for (int run = 0; run < 2; run++)
        {
            cluster.Leader.Call("RAFT.TRANSFER_LEADER 4");
            AssertTimeout(cluster, timeout);
            Assert.That(added.IsLeader);
            Assert.That(added.Connect().Pipeline("EXISTS data", "COPY data copy DB 9 REPLACE"), Has.All.EqualTo("1"));
            Assert.That(added.Connect().Call("SELECT 8"), Is.EqualTo("OK"));
            Assert.That(added.Call("INFO raft"), Does.Contain($"timeout '80' (the group has '{timeout}')"));
            Assert.That(cluster[1].Call("INFO raft"), Does.Not.Contain("options_warning"));
            added.Compact();
            added.Restart();
            cluster.RunFor(4000);
        }
    }

    [Test]
    public void TheNumberOfDatabases_FollowsAnEdit()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--databases 20" });
        RestartAll(cluster, "--databases 4");

        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Options.Databases), Has.All.EqualTo(4));
    }

    [Test]
    public void TheFirstEditOfTheDatabases_Counts([Values] bool isCompacted)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Converge();
        if (isCompacted)
            cluster[2].Compact();

        cluster[2].Options = "--databases 4";
        cluster[2].Restart();

        AssertDatabases(cluster, 4);
        Assert.That(cluster[1].Call("INFO raft"),
            Does.Contain("databases '16' (the group has '4'). Give all nodes the same values in their files"));
    }

    /// <summary>The nodes have announced databases before this upgrade, so none may withdraw that line.</summary>
    [Test]
    public void ALaterUpgrade_KeepsTheNumberOfDatabases()
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Options = "--databases 32" });
        cluster.VersionLimit = GroupVersion.Newest - 1;
        cluster.Form();
        cluster.RunFor(1000);
        RestartAll(cluster, "--databases 32");

        cluster.VersionLimit = GroupVersion.Newest;
        cluster.RunUntil(() => cluster.Nodes.All(node => node.Server.Context.Version == GroupVersion.Newest));
        Assert.That(cluster.Leader.Call("CONFIG SET timeout 60"), Is.EqualTo("OK"));

        AssertDatabases(cluster, 32);
    }

    [Test]
    public void AThreshold_ReachesANewMemberThroughASnapshot()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Connect().Pipeline(
            "CONFIG SET hash-max-listpack-entries 2 hll-sparse-max-bytes 0 set-max-intset-entries 1",
            "HSET h 1 a 2 b 3 c", "PFADD hll a", "SADD s 1 2", "SPOP s");
        cluster[1].Compact();
        cluster.AddNode().Start();
        cluster.RunUntil(() => cluster[4].Voters == 4);
        cluster[1].Call("HSET later 1 a 2 b 3 c");

        AssertAlike(cluster);
        Assert.That(cluster.Nodes.SelectMany(
            node => node.Connect().Pipeline("OBJECT ENCODING h", "OBJECT ENCODING later")),
            Has.All.EqualTo("hashtable"));
    }

    [Test]
    public void WhatDebugSetsOnTheLeader_HoldsOnAllNodes_AndInSnapshots()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = WithDebug });
        Assert.That(cluster[1].Call("DEBUG QUICKLIST-PACKED-THRESHOLD 5b"), Is.EqualTo("OK"));
        foreach ((string write, int blocks) in new[] { ("RPUSH l a element b", 3), ("LINSERT l BEFORE b another", 4) })
        {
            cluster[1].Call(write);
            AssertAlike(cluster);
            foreach (SimulatedNode node in cluster.Nodes)
            {
                Assert.That(node.Call("DEBUG OBJECT l"), Does.Contain($" ql_nodes:{blocks} "));
                Assert.That(node.Call("DUMP l"), Is.EqualTo(cluster[1].Call("DUMP l")));
                Assert.That(node.Call("DEBUG RELOAD"), Is.EqualTo("OK"));
            }
        }
    }

    [Test]
    public void Populate_FillsAllNodes([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = WithDebug });

        Assert.That(cluster[node].Call("DEBUG POPULATE 2500 all"), Is.EqualTo("OK"));
        Assert.That(cluster[3].Call("GET all:2499"), Is.EqualTo("value:2499"));
        AssertAlike(cluster);
    }

    [Test]
    public void RoleAndReplication_ReportTheLeader()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Converge();

        Assert.That(cluster[1].Call("ROLE"),
            Does.Match(@"^\[master, \d+, \[(\[10.0.0.[23], 6379, \d+\](, )?){2}\]\]$"));
        Assert.That(cluster[1].Call("INFO replication"), Does.Contain("role:master\r\n")
            .And.Match(@"slave1:ip=10.0.0.[23],port=6379,state=online,offset=\d+,lag=\d+\r\n"));
        Assert.That(cluster[2].Call("ROLE"), Does.Match(@"^\[slave, 10.0.0.1, 6379, connected, \d+\]$"));
        Assert.That(cluster[2].Call("INFO"), Does.Contain("role:slave\r\n")
            .And.Contain("master_host:10.0.0.1\r\nmaster_port:6379\r\n").And.Contain("master_link_status:up\r\n"));
    }

    [Test]
    public void TheFirstEdit_CountsAlsoAtAFollower()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Options = "--timeout 90";
        cluster[2].Restart();

        AssertTimeout(cluster, 90);
    }

    [Test]
    public void AValueSetBeforeAJoin_NeverReachesTheGroup()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Call("CONFIG SET timeout 70");
        SimulatedNode added = cluster.AddNode();
        added.Arguments = ["--raft.bootstrap", ""];
        added.Start();
        cluster.RunUntil(() => added.IsUninitialized);
        Assert.That(added.Connect().Pipeline("CONFIG SET timeout 5", $"RAFT.CLUSTER JOIN {cluster[1].Address}"),
            Has.All.EqualTo("OK"));
        cluster.RunFor(3000);
        Assert.That(added.Call("CONFIG GET timeout"), Is.EqualTo("[timeout, 70]"));

        added.Restart();
        AssertTimeout(cluster, 70);
    }

    [Test]
    public void ARestore_BringsBackTheChanges_ExceptThoseThatTheTargetHasMadeItself([Values(1, 3)] int nodes)
    {
        byte[] file;
        using (SimulatedCluster lost = SimulatedCluster.Start())
        {
            lost[2].Call("CONFIG SET timeout 70 hash-max-listpack-entries 7");
            lost[2].Compact();
            lost.RunFor(1000);
            file = lost[2].ReadSnapshot();
        }

        BackedUpGroup group = new(new string('b', 32), [RestoreRun.AllSlots], file.Length);
        SimulatedStore store = new();
        using MemoryStream input = new(file);
        store.Put("backup", tar => BackupArchive.Write(tar, new(SimulatedTime.Start, [group]), [input]), _ => { });
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        cluster[1].Call("CONFIG SET hash-max-listpack-entries 9");
        using SimulatedTools tools = new(cluster);
        RestoreRequest request = new([[SimulatedTools.AddressOf(cluster[1])]], NodeAccess.Plain, Replaces: true);
        tools.Start(() =>
        {
            using RestoreRun run = new(request, new(request, cluster.Trace), SimulatedTools.Context, default);
            run.Run(store, "backup");
        });
        Assert.That(tools.Wait(), tools.Failure);
        cluster.RunFor(1000);
        cluster[1].Restart();
        cluster.RunFor(6000);

        Assert.That(
            Enumerable.Range(1, nodes).Select(id => cluster[id].Call("CONFIG GET timeout hash-max-listpack-e*")),
            Has.All.EqualTo("[timeout, 70, hash-max-listpack-entries, 9]"));
    }

    [Test]
    public void ClientsThatSetAnOptionAtTheSameTime_AllGetOk([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient[] clients = [.. Enumerable.Range(0, 4).Select(_ => cluster[node].Connect())];
        string[] lines = [.. Enumerable.Range(0, 10).Select(i => $"CONFIG SET notify-keyspace-events E{"xg"[i % 2]}")];

        foreach (SimulatedClient client in clients)
        {
            client.Send(lines);
            cluster.RunFor(1);
        }

        Assert.That(clients.SelectMany(client => lines.Select(_ => client.Read())).ToArray(), Has.All.EqualTo("OK"));
    }

    [Test]
    public void AValueSetDuringAChangeOfLeader_WaitsForTheElection([Values(0, 900, 1050)] int delay)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Partition(1);
        cluster.RunFor(delay);

        Assert.That(
            cluster[2].Connect().Pipeline("CONFIG SET hash-max-ziplist-entries 0", "HSET h f v", "OBJECT ENCODING h"),
            Is.EqualTo(["OK", "1", "hashtable"]));
        Assert.That(cluster[3].Call("CONFIG GET hash-max-listpack-e*"), Is.EqualTo("[hash-max-listpack-entries, 0]"));
    }

    [Test]
    public void AValueSetAtANodeWithoutALeader_IsConfirmedOnceThereIsOne([Values] bool missesASnapshot)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[3].Connect();
        cluster.Network.Partition(3);
        cluster.RunUntil(() => !cluster[3].KnowsLeader);
        Assert.That(cluster[2].Call("CONFIG SET timeout 10"), Is.EqualTo("OK"));
        if (missesASnapshot)
            cluster.Leader.Compact();

        client.Send("CONFIG SET timeout 70");
        cluster.RunFor(500);
        Assert.That(client.Available, Is.Zero);
        cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("OK"));
        Assert.That(cluster[2].Call("CONFIG GET timeout"), Is.EqualTo("[timeout, 70]"));
        AssertTimeout(cluster, 70);
    }

    [Test]
    public void AValueSetInAnOutage_GetsItsErrorAtOnce()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[3].Connect();
        cluster.Network.Partition(3);
        Assert.That(client.Call("GET k"), Does.StartWith("-"));
        cluster.RunFor(2000);

        client.Send("CONFIG SET timeout 70");
        cluster.RunFor(10);

        Assert.That(client.Available, Is.EqualTo(1));
        Assert.That(client.Read(), Does.Contain("no majority has confirmed it"));
    }

    [Test]
    public void AValueThatAwaitsItsCommit_GetsItsError_WhenTheNodeStops(
        [Values(1, 2)] int id, [Values] bool isFirstOption, [Values] bool isClean)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        if (!isFirstOption)
            Assert.That(cluster[id].Call("CONFIG SET timeout 60"), Is.EqualTo("OK"));

        SimulatedNode node = cluster[id];
        SimulatedClient client = node.Connect();
        cluster.Network.Partition(id);
        client.Send("CONFIG SET timeout 70");
        cluster.RunFor(10);
        Assert.That(client.Available, Is.Zero);

        // A node that fails stops only Raft, without the steps of a clean stop.
        if (isClean)
            node.Stop();
        else
            node.Post(node.Server.Host.Consensus.Stop);

        cluster.RunUntil(() => !isClean || !node.IsUp);
        cluster.RunFor(10);

        Assert.That(client.Available, Is.EqualTo(1));
        Assert.That(client.Read(), Does.Contain("no majority has confirmed it"));
    }

    [Test]
    public void AValueSetWithoutAMajority_AppliesAtOnce_AndSpreadsLater()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Partition(1);

        Assert.That(cluster[1].Call("CONFIG SET timeout 70"), Does.Contain("no majority has confirmed it"));
        Assert.That(cluster[1].Call("CONFIG GET timeout"), Is.EqualTo("[timeout, 70]"));
        cluster.Network.Heal();
        AssertTimeout(cluster, 70);
    }

    [TestCase(3, "log", 80)]
    [TestCase(1, "log", 80)]
    [TestCase(3, "log", 60)]
    [TestCase(3, "snapshot", 80)]
    [TestCase(3, "another change", 80)]
    public void AValueSetWithoutAMajority_YieldsToALaterOne(int cutOff, string way, int later)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Call("CONFIG SET timeout 60");
        cluster.Converge();
        cluster.Network.Partition(cutOff);
        Assert.That(cluster[cutOff].Call("CONFIG SET timeout 70 lfu-decay-time 7"), Does.Contain("no majority"));
        cluster.RunFor(4000);
        Assert.That(cluster[2].Call($"CONFIG SET timeout {later}"), Is.EqualTo("OK"));
        if (way == "snapshot")
            cluster.Leader.Compact();

        cluster[cutOff].WithholdEntries(way == "another change");
        cluster.Network.Heal();
        if (way == "another change")
        {
            cluster.RunUntil(() => cluster[cutOff].KnowsLeader);
            cluster[cutOff].Connect().Send("CONFIG SET lfu-log-factor 7");
            cluster.RunFor(500);
            cluster[cutOff].WithholdEntries(false);
        }

        AssertTimeout(cluster, later);
        Assert.That(cluster[2].Call("CONFIG GET lfu-decay-time"), Is.EqualTo("[lfu-decay-time, 7]"));
    }

    [Test]
    public void AValueSetWithoutAMajority_ReplacesAnEarlierOneThatTheNodeHasMissed()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Partition(3);
        cluster[2].Call("CONFIG SET timeout 60");
        cluster.RunFor(4000);
        cluster[3].Call("CONFIG SET timeout 70");
        cluster.Network.Heal();

        AssertTimeout(cluster, 70);
    }

    [Test]
    public void ANodeWithoutAFile_IsAdvisedToChangeItsArguments()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("CONFIG SET timeout 70");
        Assert.That(cluster[1].Call("INFO raft"), Does.Contain("arguments").And.Not.Contain("REWRITE"));

        RestartAll(cluster, "--timeout 70");

        Assert.That(cluster[1].Call("INFO raft"), Does.Not.Contain("options_warning"));
    }

    [Test]
    public void ASingleNode_ForgetsAValueAtARestart_AndSharesItWithANewMember()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].Call("CONFIG SET timeout 70");
        RestartAll(cluster, "");
        AssertTimeout(cluster, 0);

        cluster[1].Call("CONFIG SET timeout 70");
        cluster.AddNode().Start();
        cluster.RunUntil(() => cluster[2].Voters == 2);
        AssertTimeout(cluster, 70);
    }

    [TestCase(1, "instructions")]
    [TestCase(2, "^1$")]
    public void TheLeadersScriptLimit_CountsAtAFollower(int limited, string reply)
    {
        using SimulatedCluster cluster = new(new ClusterSettings());
        cluster[limited].Options = "--script-max-instructions 1000000";
        cluster.Form();

        Assert.That(cluster[2].Call(LongScript), Does.Match(reply));
    }

    [Test]
    public void AFollowerWithFewerDatabases_SelectsThoseOfTheLeader()
    {
        using SimulatedCluster cluster = new(new ClusterSettings());
        cluster[2].Options = "--databases 1";
        cluster.Form();

        Assert.That(cluster[2].Connect().Pipeline("SELECT 5", "SET k v"), Has.All.EqualTo("OK"));
        Assert.That(cluster[1].Connect().Pipeline("GET k", "SELECT 5", "GET k"), Is.EqualTo(["nil", "OK", "v"]));
    }

    [TestCase(new byte[] { 2 })]
    [TestCase(new byte[] { 1, 9, 0, 0, 0 })]
    public void ADamagedSnapshotField_IsRefused(byte[] field)
    {
        RdbExtras extras = new();
        extras.Add("raft-group-options", field);

        CommandContext context = new() { Table = new CommandTable(Array.Empty<Command>()) };
        Assert.Throws<FormatException>(() => new GroupOptionState(context).Restore(extras));
    }

    private static void AssertAlike(SimulatedCluster cluster)
    {
        cluster.Converge();
        Assert.That(cluster.Nodes.Select(node => node.Digest), Has.All.EqualTo(cluster[1].Digest));
    }

    private static void RestartAll(SimulatedCluster cluster, string options)
    {
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.Options = options;
            node.Restart();
            cluster.RunFor(3000);
        }
    }

    private static void AssertDatabases(SimulatedCluster cluster, int expected)
    {
        cluster.RunFor(4000);
        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Options.Databases), Has.All.EqualTo(expected));
    }

    private static void AssertTimeout(SimulatedCluster cluster, int expected)
    {
        cluster.RunFor(6000);
        long last = cluster.Leader.LastIndex;
        cluster.RunFor(300);
        Assert.That(cluster.Nodes.Select(node => node.Call("CONFIG GET timeout")),
            Has.All.EqualTo($"[timeout, {expected}]"));
        Assert.That(cluster.Leader.LastIndex, Is.AtMost(last + 1), "no further announcements; a digest takes one entry");
    }
}
