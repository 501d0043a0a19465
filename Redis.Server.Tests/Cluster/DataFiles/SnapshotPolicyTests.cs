using NUnit.Framework;
using Raft.Storage.LowLevel;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Protocol;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>When nodes take snapshots, and how much of the log they keep.</summary>
public sealed class SnapshotPolicyTests
{
    private const int ValueBytes = 2000;
    private const string Limit = "raft.log-max-file-size";

    [Test]
    public void ByDefault_SnapshotsWriteLessThanTwiceTheLog([Values(20, 100, 400)] int keys)
    {
        const int writes = 400;
        using SimulatedCluster cluster = Start(nodes: 1);
        HashSet<Raft.Core.SnapshotId> taken = [];
        cluster.Stepped += node => taken.Add(SnapshotsOf(node).Latest);

        Write(cluster, writes, keys, pause: 100);

        Assert.That(taken, Has.Count.GreaterThan(3));
        Assert.That(taken.Sum(snapshot => snapshot.Size), Is.LessThan(2 * writes * ValueBytes));
    }

    [Test]
    public void TheAutomaticLimit_SurvivesARestart_AndAnExplicitOneReplacesIt()
    {
        using SimulatedCluster cluster = Start(nodes: 1);
        Write(cluster, 100);
        cluster[1].Compact();
        cluster.RunFor(1000); // the compaction becomes durable
        cluster[1].Restart();
        Write(cluster, 100);
        cluster.RunFor(1000);
        SnapshotManager snapshots = SnapshotsOf(cluster[1]);
        Assert.That((snapshots.TakenCount, snapshots.IsOverdue), Is.EqualTo((0L, false)));

        cluster[1].Configure("raft.snapshot-disable", "yes");
        cluster[1].Configure(Limit, "20kb");
        cluster.RunFor(1000);
        Assert.That(snapshots.IsOverdue);

        cluster[1].Configure("raft.snapshot-disable", "no");
        cluster.RunFor(1000);
        Assert.That((snapshots.TakenCount, snapshots.IsOverdue), Is.EqualTo((1L, false)));
    }

    [Test]
    public void TheReportedDefault_BecomesAFixedLimitWhenItIsSet()
    {
        ServerOptions options = new(ModuleList.All);
        Assert.That(options.Table.Get([Limit]).Single().Value, Is.EqualTo("128000000"));
        Assert.That(ConfigRewrite.Rewrite("", options.Table), Does.Not.Contain(Limit));

        Assert.That(options.Table.Set([(Limit, "128000000")]), Is.Null);
        string file = ConfigRewrite.Rewrite("", options.Table);
        Assert.That(file, Does.Contain($"{Limit} 125000kb"));
        Assert.That(options.Raft.LogLimitAfter(4L << 30), Is.EqualTo(128_000_000));

        Assert.That(options.Table.Set([(Limit, "auto")]), Is.Null);
        Assert.That(ConfigRewrite.Rewrite(file, options.Table), Does.Contain($"{Limit} auto"));
        Assert.That(options.Raft.LogLimitAfter(4L << 30), Is.EqualTo(8L << 30));
    }

    [Test]
    public void Nodes_TakeTurns_AndDoNotWaitForOneThatCannotSave([Values] bool isOneDisabled)
    {
        using SimulatedCluster cluster = Start($"--{Limit} 100kb --raft.snapshot-delay 1");
        cluster.Followers[0].Configure("raft.snapshot-disable", isOneDisabled ? "yes" : "no");
        int most = 0;
        cluster.Stepped += _ => most = Math.Max(most, cluster.Nodes.Count(node => SnapshotsOf(node).IsInProgress));

        while (cluster.Nodes.Any(node => node.Server.Host.Consensus.Read((_, log) => log.FileSize, 0L) <= 100 * 1024))
            Write(cluster, 1);
        cluster.RunFor(8000);

        Assert.That(most, Is.EqualTo(1));
        Assert.That(cluster.Nodes.Sum(node => SnapshotsOf(node).TakenCount), Is.EqualTo(isOneDisabled ? 2 : 3));
    }

    [Test]
    public void SlowEntries_CauseSnapshotsInTurn_AndAnIdleNodeTakesNone()
    {
        using SimulatedCluster cluster = Start("");
        int most = 0;
        cluster.Stepped += _ => most = Math.Max(most, cluster.Nodes.Count(node => SnapshotsOf(node).IsInProgress));
        foreach (SimulatedNode node in cluster.Nodes)
            node.Configure("raft.log-delay-apply", "100000");

        Write(cluster, 45, keys: 1);
        cluster.RunFor(6000);
        Assert.That(cluster.Nodes.Select(node => SnapshotsOf(node).TakenCount), Is.All.Zero);

        // A snapshot that waits for slow entries must not postpone the next one.
        Write(cluster, 130, keys: 1);
        cluster.RunFor(20_000);
        Assert.That(cluster.Nodes.Select(node => SnapshotsOf(node).TakenCount), Is.All.EqualTo(3));
        Assert.That(most, Is.EqualTo(1));
    }

    [TestCase(24, 0)]
    [TestCase(60, 1)]
    public void ARestartedNode_GetsTheLog_UnlessItMissedHalfASnapshot(int missed, int snapshots)
    {
        using SimulatedCluster cluster = Start();
        Write(cluster, 100);
        cluster.RunFor(3000);
        cluster.Leader.Compact();
        SimulatedNode away = cluster.Followers[0];
        away.Crash();
        Write(cluster, missed);
        Assert.That(cluster.Leader.Call("SAVE"), Does.Contain("OK"));

        away.Start();
        cluster.Converge();

        Assert.That(SnapshotsOf(away).ReceivedCount, Is.EqualTo(snapshots));
    }

