using NUnit.Framework;
using Raft.Storage.Node;
using SimulatedProcess = Raft.Core.Tests.Harness.SimulatedProcess;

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
    public void NodesAreSafeAndLiveUnderFaults_WithEachKindOfStateMachine(
        [Range(0, NodeWorldSettings.Kinds - 1)] int kind) => NodeSchedule.Property(kind).Check(1, part: kind);

    [Test]
    public void WithoutFaultsRepliesAreNotDelayed() =>
        Assert.That(NodeWorld.Play(new NodeWorldSettings(1) { FaultInterval = 0 }), Is.Null);

    [TestCase(3, 1.25)]
    [TestCase(5, 2.25)]
    public void OnSlowLinks_NoCallWaitsForAnothersRoundTrip(int nodes, double atFollower)
    {
        const int roundTrip = 60;
        using NodeWorld world = new(new NodeWorldSettings(2)
        {
            Nodes = nodes,
            FaultInterval = 0,
            Distance = roundTrip / 2,
            MaxLatency = 0,
            SlowSync = 2,
            SnapshotInterval = 1_000_000,
            HasOnlyShortWrites = true,
        });
        world.Run(2000);
        List<(bool Leads, bool IsRead, double RoundTrips)> calls = [];
        foreach (SimulatedProcess node in world.Nodes)
            node.Clients.Succeeded = (isRead, time) => calls.Add((node.Leads, isRead, (double)time / roundTrip));

        for (int i = 0; i < 1500; i++)
        {
            world.Run(1);
            Array.ForEach(world.Nodes, node => node.Clients.CollectResults());
        }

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
    public void Proposals_KeepTheirOrderThroughALongOutage([Values(1, 4)] int seed) => Assert.That(
        NodeWorld.Play(new NodeWorldSettings(seed) { FaultInterval = 0, HasLongOutage = true }), Is.Null);

    [TestCase(NodeCodec.FollowerCommitVersion, 1)]
    [TestCase(NodeCodec.EscapesVersion, 2)]
    public void AProposalAtAFollower_TakesOneRoundTripOnceAllAreUpgraded(int protocol, int roundTrips)
    {
        const int RoundTrip = 60;
        using NodeWorld world = new(new NodeWorldSettings(2)
        {
            FaultInterval = 0,
            CallInterval = 1_000_000,
            MaxLatency = 0,
            SlowSync = 2,
            Distance = RoundTrip / 2,
            Protocol = protocol,
        });
        world.Run(3000);
        LatencyChecks latency = new(world);
        SimulatedProcess follower = world.Nodes.First(node => !node.Leads);

        foreach (SimulatedProcess reader in world.Nodes)
        {
            Assert.That(latency.AnswerTime([follower], follower.Clients.WriteShort),
                Is.InRange(roundTrips * RoundTrip, (roundTrips * RoundTrip) + (RoundTrip / 4)));
            Assert.That(latency.AnswerTime([reader], reader.Clients.Read), Is.LessThanOrEqualTo(1.25 * RoundTrip));
        }
    }

    [Test]
    public void AnIdleCluster_KeepsItsLeaderWithFewTicks()
    {
        using NodeWorld world = StartIdle();
        SimulatedProcess leader = world.Nodes.Single(node => node.Leads);
        int before = world.Nodes.Sum(node => node.TickCount);
        world.Run(20_000);

        Assert.That(leader.Leads);
        Assert.That(world.Nodes.Sum(node => node.TickCount) - before, Is.LessThan(150), "4000 without sleep");
    }

    [Test]
    public void AProposal_DoesNotWaitOutTheIntervalOfAFrozenIdleLeader()
    {
        using NodeWorld world = StartIdle();
        world.Nodes.Single(node => node.Leads).Pause(10_000);
        long before = world.Ledger.Acknowledged;
        SimulatedCallers callers = world.Nodes.First(node => !node.Leads).Clients;
        callers.WriteShort();
        world.Run(6 * world.Settings.ElectionTimeout);
        callers.CollectResults();

        Assert.That(world.Ledger.Acknowledged, Is.GreaterThan(before));
    }

    /// <summary>The offsets hit segment headers, records, snapshots and both copies of the metadata.</summary>
    [Test]
    public void DamageOnAllDisks_IsRepairedBeforeAPowerFailure([Range(1, 4)] int seed)
    {
        using NodeWorld world = new(
            new NodeWorldSettings(seed) { FaultInterval = 0, CallInterval = 60, SnapshotInterval = 1_000_000 });
        world.Run(2000);
        foreach (int offset in (int[])[20, 4096 + 20])
        {
            Array.ForEach(world.Nodes, node => node.FlipBits(offset));
            world.Run(4000);
        }

        Array.ForEach(world.Nodes, node => node.Crash(CrashKind.Lost));

        Assert.That(world.Finish, Throws.Nothing);
    }

    [Test]
    public void ARead_SurvivesALeaderChange()
    {
        using NodeWorld world = new(new NodeWorldSettings(1) { FaultInterval = 0 });
        world.Run(2000);
        SimulatedProcess leader = world.Nodes.First(node => node.Leads);
        ReadRequest<long> request = new(static () => 0);
        world.Nodes.First(node => node != leader)
            .Do(member => member.Step(server => member.Read(server, new Queue<Request>([request]))));
        leader.Crash(CrashKind.Killed);
        world.Run(3000);

        Assert.That(request.Verdict, Is.EqualTo(Verdict.Done));
    }

    /// <summary>
    /// Repeated connection resets, as by a middlebox, may change the leader but must not stop service.
    /// </summary>
    [Test]
    [Category("Long")]
    public void ResetsOfConnections_DoNotStopTheCluster([Range(1, 5)] int seed)
    {
        using NodeWorld world = new(new NodeWorldSettings(seed) { FaultInterval = 0, CallInterval = 60 });
        world.Run(2000);
        long acknowledged = 0, since = world.Now, longest = 0;
        for (long reset = world.Now; world.Now < 22_000; world.Run(1))
        {
            if (world.Now >= reset)
            {
                reset = world.Now + world.Random.Next(20, 300);
                (int a, int b) = (world.Random.Next(1, 4), world.Random.Next(1, 4));
                world[a].Links!.Break(b);
                world[b].Links!.Break(a);
            }

            if (world.Ledger.Acknowledged != acknowledged)
                (acknowledged, since) = (world.Ledger.Acknowledged, world.Now);

            longest = Math.Max(longest, world.Now - since);
        }

        Assert.That(longest, Is.LessThan(1000), "milliseconds without an answer");
    }

    private static NodeWorld StartIdle()
    {
        NodeWorld world = new(
            new NodeWorldSettings(2) { FaultInterval = 0, CallInterval = 100_000_000, IdleHeartbeats = 20 });
        world.Run(3000);
        return world;
    }
}
