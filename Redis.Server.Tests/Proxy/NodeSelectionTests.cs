using NUnit.Framework;
using Redis.Server.Proxy;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>When the proxy moves, how long that takes, and what it does while no node serves.</summary>
internal sealed class NodeSelectionTests : ProxySimulation
{
    [TestCase("crash", 1)]
    [TestCase("freeze", 3)]
    [TestCase("partition", 3)]
    [TestCase("cut", 3)]
    public void TheFailureOfANode_IsAShortPause(string fault, int seconds)
    {
        foreach ((int first, bool isBalanced) in new[] { (1, false), (2, false), (1, true), (2, true) })
        {
            Restart("");
            Proxy = isBalanced
                ? new SimulatedProxy(Cluster, null, SimulatedProxy.Balancer)
                : new SimulatedProxy(Cluster, null, first, 3, 3 - first);
            SimulatedClient[] clients = [.. Enumerable.Range(0, 6).Select(_ => Connect())];
            Fail(fault, Cluster[first]);
            TimeSpan pause = TimeOf(() =>
            {
                Array.ForEach(clients, client => client.Send("INCR n"));
                Assert.That(clients.Select(client => client.Read()), Is.EquivalentTo("1 2 3 4 5 6".Split(' ')));
            });
            Assert.That(pause.TotalSeconds, Is.LessThan(seconds), $"node {first}, balanced: {isBalanced}");
            Assert.That(Proxy.Log, Has.Some.StartWith("Moving"));
        }
    }

    /// <summary>A client that has sent nothing gets the notice of a stop on its link, and must not see it.</summary>
    [Test]
    public void AMove_IsCountedOnce_WithItsReason(
        [Values("Stopping", "Lost", "Silent")] string reason, [Values(1, 2)] int first, [Values] bool isBusy)
    {
        Proxy = new SimulatedProxy(Cluster, null, first, 3);
        SimulatedClient client = Proxy.Connect();
        Cluster.RunFor(100);
        if (reason == "Stopping")
            Node.Stop();
        else
            Fail(reason == "Lost" ? "crash" : "freeze", Node);

        Cluster.RunFor(isBusy ? 1 : 5000);

        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        IEnumerable<string> moves = Enum.GetValues<MoveReason>()
            .SelectMany(one => Enumerable.Repeat($"{one}", (int)Proxy.Core.Statistics.MovesFor(one)));
        Assert.That(moves, Is.EqualTo(new[] { reason }));
    }

    [Test]
    public void BehindABalancerThatPrefersFewConnections_AFailureIsAShortPause(
        [Values(1, 2)] int node, [Values("freeze", "partition")] string fault)
    {
        Proxy = new SimulatedProxy(Cluster, null, SimulatedProxy.Balancer) { BalancesByConnections = true };
        SimulatedClient[] clients = [.. Enumerable.Range(0, 30).Select(_ => Connect())];
        Fail(fault, Cluster[node]);
        Array.ForEach(clients, client => client.Send("INCR n"));
        Cluster.RunUntil(() => clients.All(client => client.Available > 0), TimeSpan.FromSeconds(3));
        Cluster.RunFor(12_000);
        Assert.That(TimeOf(() => Connect("INCR n")).TotalSeconds, Is.LessThan(1));
        Assert.That(clients[0].Read(), Does.Not.StartWith("-"));
        Assert.That(clients[0].Call("GET n"), Is.EqualTo("31"));
    }

    [Test]
    public void BehindABalancer_TheProxyFindsTheOnlyNodeThatServes()
    {
        Restart("--raft.follower-proxy no");
        Cluster.Leader.Call("RAFT.TRANSFER_LEADER 3");
        Proxy = new SimulatedProxy(Cluster, null, SimulatedProxy.Balancer) { BalancesByConnections = true };
        Cluster.RunFor(25_000);
        Assert.That(Connect().Call("INCR n"), Is.EqualTo("1"));
        Assert.That(Proxy.Log, Has.Some.Contain("raft.follower-proxy no"));
    }