    /// <summary>The snapshot has about 200 KB, and the link carries 100 KB a second.</summary>
    [TestCase("auto", 85)]
    [TestCase("20kb", 70)]
    [TestCase("auto", 150)]
    [LongInGate]
    public void AFollowerOnASlowLink_CatchesUp_OrElseTheLogStaysBounded(string limit, int loadPercent)
    {
        const int keys = 100, writes = 1200;
        using SimulatedCluster cluster = Start($"--raft.log-auto-min-size 20kb --{Limit} {limit}");
        SimulatedNode leader = cluster.Leader, slow = cluster.Followers[0];
        slow.Crash();
        Write(cluster, keys);
        leader.Compact();
        cluster.Network.Throttle(leader.Id, slow.Id, bytesPerSecond: 100_000);
        slow.Start();

        using SimulatedClient client = leader.Connect();
        byte[] value = new byte[ValueBytes / 4 * 3];
        TimeSpan began = cluster.Now, interval = TimeSpan.FromMilliseconds(2150.0 / loadPercent);
        long largestLog = 0, takenBefore = SnapshotsOf(leader).TakenCount;
        for (int i = 1; i <= writes; i++)
        {
            cluster.Random.NextBytes(value);
            Assert.That(client.Call($"SET key{i % keys} {Convert.ToBase64String(value)}"), Does.Contain("OK"));
            cluster.RunFor((int)Math.Max(0, (began + (i * interval) - cluster.Now).TotalMilliseconds));
            largestLog = Math.Max(largestLog, leader.Server.Host.Consensus.Read((_, log) => log.FileSize, 0L));
        }

        Assert.That(largestLog, Is.LessThan(10 * keys * ValueBytes));
        if (loadPercent < 100)
        {
            Assert.That(leader.LastIndex - slow.LastIndex, Is.LessThan(10));
            Assert.That(SnapshotsOf(slow).ReceivedCount, Is.InRange(1, 2));
        }

        // A compaction normally keeps a quarter of the limit.
        int growth = (limit == "auto" ? 2 * keys * ValueBytes : 20 * 1024) / 4 * 3;
        Assert.That(SnapshotsOf(leader).TakenCount - takenBefore, Is.AtMost((writes * ValueBytes / growth) + 1),
            "the entries that are kept for the follower cause no further snapshots");
    }

    [Test]
    public void ASnapshotInProgress_GivesWayToTheLeaders_WithoutFailing()
    {
        using SimulatedCluster cluster = Start($"--{Limit} 10mb");
        Write(cluster, 10);
        SimulatedNode follower = cluster.Followers[0];
        follower.HeldThreads.Add("snapshot slices");
        follower.Call("BGSAVE");
        cluster.Network.Partition(follower.Id);
        cluster.Network.Reset(cluster.Leader.Id, follower.Id);
        Write(cluster, 20);
        cluster.Leader.Compact();
        cluster.Network.Heal();
        cluster.Converge();
        SnapshotManager snapshots = SnapshotsOf(follower);
        Assert.That((snapshots.ReceivedCount, snapshots.IsInProgress), Is.EqualTo((1L, true)));
        Assert.That(follower.Server.Context.Databases.FrozenStrings, Is.Null, "the old keys are released");

        follower.HeldThreads.Clear();
        cluster.RunUntil(() => !snapshots.IsInProgress);

        Assert.That(snapshots.ConsecutiveFailures, Is.Zero);
        Assert.That(follower.Digest, Is.EqualTo(cluster.Leader.Digest));
    }

    [Test]
    public void AStalledSnapshotFile_SlowsWrites_ButDoesNotStopThem()
    {
        using SimulatedCluster cluster = Start(nodes: 1);
        List<TimeSpan> waits = [];
        cluster[1].Server.Host.Consensus.ApplyLoop.Enqueue(() =>
        {
            SnapshotSink sink = new(capacity: 0);
            for (int i = 0; i < 10; i++)
            {
                TimeSpan before = cluster.Now;
                sink.Add(BufferPool.Rent(1 << 20), 1 << 20);
                waits.Add(cluster.Now - before);
            }
        });

        Write(cluster, 1);

        Assert.That(waits[..9], Is.All.EqualTo(TimeSpan.Zero));
        Assert.That(waits[9].TotalMilliseconds, Is.InRange(5, 10));
    }

    private static SimulatedCluster Start(string options = "--raft.log-auto-min-size 20kb", int nodes = 3) =>
        SimulatedCluster.Start(new ClusterSettings { Nodes = nodes, Options = options });

    private static SnapshotManager SnapshotsOf(SimulatedNode node) => node.Server.Host.Snapshots;

    private static void Write(SimulatedCluster cluster, int count, int keys = int.MaxValue, int pause = 0)
    {
        using SimulatedClient client = cluster.Leader.Connect();
        byte[] value = new byte[ValueBytes / 4 * 3];
        for (int i = 0; i < count; i++)
        {
            cluster.Random.NextBytes(value);
            Assert.That(client.Call($"SET key{i % keys} {Convert.ToBase64String(value)}"), Does.Contain("OK"));
            cluster.RunFor(pause);
        }
    }
}
