using NUnit.Framework;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>
/// Raft.Storage nodes under process, disk and connection faults. All apply the same entries, an acknowledged proposal
/// takes effect exactly once, reads see acknowledged writes, and calls at a running node complete. The Soak target
/// tries new seeds.
/// </summary>
[Parallelizable(ParallelScope.All)]
public sealed class NodeSimulationTests
{
    [Test]
    [Category("Long")]
    [Category(ScheduleProperty.Category)]
    public void NodesAreSafeAndLiveUnderFaults([Range(0, NodeWorldSettings.Kinds - 1)] int kind) =>
        NodeSchedule.Property(kind).Check(TestScale.Of(6), part: NodeWorldSettings.Kinds + kind);

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void NodesAreSafeAndLiveUnderFaults_WithEachKindOfStateMachine(
        [Range(0, NodeWorldSettings.Kinds - 1)] int kind) => NodeSchedule.Property(kind).Check(1, part: kind);

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void NodesAreSafeAndLive_WhenFaultsHitTheirRecovery([Range(0, NodeWorldSettings.Kinds - 1)] int seed)
    {
        using NodeWorld world = new(NodeWorldSettings.Draw(seed) with
        {
            Nodes = 3,
            FaultInterval = 400,
            CallInterval = 30,
            RepeatsFaults = true,
        });
        world.RunFor(NodeWorld.FaultyMilliseconds);

        Assert.That(world.Finish, Throws.Nothing);
        Assert.That(world.RepeatedFaults, Is.Positive);
    }

    [Test]
    public void WithoutFaultsRepliesAreNotDelayed() =>
        Assert.That(NodeWorld.Play(new NodeWorldSettings(1) { FaultInterval = 0 }), Is.Null);