    [Test]
    public void TheLogOfAnOutage_HasTheReasonOfEachAddress_AlsoASecondTime()
    {
        Proxy = new SimulatedProxy(Cluster, null, Cluster[1].Host, Cluster[2].Host, Cluster[3].Host, "lost.example");
        for (int outage = 1; outage <= 2; outage++)
        {
            Proxy.Log.Clear();
            Cluster[2].Pause();
            Cluster[3].Pause();
            Cluster.RunUntil(() => Proxy.Core.IsDown, TimeSpan.FromSeconds(40));

            Assert.That(Proxy.Log, Has.One.Match($"refusing clients. {Cluster[1].Address}: it is not ready .*; "
                + $"{Cluster[2].Address}: it does not answer; {Cluster[3].Address}: it does not answer; lost.example"));
            Cluster[2].Pause(false);
            Cluster[3].Pause(false);
            Cluster.RunFor(10_000);
        }
    }

    [Test]
    public void ManyClients_ConnectAFewAtATime_AndMoveWithinASecond()
    {
        SimulatedClient[] clients = [.. Enumerable.Range(0, 300).Select(_ => Connect())];
        Node.Crash();
        Array.ForEach(clients, client => client.Send("INCR n"));
        Cluster.RunUntil(() => clients.All(client => client.Available > 0), TimeSpan.FromSeconds(1));

        Proxy.Cut(Node);
        int before = Proxy.Dials;
        Array.ForEach(clients, _ => Proxy.Connect());
        Cluster.RunFor(200);
        Assert.That(Proxy.Dials - before, Is.InRange(1, 70));
    }

    [Test]
    public void AClientThatWritesAndLeaves_IsServed_AlsoIfItsNodeIsSlowToAnswer()
    {
        Node.Pause();
        SimulatedClient client = Proxy.Connect();
        client.Send("INCR n");
        client.Socket!.ShutdownSend();
        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ABlockedClient_LeavesAFrozenNode()
    {
        SimulatedClient worker = Connect();
        worker.Send("BLPOP jobs 0");
        Cluster.RunFor(5000);
        Node.Pause();
        Cluster.Leader.Call("RPUSH jobs a");
        Assert.That(worker.Read(TimeSpan.FromSeconds(4)), Is.EqualTo("[jobs, a]"));
    }

    [TestCase("crash")]
    [TestCase("freeze")]
    [TestCase("transfer")]
    [TestCase("slow command")]
    [TestCase("own stall")]
    [TestCase("all freeze")]
    public void WhatIsNotItsNodesFault_CausesNoMove(string trouble)
    {
        SimulatedClient subscriber = Connect("SUBSCRIBE news");
        SimulatedClient client = Connect();
        client.Send("INCR n");
        Cause(trouble, isOn: true);
        Cluster.RunFor(trouble == "own stall" ? 30_000 : 12_000);
        Cause(trouble, isOn: false);
        Assert.That(client.Read(), Is.EqualTo("1"));
        Cluster.RunFor(3000);
        Assert.That(Proxy.Log, Has.None.StartWith("Moving"));
        Assert.That(subscriber.IsClosed, Is.False);
    }

    [Test]
    public void ANodeThatLimps_IsLeft()
    {
        SimulatedClient client = Connect();
        Cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(700));
        Cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(700));
        for (int i = 1; i <= 15 && Node.Id == 2; i++)
            Assert.That(client.Call("INCR n"), Is.EqualTo($"{i}"));

