using NUnit.Framework;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Blocking;

/// <summary>A blocked command that no client waits for takes nothing; the others are served.</summary>
internal sealed class BlockedClientCleanupTests
{
    private const string ShortTimeout = "--raft.proxy-response-timeout 2000";

    private static readonly Job[] Jobs =
    [
        new("BLPOP jobs 0", "RPUSH jobs a", "LLEN jobs"),
        new("RAFT.ONCE token BRPOP jobs 0", "RPUSH jobs a", "LLEN jobs"),
        new("BLMOVE jobs taken LEFT LEFT 0", "RPUSH jobs a", "LLEN jobs"),
        new("BZMPOP 0 1 jobs MIN", "ZADD jobs 1 a", "ZCARD jobs"),
        new("XREADGROUP GROUP g c BLOCK 0 STREAMS stream >", "XADD stream * f v",
            "EVAL 'return 1 - redis.call(\"XPENDING\", KEYS[1], \"g\")[1]' 1 stream"),
    ];

    private static readonly Job List = Jobs[0];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void APushQueuedDuringAnElection_DoesNotReachAClientThatLeft(
        [ValueSource(nameof(Jobs))] Job job, [Values(2, 3)] int nextLeader)
    {
        Start();
        SimulatedClient worker = Block(2, job);
        LoseLeader();
        worker.Dispose();
        _cluster.RunFor(300);
        SimulatedClient producer = _cluster[3].Connect();
        producer.Send(job.Push);
        Elect(nextLeader);

        Assert.That(producer.Read(), Does.Not.StartWith("-"));
        AssertJobStays(job, at: 3);
    }

    [Test]
    public void ClientsThatStay_AreServedInOrderAfterAnElection([Values] bool isPushQueued)
    {
        Start();
        SimulatedClient leaving = Block(2, List), first = Block(2, List), second = Block(isPushQueued ? 2 : 3, List);
        LoseLeader();
        leaving.Dispose();
        SimulatedClient producer = _cluster[3].Connect();
        if (isPushQueued)
            producer.Send("RPUSH jobs a b");

        Elect(3);
        _cluster.RunFor(100);
        if (!isPushQueued)
            producer.Send("RPUSH jobs a b");

        Assert.That(first.Read(TimeSpan.FromMilliseconds(50)), Is.EqualTo("[jobs, a]"));
        Assert.That(second.Read(), Is.EqualTo("[jobs, b]"));
    }

    [Test]
    public void ACommandThatWaitedForALeader_IsDropped_WhenItsClientLeaves([Values] bool wasForwarded)
    {
        Start();
        SimulatedClient worker = _cluster[2].Connect();
        if (wasForwarded)
            _cluster.Network.Partition(1);
        else
            LoseLeader();

        worker.Send(List.Wait);
        _cluster.RunFor(50);
        worker.Dispose();
        SimulatedClient producer = _cluster[3].Connect();
        producer.Send(List.Push);
        if (!wasForwarded)
            Elect(3);

        Assert.That(producer.Read(), Is.EqualTo("1"));
        AssertJobStays(List, at: 3);
    }

    [Test]
    public void AClientThatLeaves_IsNoticedAfterALongPipeline()
    {
        Start();
        SimulatedClient worker = Block(2, List);
        worker.Send(Enumerable.Repeat(new Request("SET", "later", new string('x', 100_000)), 30));
        _cluster.RunFor(500);
        worker.Dispose();
        _cluster.RunFor(100);
        _cluster[1].Call(List.Push);
        AssertJobStays(List, at: 1);
    }

    [Test]
    public void ACommandWhoseClientGaveUp_IsRemovedOnceItCommits([ValueSource(nameof(Jobs))] Job job)
    {
        Start(ShortTimeout);
        _cluster[2].Pause();
        _cluster[3].Pause();
        SimulatedClient worker = _cluster[1].Connect();
        worker.Send(job.Wait);
        _cluster.RunFor(3000);
        Assert.That(worker.Available, Is.Zero);
        worker.Dispose();
        _cluster.RunFor(3000);

        _cluster[2].Pause(false);
        _cluster[3].Pause(false);
        Assert.That(_cluster[2].Call(job.Push), Does.Not.StartWith("-"));
        AssertJobStays(job, at: 1);
    }