    [TestCase(3, 1.25)]
    [TestCase(5, 2.25)]
    public void OnSlowLinks_NoCallWaitsForAnothersRoundTrip(int nodes, double atFollower)
    {
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(60);
        using NodeWorld world = new(new NodeWorldSettings(2)
        {
            Nodes = nodes,
            FaultInterval = 0,
            LinkDelay = roundTrip / 2,
            NetworkLatency = TimeSpan.Zero,
            SlowSync = TimeSpan.Zero,
            SnapshotInterval = 1_000_000,
            HasOnlyShortWrites = true,
        });
        world.RunFor(2000);
        List<(bool Leads, bool IsRead, double RoundTrips)> calls = [];
        foreach (CheckedNode node in world.Nodes)
            node.Clients.Succeeded = (isRead, time) => calls.Add((node.IsLeader, isRead, time / roundTrip));

        world.RunFor(1500);
        Assert.That(Median(leads: true, isRead: false), Is.InRange(1, 1.25));
        Assert.That(Median(leads: true, isRead: true), Is.InRange(1, 1.25));
        Assert.That(Median(leads: false, isRead: false), Is.InRange(1, atFollower));
        Assert.That(Median(leads: false, isRead: true), Is.InRange(1, atFollower));

        double Median(bool leads, bool isRead)
        {
            double[] times = [.. calls.Where(call => (call.Leads, call.IsRead) == (leads, isRead))
                .Select(call => call.RoundTrips).Order()];
            return times[times.Length / 2];
        }
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void Proposals_KeepTheirOrderThroughALongOutage([Values(1, 4)] int seed) => Assert.That(
        NodeWorld.Play(new NodeWorldSettings(seed) { FaultInterval = 0, HasLongOutage = true }), Is.Null);

    [Test]
    public void AProposalAtAFollower_TakesOneRoundTrip()
    {
        const int RoundTrip = 60;
        using NodeWorld world = new(new NodeWorldSettings(2)
        {
            FaultInterval = 0,
            CallInterval = 1_000_000,
            NetworkLatency = TimeSpan.Zero,
            SlowSync = TimeSpan.Zero,
            LinkDelay = TimeSpan.FromMilliseconds(RoundTrip / 2),
        });
        world.RunFor(3000);
        LatencyChecks latency = new(world);
        CheckedNode follower = world.Nodes.First(node => !node.IsLeader);

        foreach (CheckedNode reader in world.Nodes)
        {
            Assert.That(latency.AnswerTime([follower], follower.Clients.WriteShort),
                Is.InRange(RoundTrip, RoundTrip + (RoundTrip / 4)));
            Assert.That(latency.AnswerTime([reader], reader.Clients.Read), Is.LessThanOrEqualTo(1.25 * RoundTrip));
        }
    }

    [Test]
    public void AnIdleCluster_KeepsItsLeaderWithFewTicks()
    {
        using NodeWorld world = StartIdle();
        CheckedNode leader = world.Nodes.Single(node => node.IsLeader);
        int before = world.Nodes.Sum(node => node.TickCount);
        world.RunFor(20_000);

        Assert.That(leader.IsLeader);
        Assert.That(world.Nodes.Sum(node => node.TickCount) - before, Is.LessThan(150), "4000 without sleep");
    }

    [Test]
    public void AProposal_DoesNotWaitOutTheIntervalOfAFrozenIdleLeader()
    {
        using NodeWorld world = StartIdle();
        world.Nodes.Single(node => node.IsLeader).Pause();
        long before = world.Ledger.Acknowledged;
        world.Nodes.First(node => !node.IsLeader).Clients.WriteShort();
        world.RunFor(6 * world.Settings.ElectionTimeout);

        Assert.That(world.Ledger.Acknowledged, Is.GreaterThan(before));
    }

    /// <summary>The offsets hit segment headers, records, snapshots and both copies of the metadata.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void DamageOnAllDisks_IsRepairedBeforeAPowerFailure([Range(1, 4)] int seed)
    {
        using NodeWorld world = new(
            new NodeWorldSettings(seed) { FaultInterval = 0, CallInterval = 60, SnapshotInterval = 1_000_000 });
        world.RunFor(2000);
        foreach (int offset in (int[])[20, 4096 + 20])
        {
            Array.ForEach(world.Nodes, node => node.FlipBits(offset));
            world.RunFor(8000); // a segment that was being written needs a second pass
        }

        Array.ForEach(world.Nodes, node => node.Crash(CrashKind.Lost));

        Assert.That(world.Finish, Throws.Nothing);
    }

    [Test]
    public void ARead_SurvivesALeaderChange()
    {
        using NodeWorld world = new(new NodeWorldSettings(1) { FaultInterval = 0 });
        world.RunFor(2000);
        CheckedNode leader = world.Nodes.First(node => node.IsLeader);
        ReadRequest<long> request = new(static () => 0);
        CheckedNode follower = world.Nodes.First(node => node != leader);
        NodeMember member = follower.Node.Member;
        follower.Run(() => member.Step(server => member.Read(server, new Queue<Request>([request]))));
        leader.Crash(CrashKind.Killed);
        world.RunFor(3000);

        Assert.That(request.Verdict, Is.EqualTo(Verdict.Done));
    }

    /// <summary>
    /// Repeated connection resets, as by a middlebox, may change the leader but must not stop service.
    /// </summary>
    [Test]
    [Category("Long")]
    [Category("Nightly")]
    public void ResetsOfConnections_DoNotStopTheCluster([Range(1, 2)] int seed)
    {
        using NodeWorld world = new(new NodeWorldSettings(seed) { FaultInterval = 0, CallInterval = 60 });
        world.RunFor(2000);
        (TimeSpan since, TimeSpan longest) = (world.Now, TimeSpan.Zero);
        foreach (CheckedNode node in world.Nodes)
            node.Clients.Succeeded = (_, _) => EndSilence();

        for (TimeSpan end = world.Now + TimeSpan.FromSeconds(20); world.Now < end;)
        {
            world.Network.Reset(world.Random.Next(1, 4), world.Random.Next(1, 4));
            world.RunFor(world.Random.Next(20, 300));
        }

        EndSilence();
        Assert.That(longest, Is.LessThan(TimeSpan.FromSeconds(1)), "the time without an answer");

        void EndSilence() => (longest, since) = (world.Now - since > longest ? world.Now - since : longest, world.Now);
    }

    private static NodeWorld StartIdle()
    {
        NodeWorld world = new(
            new NodeWorldSettings(2) { FaultInterval = 0, CallInterval = 100_000_000, IdleHeartbeats = 20 });
        world.RunFor(3000);
        return world;
    }
}