        Assert.That(Node.Id, Is.Not.EqualTo(2));
    }

    [Test]
    public void AStalledNode_IsLeftAfterHalfAMinute_UnlessItMayRunAScriptOfThisProxy([Values] bool isScript)
    {
        SimulatedClient client = Connect();
        Cluster[2].StallApply();
        client.Send(isScript ? "EVAL_RO \"return 1\" 0" : "INCR n");
        Cluster.RunFor(45_000);
        Assert.That(Node.Id, Is.EqualTo(isScript ? 2 : 3));
        Cluster[2].StallApply(false);
        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void OneConnectionThatFallsSilent_IsReplaced()
    {
        SimulatedClient client = Connect();
        Proxy.LinksTo(Node)[^1].Peer.IsHeld = true;
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        Assert.That(Node.Id, Is.EqualTo(2));
    }

    [Test]
    public void APauseOfWrites_FailsNoCall()
    {
        SimulatedClient client = Connect("SELECT 1", "CLIENT PAUSE 55000 WRITE");
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        Cluster.RunFor(1000);
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
    }

    [Test]
    public void APauseOfWrites_FailsNoCall_AlsoIfTcpEndsTheLinksThatItsNodeDoesNotRead()
    {
        SimulatedClient client = Connect("CLIENT PAUSE 45000 WRITE");
        client.Send("INCR n");
        for (int i = 0; i < 5; i++)
        {
            Cluster.RunFor(8000);
            Proxy.LinksTo(Node)[^1].Peer.Reset(TimeSpan.Zero);
        }

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void TheProxy_DoesNotMoveBack()
    {
        SimulatedClient client = Connect();
        Cluster[2].Crash();
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        Cluster[2].Start();
        Cluster.RunFor(10_000);
        Assert.That(Node.Id, Is.EqualTo(3));
    }

    [Test]
    public void AName_IsResolvedAfresh()
    {
        SimulatedProxy proxy = new(Cluster, null, "redis") { Names = { ["redis"] = [] } };
        Proxy = proxy;
        SimulatedClient client = proxy.Connect();
        client.Send("INCR n");
        Cluster.RunFor(2000);
        proxy.Names["redis"] = ["10.0.0.99", Cluster[2].Host];
        Assert.That(client.Read(), Is.EqualTo("1"));

        proxy.Names["redis"] = [Cluster[3].Host];
        Cluster[2].Crash();
        Assert.That(client.Call("INCR n"), Is.EqualTo("2"));
        Assert.That(proxy.Log, Has.Some.StartWith("Cannot resolve redis"));
    }

    [Test]
    public void WhileNameServersFail_TheKnownAddressesStay()
    {
        string[] addresses = [Cluster[2].Host, Cluster[3].Host];
        Proxy = new SimulatedProxy(Cluster, null, "redis") { Names = { ["redis"] = addresses } };
        SimulatedClient client = Connect();
        Proxy.Names["redis"] = [];
        Cluster.RunFor(35_000);
        SendAndCrash(client, "INCR n");
        Assert.That(client.Read(TimeSpan.FromSeconds(1)), Is.EqualTo("1"));
    }

    [Test]
    public void AnAddressThatItsNameHasLost_IsLeft_OnceAnotherServes()
    {
        Proxy = new SimulatedProxy(Cluster, null, "redis") { Names = { ["redis"] = [Cluster[2].Host] } };
        SimulatedClient client = Connect();
        Proxy.Names["redis"] = ["10.0.0.99"];
        Cluster.RunFor(12_000);
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));

        Proxy.Names["redis"] = [Cluster[3].Host];
        Cluster.RunFor(2000);
        Assert.That(client.Call("INCR n"), Is.EqualTo("2"));
        Assert.That(Node.Id, Is.EqualTo(3));
        Assert.That(Proxy.LinksTo(Cluster[2]), Is.Empty);
    }

    [Test]
    public void ANodeOfAnotherCluster_IsNeverUsed_EvenIfItIsListedFirst()
    {
        SimulatedNode stranger = StartOtherCluster();
        Proxy = new SimulatedProxy(Cluster, null, stranger.Host, Cluster[2].Host, Cluster[3].Host);
        SimulatedClient client = Connect("SET owner shop");
        Cluster[2].Crash();
        Cluster[3].Crash();
        client.Send("SET owner shop");
        Cluster.RunFor(30_000);
        Assert.That(client.IsClosed && Proxy.Core.IsDown);
        Assert.That(stranger.Call("GET owner"), Is.EqualTo("other"));
        Assert.That(Proxy.Log, Has.Some.Contain("a node of another cluster"));
    }

    [Test]
    public void AnotherCluster_AtEveryAddress_IsFollowed_AfterTheOutageTimeout([Values] bool hasOldNodeFailed)
    {
        SimulatedNode stranger = StartOtherCluster();
        Proxy = new SimulatedProxy(Cluster, null, "redis") { Names = { ["redis"] = [Cluster[2].Host] } };
        SimulatedClient client = Connect();
        SendUnanswered(client, "INCR n");
        Proxy.Names["redis"] = ["::1", stranger.Host];
        if (hasOldNodeFailed)
            Node.Crash();
        else
            Proxy.Heal();

        Assert.That(client.Read(TimeSpan.FromSeconds(40)), Does.StartWith(Unknown));
        AssertClosed(client);
        Cluster.RunFor(500);
        Assert.That(Connect().Pipeline("GET owner", "GET n"), Is.EqualTo(["other", "nil"]));
        Assert.That(Proxy.Log, Has.Some.Contain("following cluster"));
    }

    [Test]
    public void ARecoveredCluster_IsFollowed_AfterTheOutageTimeout_AndGetsNoOldCall()
    {
        SimulatedClient client = Connect("SET owner shop");
        Cluster.Converge();
        Cluster.ComparesStatesAtEnd = false;
        Node.Pause();
        client.Send("INCR n");
        Cluster.RunFor(50);
        Array.ForEach([.. Cluster.Nodes], node => node.Crash());
        Assert.That(Cluster[3].Recover().ExitCode, Is.Zero);
        Cluster[3].Start();

        Assert.That(TimeOf(() => Assert.That(client.Read(), Does.StartWith(Unknown))).TotalSeconds, Is.InRange(15, 21));
        Cluster.RunFor(1500);
        Assert.That(Connect().Pipeline("GET owner", "GET n"), Is.EqualTo(["shop", "nil"]));
    }

    /// <summary>The package starts a new proxy for each of the library's attempts to connect.</summary>
    [Test]
    public void AProxyThatInheritsAnOutage_FollowsByTheSameRules([Values] bool isAtEveryAddress)
    {
        SimulatedNode stranger = StartOtherCluster();
        Proxy = new SimulatedProxy(Cluster, null, Cluster[2].Host);
        Connect("SET owner shop");
        Assert.That(Proxy.Core.Nodes.Lost, Is.Null);
        Cluster[2].Crash();
        Cluster.RunFor(21_000);
        LostCluster lost = Proxy.Core.Nodes.Lost!;

        SimulatedProxy next = new(Cluster, null, stranger.Host, isAtEveryAddress ? stranger.Host : Cluster[2].Host);
        next.Core.Nodes.Inherit(lost);
        Proxy = next;
        Cluster.RunFor(2000);

        Assert.That(Proxy.Core.Nodes.Current?.Ip, Is.EqualTo(isAtEveryAddress ? stranger.Host : null));
        Assert.That(Proxy.Core.Nodes.Lost, Is.SameAs(isAtEveryAddress ? null : lost));
    }

    [Test]
    public void ClientsThatLeave_AtAnyStageOfADial_LeaveNothingBehind()
    {
        for (int i = 0; i < 200; i++)
        {
            SimulatedClient client = Proxy.Connect();
            Cluster.RunFor(TimeSpan.FromMicroseconds(20 * i));
            client.Socket!.Reset(TimeSpan.Zero);
        }

        Cluster.RunFor(1000);
        ProxyChecker.CheckIdle(Proxy);
        Assert.That(Connect().Call("INCR n"), Is.EqualTo("1"));
    }

    [Test]
    public void AnIdleProxy_SendsANodeAtMostOneRequestASecond([Values] bool isNodeDown)
    {
        Connect().Send("BLPOP jobs 0");
        Connect("SUBSCRIBE news");
        if (isNodeDown)
            Cluster[3].Crash();

        Cluster.RunFor(15_000);
        long[] before = [.. Cluster.Nodes.Select(node => Cluster.Network.BytesSent(Proxy.Machine.Id, node.Id))];
        Cluster.RunFor(30_000);
        int request = TestClient.Encode(new Request("RAFT.PROXY", "2")).Length;
        foreach (SimulatedNode node in Cluster.Nodes.Where(node => node.IsUp))
        {
            long bytes = Cluster.Network.BytesSent(Proxy.Machine.Id, node.Id) - before[node.Id - 1];
            Assert.That(bytes / request, Is.InRange(20, 30));
        }
    }

    [Test]
    public void AShortOutage_IsAPause()
    {
        SimulatedClient client = Connect();
        Cluster[1].Pause();
        Cluster[3].Pause();
        client.Send("INCR n", "GET other", "MULTI", "INCR n", "EXEC");
        Cluster.RunFor(15_000);
        Cluster[1].Pause(false);
        Cluster[3].Pause(false);
        Assert.That(Read(client, 5), Is.EqualTo(new[] { "1", "nil", "OK", "QUEUED", "[2]" }));
    }

    [Test]
    public void InALongOutage_TheProxyIsDown_ButAPopInDoubtWaits(
        [Values("LPOP jobs", "BLPOP jobs 0", "MULTI,LPOP jobs,EXEC", "RAFT.ONCE mine LPOP jobs")] string pop)
    {
        SimulatedClient idle = Connect("RPUSH jobs a b");
        SimulatedClient writer = Connect();
        string[] calls = pop.Split(',');
        SimulatedClient worker = Connect(calls[..^1]);
        SendUnanswered(worker, calls[^1]);
        writer.Send("GET other", "INCR n", "GET other");
        Cluster.RunFor(50);
        Array.ForEach([.. Cluster.Nodes], node => node.Crash());
        Proxy.Heal();

        Assert.That(TimeOf(() => Assert.That(writer.Read(), Does.StartWith("-TRYAGAIN"))).TotalSeconds,
            Is.InRange(19, 21));
        Assert.That(writer.Read(), Does.StartWith(Unknown));
        Cluster.RunFor(200);
        Array.ForEach([idle, writer, Proxy.Connect()], AssertClosed);

        Cluster.RunFor(60_000);
        Array.ForEach([.. Cluster.Nodes], node => node.Start());
        Assert.That(worker.Read(), Is.AnyOf("a", "[a]", "[jobs, a]"));
        Assert.That(Connect().Call("LLEN jobs"), Is.EqualTo("1"));
    }

    [Test]
    public void APopInDoubt_WaitsForFiveMinutes()
    {
        SimulatedClient worker = Connect("RPUSH jobs a");
        SendUnanswered(worker, "LPOP jobs");
        Array.ForEach([.. Cluster.Nodes], node => node.Crash());
        TimeSpan time = TimeOf(() => Assert.That(worker.Read(TimeSpan.FromMinutes(6)), Does.StartWith(Unknown)));
        Assert.That(time.TotalSeconds, Is.InRange(299, 301));
    }

    [Test]
    public void NodesThatRunALongCommand_CountAsServing()
    {
        SimulatedClient client = Connect();
        Array.ForEach([.. Cluster.Nodes], node => node.StallApply());
        client.Send("INCR n");
        Cluster.RunFor(40_000);
        Array.ForEach([.. Cluster.Nodes], node => node.StallApply(false));
        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void AtAStop_CallsInFlightAreSettled_AndBlockedPopsEnd()
    {
        SimulatedClient idle = Connect();
        SimulatedClient worker = Connect();
        SimulatedClient writer = Connect();
        worker.Send("BLPOP jobs 0");
        SendUnanswered(writer, "INCR n");
        Proxy.Stop();
        Node.Crash();
        Assert.That(writer.Read(), Is.EqualTo("1"));
        Array.ForEach([idle, worker, writer], AssertClosed);
        Cluster.RunUntil(() => Proxy.Core.IsClosed, TimeSpan.FromSeconds(2));
        Cluster.Leader.Call("RPUSH jobs a");
        Poll("the job to stay", () => Cluster.Leader.Call("LLEN jobs") == "1");
    }

    [Test]
    public void ANewClient_LearnsThatTheNodeIsFull()
    {
        Connect("CONFIG SET maxclients 2");
        SimulatedClient refused = Proxy.Connect();
        Assert.That(refused.Call("PING"), Does.StartWith("-ERR max number of clients"));
        AssertClosed(refused);
    }

    private SimulatedNode StartOtherCluster()
    {
        SimulatedNode node = Cluster.AddOutsider();
        node.Arguments = ["--raft.bootstrap", SimulatedTools.AddressOf(node)];
        node.Start();
        Cluster.RunUntil(() => node.IsLeader);
        Poll("the other cluster", () => node.Call("SET owner other") == "OK");
        return node;
    }

    private void Fail(string fault, SimulatedNode node)
    {
        if (fault == "crash")
            node.Crash();
        else if (fault == "freeze")
            node.Pause();
        else if (fault == "cut")
            Proxy.Cut(node);
        else
            CutFromPeers(node);
    }

    private void CutFromPeers(SimulatedNode node)
    {
        foreach (SimulatedNode peer in Cluster.Nodes.Except([node]))
        {
            Cluster.Network.Cut(node.Id, peer.Id);
            Cluster.Network.Cut(peer.Id, node.Id);
        }
    }

    private void Cause(string trouble, bool isOn)
    {
        if (trouble == "slow command")
            Node.StallApply(isOn);
        else if (trouble == "own stall")
            Proxy.Stall(isOn);
        else if (trouble == "all freeze")
            Array.ForEach([.. Cluster.Nodes], node => node.Pause(isOn));
        else if (trouble == "transfer")
            Cluster.Leader.Call("RAFT.TRANSFER_LEADER");
        else if (isOn)
            Fail(trouble, Cluster[1]);
    }
}
