using NUnit.Framework;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Memory;

/// <summary>A leader whose snapshot lags in a nearly full heap makes writes wait, but no reads.</summary>
internal sealed class SnapshotBackpressureTests : FreshSimulation
{
    private const long Heap = 128 << 20;
    private const int Window = (int)(Heap / 512);

    private static readonly string Value = new('v', 30_000);

    private SnapshotBackpressure Backpressure => Cluster[1].Server.Host.Capacity.Snapshot;

    [TestCase(1, "noeviction")]
    [TestCase(2, "noeviction")]
    [TestCase(2, "allkeys-lru")]
    public void WritesWaitForTheSnapshotsDisk_ButReadsDoNot(int writerNode, string policy)
    {
        Start(policy);
        using SimulatedClient writer = Cluster[writerNode].Connect();
        Owe(10 * Window);
        writer.Send("SET key new");
        for (int chunk = 0; chunk < 8; chunk++)
        {
            Write(Window);
            Cluster.RunFor(100);
            Assert.That(Cluster.Nodes.Select(TimeOfRead), Is.All.LessThan(20));
        }

        Assert.That(writer.Available, Is.Zero);
        Write(Window);
        Assert.That(writer.Read(TimeSpan.FromMilliseconds(writerNode == 1 ? 20 : 200)), Is.EqualTo("OK"));
    }

    [TestCase(true, 2000)]
    [TestCase(false, 500)]
    public void AWrite_WaitsOnlySoLong_AndLessForADiskThatStalls(bool progresses, int milliseconds)
    {
        Start();
        using SimulatedClient writer = Cluster[1].Connect();
        Owe(1000 * Window);
        TimeSpan sent = Cluster.Now;
        writer.Send("DEL key");
        Poll("the reply", () =>
        {
            if (progresses)
                Write(1000);

            return writer.Available > 0;
        });

        Assert.That((Cluster.Now - sent).TotalMilliseconds, Is.InRange(milliseconds, milliseconds + 200));
    }

    [Test]
    public void LightWritesAndMessages_DoNotWait()
    {
        Start();
        TimeSpan began = Cluster.Now;
        Owe(Window);
        Assert.That(Cluster[1].Call("SET key value"), Is.EqualTo("OK"));
        Owe(10 * Window);
        Assert.That(Cluster[1].Call("PUBLISH news text"), Is.EqualTo("0"));
        Assert.That((Cluster.Now - began).TotalMilliseconds, Is.LessThan(100));
    }

    [Test]
    public void ASnapshotThatMustHurry_SlowsTheWritersOfAllNodesAlike_ButNotTheLeadersReads_UntilItEnds()
    {
        const int writes = 150;
        Start();
        Assert.That(Cluster[1].Call("SETRANGE filler 9000000 x"), Is.EqualTo("9000001"), "more than is queued");
        Cluster[1].Server.Host.SnapshotPacer.MeasurePace = static _ => 32;
        Cluster[1].StallSnapshotWriting();
        Assert.That(Cluster[1].Call("BGSAVE"), Does.StartWith("Background saving"));
        Cluster.RunUntil(() => Backpressure.IsActive);
        using SimulatedClient atLeader = Cluster[1].Connect(), atFollower = Cluster[2].Connect();
        foreach (SimulatedClient writer in (SimulatedClient[])[atLeader, atFollower])
            writer.Send(Enumerable.Range(0, writes).Select(key => new Request("SET", $"{writer}:{key}", Value)));

        for (int round = 0; round < 40; round++)
        {
            Cluster.RunFor(100);
            Assert.That(TimeOfRead(Cluster[1]), Is.LessThan(20));
        }

        Assert.That(new[] { atLeader.Available, atFollower.Available }, Is.All.InRange(15, writes / 2));
        Cluster[1].StallSnapshotWriting(false);
        Cluster.RunUntil(() => atLeader.Available + atFollower.Available == 2 * writes, TimeSpan.FromSeconds(2));
        Assert.That(Backpressure.IsActive, Is.False);
        AssertAlike();
    }

    [Test]
    public void ASecondDebt_DefersWritesAsLongAsTheFirst([Values("paid", "forgiven", "ended")] string first) =>
        SimulatedProgram.Run(() =>
        {
            int releases = 0;
            SnapshotBackpressure backpressure = new(Window) { Released = () => releases++ };
            for (int round = 1; round <= 2; round++)
            {
                backpressure.OnApplied(allocated: Window, pace: 1);
                Assert.That(backpressure.MustDefer(), Is.False, "no earlier debt is left");
                backpressure.OnApplied(allocated: 1, pace: 1);
                Assert.That(backpressure.MustDefer(), "and no credit");
                Platform.Sleep(400);
                Assert.That(backpressure.MustDefer());

                if (first == "paid")
                    backpressure.OnWritten(10 * Window);
                else if (first == "ended")
                    backpressure.End();

                Platform.Sleep(3000);
                Assert.That(backpressure.MustDefer(), Is.False);
                Assert.That(releases, Is.EqualTo(first == "forgiven" ? 0 : round));
            }
        });

