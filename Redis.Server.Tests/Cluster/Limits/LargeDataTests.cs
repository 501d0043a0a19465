using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>Work that grows with the data is done soon, and in short steps.</summary>
public sealed class LargeDataTests
{
    [Test]
    public void KeysThatExpireTogether_AreRemovedInFewRoundTrips()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedNode leader = cluster.Leader;
        leader.Call("EVAL \"for i = 1, 6400 do redis.call('SET', i, 'v', 'PX', 1000) end\" 0");
        Assert.That(leader.Server.Context.Databases.Count, Is.EqualTo(6400));
        foreach (SimulatedNode node in cluster.Nodes)
            node.SyncDelay = TimeSpan.FromMilliseconds(20);

        cluster.RunFor(1500);

        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Databases.Count), Is.All.Zero);
        long last = leader.LastIndex;
        cluster.RunFor(200);
        Assert.That(leader.LastIndex, Is.EqualTo(last), "the ticks have ended");
    }

    [Test]
    public void StepsOfDefragmentation_DoNotPileUpAheadOfARequest()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        SimulatedNode leader = cluster.Leader;
        Databases databases = leader.Server.Context.Databases;
        leader.Call("EVAL \"for i = 1, 2000 do redis.call('SET', i, string.rep('v', 1000)) end\" 0");
        leader.Call("EVAL \"for i = 1, 2000, 2 do redis.call('DEL', i) end\" 0");
        Assert.That(databases.IsFragmented);
        leader.StallApply();
        cluster.RunFor(5000);

        leader.StallApply(false);

        Assert.That(leader.Call("DBSIZE"), Does.Contain("1000"));
        Assert.That(databases.IsFragmented, "the request did not wait for all steps");
        cluster.RunUntil(() => !databases.IsFragmented);
    }

    [Test]
    public void TheWaitsForAHungSnapshotFile_DoNotAddUp()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        TimeSpan? waited = null;
        cluster.Leader.Post(() =>
        {
            SnapshotSink sink = new();
            byte[] chunk = new byte[256 * 1024];
            TimeSpan start = cluster.Now;
            for (int i = 0; i < 400; i++)
                sink.Add(chunk, chunk.Length);
            waited = cluster.Now - start;
        });

        cluster.RunUntil(() => waited is not null);

        Assert.That(waited!.Value.TotalMilliseconds, Is.InRange(5.0, 40.0));
    }

    [Test]
    public void AWaitForASnapshotFile_CountsForAsLongAsItReallyTook()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        SimulatedNode node = cluster.Leader;
        List<TimeSpan> waits = [];
        node.Post(() =>
        {
            SnapshotSink sink = new(capacity: 0);
            byte[] chunk = new byte[1 << 20];
            for (int i = 0; i < 15; i++)
            {
                TimeSpan before = cluster.Now;
                sink.Add(chunk, chunk.Length);
                waits.Add(cluster.Now - before);
            }
        });

        cluster.RunUntil(() => waits.Count >= 9); // the tenth chunk is the first that waits
        node.Pause();
        cluster.RunFor(50);
        node.Pause(false);
        cluster.RunUntil(() => waits.Count == 15);

        Assert.That(waits[9].TotalMilliseconds, Is.InRange(50.0, 52.0));
        Assert.That(waits[10..], Is.All.EqualTo(TimeSpan.Zero));
    }

    [Test]
    public void EmptiedBlocks_AreReleasedInSeveralSteps()
    {
        RecordArena arena = new();
        for (int i = 0; i < 100_000; i++)
            arena.Free(arena.Add(new RecordHeader(RecordKind.Text, 0, 1, 100), "k"u8));
        arena.Recycle();
        arena.BeginEvacuation();

        int steps = 0;
        for (; arena.IsEvacuating; steps++)
            Assert.That(arena.TryGetNextToEvacuate(out _), Is.False);

        Assert.That(steps, Is.GreaterThan(4));
        Assert.That(arena.SpareBytes, Is.Zero);
    }
}
