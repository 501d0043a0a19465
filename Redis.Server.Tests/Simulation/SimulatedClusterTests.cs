using NUnit.Framework;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>Each fault of the simulator has its effect on whole nodes, and a run is a function of its seed.</summary>
public sealed class SimulatedClusterTests
{
    [Test]
    public void EventsThatLetNoTimePass_FailTheRun()
    {
        using SimulatedCluster cluster = new(new ClusterSettings());
        cluster.Scheduler.After(TimeSpan.Zero, null, Repeat);

        Assert.That(() => cluster.RunFor(1),
            Throws.TypeOf<SimulationException>().With.Message.StartWith("spin").And.Message.Contain(nameof(Repeat)));

        void Repeat() => cluster.Scheduler.After(TimeSpan.Zero, null, Repeat);
    }

    [Test]
    public void AnEventThatDoesNotEnd_FailsTheRun()
    {
        TaskCompletionSource end = new();
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster.Scheduler.After(TimeSpan.Zero, cluster[2].Process, thread: "apply", work: () =>
        {
            cluster.Scheduler.StepLimit = TimeSpan.Zero;
            end.Task.Wait();
        });

        Assert.That(() => cluster.RunFor(1), Throws.TypeOf<SimulationException>()
            .With.Message.StartWith("spin").And.Message.Contain("machine 2 on the thread 'apply'"));
        Assert.That(cluster.Dispose, Throws.Nothing);
        end.SetResult();
    }

    [Test]
    public void EveryNodeAnswersAndAllHaveTheSameData()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();

        Assert.That(cluster.Nodes.Select(node => node.Call("INCR c")).ToList(), Is.EqualTo(new[] { "1", "2", "3" }));
        Assert.That(cluster[2].Connect().Pipeline("RPUSH l a b", "LRANGE l 0 -1", "EVAL 'return 7' 0", "GET none"),
            Is.EqualTo(new[] { "2", "[a, b]", "7", "nil" }));
        cluster.Converge();
        Assert.That(cluster.Nodes.Select(node => node.Digest).Distinct().Count(), Is.EqualTo(1));
    }

    [Test]
    public void AWriteAtAPartitionedLeaderTakesEffectOnceAfterTheElection()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedNode old = cluster.Leader;
        SimulatedClient client = old.Connect();
        cluster.Network.Partition(old.Id);
        client.Send("INCR c");
        cluster.RunUntil(() => cluster.CurrentLeader is { } leader && leader != old);
        Assert.That(client.Available, Is.Zero);

        cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void AcknowledgedWritesSurviveAPowerCutOfAllNodes()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("SET in-snapshot 1");
        cluster[1].Compact();
        cluster[2].Call("SET in-log 2");

        foreach (SimulatedNode node in cluster.Nodes)
            node.Restart(CrashKind.Lost);

        Assert.That(cluster.Leader.Call("MGET in-snapshot in-log"), Is.EqualTo("[1, 2]"));
    }

    [Test]
    public void AFollowerThatMissedCompactedEntriesLoadsASnapshot()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[3].Crash();
        cluster[1].Call("SET k v");
        cluster[1].Compact();
        cluster[3].StallSnapshotLoading();
        cluster[3].Start();
        cluster.RunUntil(() => cluster[3].IsInstallingSnapshot);
        cluster.RunFor(500);
        Assert.That(cluster[3].IsInstallingSnapshot);

        cluster[3].StallSnapshotLoading(false);
        cluster.Converge();

        Assert.That(cluster[3].Call("GET k"), Is.EqualTo("v"));
        cluster[3].Restart();
        cluster.Converge();
        Assert.That(cluster[3].ReceivedSnapshots, Is.EqualTo(1), "the checkers count across restarts");
    }

    [TestCase(true)]
    [TestCase(false)]
    public void AReadWaitsForAFollowerThatDoesNotApply(bool isBlocked)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        Action<bool> stall = isBlocked ? cluster[2].StallApply : cluster[2].WithholdEntries;
        SimulatedClient client = cluster[2].Connect();
        stall(true);
        cluster[1].Call("SET k v");
        client.Send("GET k");
        cluster.RunFor(500);
        Assert.That(client.Available, Is.Zero);

        stall(false);

        Assert.That(client.Read(), Is.EqualTo("v"));
    }

    [Test]
    public void FullDisksRefuseDataUntilThereIsRoom()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        foreach (SimulatedNode node in cluster.Nodes)
            node.FillDisk(freeBytes: 500_000);

        cluster.RunFor(500);
        Assert.That(cluster[2].Call("SET k v"), Does.StartWith("-").And.Contain("disk"));

        foreach (SimulatedNode node in cluster.Nodes)
            node.FreeDisk();

        cluster.RunFor(1000);
        Assert.That(cluster[2].Call("SET k v"), Is.EqualTo("OK"));
    }

    [Test]
    public void KeysExpireBySimulatedTime()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("SET k v EX 20");
        cluster.RunFor(19_000);
        Assert.That(cluster[2].Call("GET k"), Is.EqualTo("v"));
        cluster.RunFor(2000);
        Assert.That(cluster[2].Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void TheSameSeedGivesTheSameRun()
    {
        List<string> first = TraceOf(seed: 5);

        Assert.That(TraceOf(seed: 5), Is.EqualTo(first).And.Not.EqualTo(TraceOf(seed: 6)));

        static List<string> TraceOf(int seed)
        {
            List<string> trace = [];
            using SimulatedCluster cluster =
                SimulatedCluster.Start(new ClusterSettings { Seed = seed, PreemptionPercent = 50, Trace = trace.Add });
            cluster[2].Call("INCR c");
            cluster[1].Compact();
            cluster[1].Restart(CrashKind.Torn);
            cluster[3].Call("INCR c");
            return trace;
        }
    }

    [Test]
    public void AVoteThatIsNotOnTheDisk_FailsTheSimulation([Values("", "--requirepass secret")] string options)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        cluster.ComparesStatesAtEnd = false;
        var driver = cluster[3].Server.Host.Consensus.Replica.Driver;
        Raft.Core.VoteReply vote = new(cluster[3].Term, IsPreVote: false, Granted: true, StoreId: 0);

        cluster[3].Post(() => driver.Steps.Step(_ => driver.Send(2, vote)));

        Assert.That(() => cluster.RunFor(1),
            Throws.TypeOf<SimulationException>().With.Message.StartsWith("promise: n3 sends VoteReply"));
    }
}