    [Test]
    public void APausedNode_ResumesOnlyTheWaitsOfClientsThatAreStillThere(
        [ValueSource(nameof(Jobs))] Job job, [Values] bool leaves)
    {
        Start();
        SimulatedClient worker = Block(2, job);
        _cluster[2].Pause();
        _cluster.RunUntil(() => Waiters(1) == 0);
        _cluster[1].Call(job.Push);
        if (leaves)
            worker.Dispose();

        _cluster.RunFor(10);
        _cluster[2].Pause(false);
        if (leaves)
            AssertJobStays(job, at: 1);
        else
            Assert.That(worker.Read(), Does.Not.StartWith("-").And.Not.EqualTo("nil"));
    }

    [Test]
    [LongInGate(DefaultCases = 6)]
    public void AClientWhoseWaiterTheLeaderHasRemoved_WaitsForTwoTimeouts(
        [ValueSource(nameof(Jobs))] Job job, [Values] bool losesLeader, [Values] bool heals)
    {
        Start("--raft.proxy-response-timeout 4000");
        SimulatedClient worker = Block(2, job);
        _cluster.Network.Cut(2, 1); // node 2 hears of the removal, but cannot repeat the command
        _cluster.RunFor(2000);
        Assert.That(Waiters(2), Is.Zero);
        if (losesLeader)
            _cluster.Network.Partition(2);

        _cluster.RunFor(5500);
        Assert.That(worker.IsClosed, Is.False);

        if (!heals)
        {
            _cluster.RunFor(3500);
            Assert.That((worker.IsClosed, worker.Available), Is.EqualTo((true, 0)));
        }

        _cluster.Network.Heal();
        _cluster[1].Call(job.Push);
        if (heals)
            Assert.That(worker.Read(), Does.Not.StartWith("-").And.Not.EqualTo("nil"));
        else
            AssertJobStays(job, at: 1);
    }

    [Test]
    public void AWaiterThatArrivesInASnapshotAfterItsClientWasDisconnected_IsRemoved()
    {
        Start();
        _cluster.Network.Cut(1, 2);
        SimulatedClient worker = _cluster[2].Connect();
        worker.Send(List.Wait);
        _cluster.RunUntil(() => Waiters(3) == 1);
        _cluster[1].Compact();
        _cluster.Network.Reset(1, 2);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => Waiters(2) == 1);