    [Test]
    public void AdmittedWrites_CountOnlyUntilTheyAreApplied() => SimulatedProgram.Run(() =>
    {
        SnapshotBackpressure backpressure = new(Window);
        for (int round = 0; round < 2; round++)
        {
            backpressure.OnApplied(allocated: 0, pace: 1);
            backpressure.OnAdmitted(Window / 2);
            Assert.That(backpressure.MustDefer(), Is.False);
            backpressure.OnAdmitted(Window / 2);
            Assert.That(backpressure.MustDefer());
            Platform.Sleep(3000);
        }
    });

    [Test]
    public void ASnapshot_OwesNothingForEarlierWrites_AndDefersNoneOnceItIsAbandoned()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 1L << 30 });
        Assert.That(Cluster[1].Call("SETRANGE filler 9000000 x"), Is.EqualTo("9000001"));
        Cluster[1].Server.Host.SnapshotPacer.MeasurePace = static _ => 3;
        Cluster[1].StallSnapshotWriting();
        Cluster[1].Call("BGSAVE");
        Cluster.RunUntil(() => Backpressure.IsActive);
        TimeSpan began = Cluster.Now;
        for (int write = 0; write < 3; write++)
            Assert.That(Cluster[1].Call("DEL absent"), Is.EqualTo("0"));

        Assert.That((Cluster.Now - began).TotalMilliseconds, Is.LessThan(100));
        var host = Cluster[1].Server.Host;
        Cluster[1].Post(() => host.ApplyLoop.Post(host.SnapshotPacer.ReleaseView));
        Cluster.RunFor(10);
        Assert.That((Backpressure.IsActive, Cluster[1].Server.Host.ApplyLoop.IsSlowed), Is.EqualTo((false, false)));
    }

    [Test]
    [LongInGate]
    public void AHeapThatFillsDuringASnapshot_DelaysOnlyAFollower_FromTheSecondBatch([Values(1, 2)] int id)
    {
        SimulatedNode node = StartStalledSnapshot(id);
        node.Server.Host.SnapshotPacer.MeasurePace = static _ => 1;

        Cluster[1].Call("SETRANGE first 70000 x");
        Assert.That(TimeOfRead(node) + TimeOfRead(node), Is.LessThan(100));
        Assert.That(node.Server.Host.ApplyLoop.IsSlowed);

        Cluster[1].Call("PUBLISH news text");
        Assert.That(TimeOfRead(node) + TimeOfRead(node), node.IsLeader ? Is.LessThan(100) : Is.InRange(200, 400));
    }

    [Test]
    [LongInGate]
    public void ALeaderThatFollowsARedis_WaitsForItsSnapshotLikeAFollower()
    {
        SimulatedNode leader = StartStalledSnapshot(1);
        leader.Server.Host.SnapshotPacer.MeasurePace = static _ => 1;
        leader.Call("SETRANGE first 70000 x"); // the next batch makes up for this allocation
        TimeSpan began = Cluster.Now;

        Assert.That(leader.Call($"REPLICAOF {Cluster.AddOutsider().Host} {SimulatedNode.Port}"), Is.EqualTo("OK"));
        Assert.That(leader.Call("GET absent"), Is.EqualTo("nil"));

        Assert.That((Cluster.Now - began).TotalMilliseconds, Is.InRange(200, 400));
    }

    [Test]
    [LongInGate]
    public void FinishingASnapshot_BlocksTheApplyLoop_OnlyUntilItsEnd()
    {
        SimulatedNode node = StartStalledSnapshot(1);
        var host = node.Server.Host;
        bool hasReturned = false;
        node.Post(() => host.ApplyLoop.Post(() =>
        {
            host.SnapshotPacer.Finish();
            hasReturned = true;
        }));
        Cluster.RunFor(100);
        Assert.That(hasReturned, Is.False);

        node.StallSnapshotWriting(false);

        Cluster.RunUntil(() => hasReturned, TimeSpan.FromSeconds(2));
        Assert.That(host.SnapshotPacer.IsCapturing, Is.False);
    }

    private SimulatedNode StartStalledSnapshot(int id)
    {
        Start();
        Assert.That(Cluster[1].Call("SETRANGE filler 9000000 x"), Is.EqualTo("9000001"), "more than is queued");
        Cluster.Converge();
        SimulatedNode node = Cluster[id];
        node.Server.Host.SnapshotPacer.MeasurePace = static _ => 0;
        node.StallSnapshotWriting();
        Assert.That(node.Call("BGSAVE"), Does.StartWith("Background saving"));
        Cluster.RunFor(200);
        Assert.That(node.Server.Host.SnapshotPacer.IsCapturing);
        return node;
    }

    private void Start(string policy = "noeviction") => Cluster = SimulatedCluster.Start(
        new ClusterSettings { Memory = Heap, Options = $"--maxmemory 60mb --maxmemory-policy {policy}" });

    private void Owe(long bytes)
    {
        Assert.That(Cluster[1].Call("SET key old"), Is.EqualTo("OK"));
        Backpressure.OnApplied(bytes, pace: 1);
    }

    private void Write(int bytes) => Cluster[1].Post(() => Backpressure.OnWritten(bytes));

    private double TimeOfRead(SimulatedNode node)
    {
        TimeSpan sent = Cluster.Now;
        Assert.That(node.Call("GET absent"), Is.EqualTo("nil"));
        return (Cluster.Now - sent).TotalMilliseconds;
    }
}
