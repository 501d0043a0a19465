using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Peers;

/// <summary>Consensus never waits for the apply loop, or for anything else that holds clients back.</summary>
internal sealed class BusyNodeLinkTests
{
    private const string Password = "--requirepass secret";
    private const string ClusterUser = $"{Password} --raft.cluster-user nodes --raft.cluster-password other";

    [Test]
    public void ABusyNode_AcceptsLinks(
        [Values("", Password, ClusterUser)] string options, [Values] bool isPaused)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        if (isPaused)
            Assert.That(LogIn(cluster[2]).Call("CLIENT PAUSE 600000 ALL"), Is.EqualTo("OK"));
        else
            cluster[2].StallApply();

        cluster.RunFor(10);
        AssertReconnects(cluster, 2);
        Assert.That(cluster[2].Call("RAFT.HEALTH"), Does.StartWith("follower"));
    }

    [Test]
    public void ANodeThatLoadsASnapshot_AcceptsLinks()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = Password });
        cluster.Network.Hold(1, 2);
        LogIn(cluster[1]).Call("SET k v");
        cluster[1].Compact();
        cluster[2].StallSnapshotLoading();
        cluster.Network.Reset(1, 2);
        cluster.RunUntil(() => cluster[2].IsInstallingSnapshot);

        AssertReconnects(cluster, 2);
    }

    [Test]
    public void ABusyNode_AcceptsTheSecondPasswordOfTheClusterUser_OnlyForALink()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = Password });
        Assert.That(LogIn(cluster[1]).Call("ACL SETUSER default >next"), Is.EqualTo("OK"));
        cluster[1].Configure("raft.cluster-password", "next");
        cluster.Converge();
        cluster[2].StallApply();
        cluster.RunFor(10);
        SimulatedClient client = cluster[2].Connect();
        client.Send("AUTH default next", "PING");

        AssertReconnects(cluster, 2);
        Assert.That(client.Available, Is.Zero, "a client's login waits for the current users");
    }

    [Test]
    public void ALaggingNode_ClosesALinkWithARevokedPassword_OnceItHasCaughtUp([Values] bool isRevoked)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = Password });
        SimulatedClient admin = LogIn(cluster[1]);
        admin.Call("ACL SETUSER default >old");
        cluster[3].Configure("raft.cluster-password", "old");
        cluster.Converge();
        cluster[2].StallApply();
        cluster.RunFor(10);
        if (isRevoked)
            Assert.That(admin.Call("ACL SETUSER default <old"), Is.EqualTo("OK"));

        AssertReconnects(cluster, 2, from: 3);
        PeerLink link = cluster[3].Server.Host.Mesh.Links.Single(one => one.NodeId == 2);
        long before = link.ConnectionsMade;
        cluster[2].StallApply(false);
        cluster.RunFor(2000);

        // After its link is closed, node 3 logs in again with requirepass.
        Assert.That(link.ConnectionsMade - before, Is.EqualTo(isRevoked ? 1 : 0));
    }

    [Test]
    public void ALoginWithoutALeader_IsCheckedAgain_OnlyIfItsLinkIsStillOpen()
    {
        Assert.That(CountReadRounds(isOpen: true), Is.EqualTo(CountReadRounds(isOpen: false) + 1));

        static long CountReadRounds(bool isOpen)
        {
            using SimulatedCluster cluster = StartWithOldPassword();
            cluster.Network.Partition(2);
            cluster.RunUntil(() => !cluster[2].KnowsLeader);
            SimulatedClient link = LinkWithOldPassword(cluster[2]);
            if (!isOpen)
                link.Dispose();

            cluster.RunFor(100);
            cluster.Network.Heal();
            cluster.RunFor(4000);
            return cluster[2].Server.Host.Consensus.Replica.Counters.ReadRounds;
        }
    }

    /// <summary>A diverged node passes a read barrier, although its users may be wrong until it has reloaded.</summary>
    [Test]
    public void ALoginAtADivergedNode_IsCheckedAgainstTheUsersAfterTheReload()
    {
        using SimulatedCluster cluster = StartWithOldPassword();
        cluster[2].Server.Host.Status.IsDiverged = true;
        SimulatedClient link = LinkWithOldPassword(cluster[2]);
        cluster.RunFor(1500);
        Assert.That(LogIn(cluster[1]).Call("ACL SETUSER default <old"), Is.EqualTo("OK"));
        cluster.Converge();
        Assert.That(link.IsClosed, Is.False);

        cluster[2].Server.Host.Status.IsDiverged = false;
        cluster.RunFor(1500);
        Assert.That(link.IsClosed);
    }

    [Test]
    public void ALeader_KeepsLeadershipWhileNoNodeApplies()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        long term = cluster[1].Term;
        foreach (SimulatedNode each in cluster.Nodes)
            each.StallApply();

        cluster.RunFor(5 * cluster.Settings.ElectionTimeout);

        Assert.That(cluster[1].IsLeader);
        Assert.That(cluster.Nodes.Select(each => each.Term), Is.All.EqualTo(term));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ALargeWrite_IsReplicatedWhileNoNodeApplies([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = Password });
        SimulatedClient client = LogIn(cluster[node]);
        long before = cluster[1].LastIndex;
        foreach (SimulatedNode each in cluster.Nodes)
            each.StallApply();

        cluster.RunFor(10);
        client.Send(new Request("SET", "large", new string('x', 5_000_000)));
        cluster.RunUntil(() => cluster.Nodes.All(each => each.LastIndex > before), TimeSpan.FromSeconds(1));
        foreach (SimulatedNode each in cluster.Nodes)
            each.StallApply(false);

        Assert.That(client.Read(), Is.EqualTo("OK"));
    }

    [Test]
    [Category("Long")]
    public void NodesThatAnswerBusy_Reconnect_SoThatTheScriptEnds()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = $"{Password} --busy-reply-threshold 20" });
        SimulatedClient client = LogIn(cluster[1]), other = LogIn(cluster[2]);
        cluster[3].Crash();
        cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(200));
        client.Send("EVAL \"redis.call('INCR', 'n') for i = 1, 30000000 do end return 1\" 0");
        cluster.RunFor(350);
        Assert.That(other.Call("PING"), Does.StartWith("-BUSY"));
        cluster.Network.Reset(1, 2);
        cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ANodeThatDoesNotApply_IsNotReady([Values(1, 2)] int id, [Values] bool isInCommand)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        Action<bool> stall = isInCommand ? cluster[id].StallApply : cluster[id].WithholdEntries;
        stall(true);
        if (!isInCommand)
            cluster[3].Connect().Send("SET k v");

        cluster.RunFor(4000);
        Assert.That(cluster[id].Call("RAFT.HEALTH"), Does.EndWith(" ready"));

        // A follower that falls behind is first found slow, which ends its time of grace.
        bool lags = id == 2 && !isInCommand;
        cluster.RunFor(900);
        Assert.That(cluster[id].Call("RAFT.HEALTH"), Does.EndWith(lags ? " starting slow" : " ready"));
        cluster.RunFor(1100);
        Assert.That(cluster[id].Call("RAFT.HEALTH"), Does.EndWith(lags ? " starting stalled" : " unready stalled"));
        Assert.That(cluster[3].Call("RAFT.HEALTH"), Is.EqualTo("follower ready"));
        stall(false);
        cluster.RunFor(1000);
        Assert.That(cluster[id].Call("RAFT.HEALTH"), Does.EndWith(" ready"));
    }

    [Test]
    [Category("Long")]
    public void Backpressure_HoldsOnlyClientsThatWrite()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Network.Cut(2, 1);
        byte[] write = TestClient.Encode(new Request("SET", "k", new string('x', 8 << 20)));
        for (int sent = 0; cluster[2].Server.Host.Consensus.Backpressure.HoldCount == 0; sent++)
        {
            Assert.That(sent, Is.LessThan(40));
            cluster[2].Connect().SendBytes(write);
            cluster.RunFor(60);
        }

        var replica = cluster[2].Server.Host.Consensus.Replica;
        long backlog = replica.Read(_ => replica.ForwardedBytes, 0);
        cluster[2].Connect().SendBytes(write);
        SimulatedClient probe = cluster[2].Connect();
        probe.Send("RAFT.HEALTH");
        Assert.That(probe.Read(TimeSpan.FromMilliseconds(10)), Does.StartWith("follower"));
        AssertReconnects(cluster, 2, from: 3);
        Assert.That(replica.Read(_ => replica.ForwardedBytes, 0), Is.EqualTo(backlog));
    }

    [Test]
    public void AFollower_DoesNotForwardAWriteThatExceedsAnEntry()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[2].Post(() => cluster[2].Server.Host.Consensus.Step(
            server => server.Options = server.Options with { MaxEntryBytes = 20_000 }));

        Assert.That(cluster[2].Connect().Pipeline("INCR n", $"SET k {new string('x', 20_000)}", "INCR n"),
            Is.EqualTo(new[] { "1", "-ERR Command is too large for a log entry", "2" }));
    }

    private static SimulatedClient LogIn(SimulatedNode node)
    {
        SimulatedClient client = node.Connect();
        Assert.That(client.Call("AUTH default secret"), Is.EqualTo("OK"));
        return client;
    }

    private static SimulatedCluster StartWithOldPassword()
    {
        SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = Password });
        Assert.That(LogIn(cluster[1]).Call("ACL SETUSER default >old"), Is.EqualTo("OK"));
        cluster.Converge();
        return cluster;
    }

    private static SimulatedClient LinkWithOldPassword(SimulatedNode node)
    {
        SimulatedClient link = node.Connect();
        string id = node.Server.Host.Self.ClusterId;
        Assert.That(
            link.Pipeline("AUTH default old", $"RAFT.PEER {GroupVersion.Newest} {id} 9 {node.MemberId} 10.0.0.9:6379"),
            Is.All.StartsWith("OK"));
        return link;
    }

    private static void AssertReconnects(SimulatedCluster cluster, int to, int from = 1)
    {
        PeerLink link = cluster[from].Server.Host.Mesh.Links.Single(link => link.NodeId == to);
        long before = link.ConnectionsMade;
        cluster.Network.Reset(from, to);
        cluster.RunFor(500);
        Assert.That(link.ConnectionsMade, Is.EqualTo(before + 1));
    }
}