        _cluster.RunUntil(() => worker.IsClosed);
        Assert.That(worker.Available, Is.Zero);
        _cluster.RunFor(50);
        _cluster[1].Call(List.Push);
        AssertJobStays(List, at: 1);
    }

    /// <summary>The connections between the nodes stay open, so only the waiter's own node can remove it.</summary>
    [Test]
    public void AWaiterWhoseCommandHasFailed_IsRemovedWithoutAPush([Values(1, 2)] int node)
    {
        Start();
        Block(node, List);
        ServerApplyLoop loop = _cluster[node].Server.Host.ApplyLoop;

        _cluster[node].Post(() => loop.Post(() => loop.Blocked.Abandon(loop.Blocked.Clients.Single().Key)));
        _cluster.RunFor(1000);

        Assert.That(Waiters(1), Is.Zero);
    }

    [Test]
    public void WaitersFromBeforeARestart_TakeNothing([Values(1, 3)] int nodes, [Values] bool hasSnapshot)
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        Block(nodes, List);
        foreach (SimulatedNode node in _cluster.Nodes.Where(_ => hasSnapshot))
            node.Compact();

        foreach (SimulatedNode node in _cluster.Nodes)
            node.Crash();

        foreach (SimulatedNode node in _cluster.Nodes)
            node.Start();

        Assert.That(_cluster.Leader.Call(List.Push), Is.EqualTo("1"));
        AssertJobStays(List, at: 1);
    }

    [Test]
    public void ANodeThatIsRestoredFromASnapshot_KnowsWhichWaitersAreSuspended()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 5 });
        SimulatedClient worker = Block(2, List);
        _cluster[2].StallApply();
        _cluster[1].Call("RAFT.TRANSFER_LEADER 3");
        _cluster[3].Call(List.Push);
        Assert.That(_cluster[4].Call(List.Count), Is.EqualTo("1"));
        _cluster[4].Compact();
        _cluster[4].Restart();
        _cluster.RunFor(500);
        _cluster[2].StallApply(false);

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
        _cluster.Converge();
        Assert.That(_cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [TestCase("CLIENT UNBLOCK {0}", "nil")]
    [TestCase("CLIENT UNBLOCK {0} ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    [TestCase("CLIENT KILL ID {0}", null)]
    public void AClient_CanBeUnblockedOrKilledDuringAnElection(string command, string? reply)
    {
        Start();
        SimulatedClient worker = _cluster[2].Connect(), admin = _cluster[2].Connect();
        string id = worker.Call("CLIENT ID");
        worker.Send(List.Wait);
        _cluster.RunUntil(() => Waiters(2) == 1);
        LoseLeader();
        admin.Send(command.Replace("{0}", id, StringComparison.Ordinal));
        _cluster.RunFor(300);
        Elect(3);

        Assert.That(admin.Read(), Is.EqualTo("1"));
        if (reply is not null)
            Assert.That(worker.Read(), Is.EqualTo(reply));

        _cluster[3].Call(List.Push);
        AssertJobStays(List, at: 3);
    }

    [Test]
    public void AClientThatLeavesWithoutAMajority_TakesNothingAfterwards(
        [Values("BLPOP jobs 1", "BLPOP jobs 0")] string command, [Values(1, 2)] int node)
    {
        Start(ShortTimeout);
        SimulatedClient worker = Block(node, List with { Wait = command });
        SimulatedNode[] others = [.. _cluster.Nodes.Where(other => other.Id != node)];
        Array.ForEach(others, other => other.Crash());
        _cluster.RunUntil(() => !_cluster[node].KnowsLeader);
        Assert.That(_cluster[node].Call("RAFT.HEALTH"), Does.Contain("unready"));
        _cluster.RunFor(4000);
        Assert.That(worker.Available, Is.Zero);
        worker.Dispose();

        Array.ForEach(others, other => other.Start());
        Assert.That(_cluster.Leader.Call(List.Push), Is.EqualTo("1"));
        AssertJobStays(List, at: node);
    }

    [Test]
    public void ABlockedCommand_TimesOutOnceTheLeaderCanCommitThat()
    {
        Start(ShortTimeout);
        SimulatedClient worker = Block(1, List with { Wait = "BLPOP jobs 1" });
        _cluster[2].SyncDelay = _cluster[3].SyncDelay = TimeSpan.FromSeconds(6);
        Assert.That(worker.Read(), Is.EqualTo("nil"));
    }

    [Test]
    public void AWallClockThatIsAhead_EndsNoWait()
    {
        Start(ShortTimeout);
        _cluster[2].ClockSkew = TimeSpan.FromHours(1);
        SimulatedClient worker = Block(2, List with { Wait = "BLPOP jobs 8" });
        Assert.That(worker.Read(), Is.EqualTo("nil"));
    }

    private void Start(string options = "")
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        _cluster[1].Call("XGROUP CREATE stream g $ MKSTREAM");
    }

    private int Waiters(int node) => _cluster[node].Server.Host.ApplyLoop.WaiterCount;

    private SimulatedClient Block(int node, Job job)
    {
        int before = Waiters(1);
        SimulatedClient worker = _cluster[node].Connect();
        worker.Send(job.Wait);
        _cluster.RunUntil(() => _cluster.Nodes.All(each => Waiters(each.Id) > before));
        return worker;
    }

    /// <summary>Kills node 1, and keeps the other two from electing a leader.</summary>
    private void LoseLeader()
    {
        _cluster.Network.Partition(2);
        _cluster.Network.Partition(3);
        _cluster[1].Crash();
        _cluster.RunUntil(() => _cluster.Nodes.Skip(1).All(node => node.Server.Host.Consensus.State.Leader == 0));
    }

    private void Elect(int node)
    {
        _cluster[node].Connect().Send("RAFT.TIMEOUT_NOW");
        _cluster.RunFor(1);
        _cluster.Network.Heal();
        _cluster.RunUntil(() => _cluster.CurrentLeader is not null);
    }

    private void AssertJobStays(Job job, int at)
    {
        _cluster.RunFor(2000);
        Assert.That(_cluster[at].Call(job.Count), Is.EqualTo("1"));
        Assert.That(Waiters(at), Is.Zero);
    }

    /// <summary>A blocking command, the write that would serve it, and a count of the jobs not taken.</summary>
    internal sealed record Job(string Wait, string Push, string Count)
    {
        public override string ToString() => Wait.Split(' ')[0];
    }
}
