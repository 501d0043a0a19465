using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Nodes of the library on slow and hung disks. The server's tests have the cases that both share.</summary>
internal sealed class SlowDiskTests
{
    private static readonly byte[] Increment = TestCounters.Add(1, 1);

    [Test]
    public void WithSyncsOfThreeSeconds_NobodyIsDeposed_AndTheSurvivorsElect([Values] bool hasWitness)
    {
        using SimulatedNodes<long> cluster = Start(hasWitness);
        long term = TermOf(cluster[1]);
        foreach (SimulatedMachine machine in cluster.Machines)
            machine.SyncTime = TimeSpan.FromSeconds(3);

        for (int count = 1; count <= 3; count++)
            Assert.That(cluster[2].Propose(Increment), Is.EqualTo(count));

        cluster.RunFor(7000);
        Assert.That(TermOf(cluster[1]), Is.EqualTo(term));
        cluster[1].Crash();

        Assert.That(TermOf(cluster.Leader), Is.EqualTo(term + 1));
        Assert.That(cluster[2].Propose(Increment), Is.EqualTo(4));
    }

    [TestCase(false, 0, 1)]
    [TestCase(true, 1, 2)]
    public void AStallOfTheLeadersDisk_DeposesItOnlyIfAWitnessNeedsIt(bool hasWitness, int elections, int leader)
    {
        using SimulatedNodes<long> cluster = Start(hasWitness);
        long term = TermOf(cluster[1]);
        cluster[1].SyncTime = Timeout.InfiniteTimeSpan;
        TimeSpan began = cluster.Now;

        Assert.That(cluster[2].Propose(Increment), Is.EqualTo(1));

        Assert.That((cluster.Now - began).TotalSeconds, Is.LessThan(hasWitness ? 2.5 : 0.02));
        cluster.RunFor(began + TimeSpan.FromSeconds(3) - cluster.Now);
        Assert.That((TermOf(cluster.Leader) - term, cluster.Leader.Id), Is.EqualTo(((long)elections, leader)));
    }

    [Test]
    public void ANodeWhoseDiskHangs_FailsItsCalls_AndServesAgainWithTheDisk()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: false);
        cluster[1].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[2].Propose(Increment);
        cluster.RunUntil(() => cluster[2].IsLeader || cluster[3].IsLeader);

        Assert.That(() => cluster[1].Read(() => 0), Throws.InstanceOf<RaftUnavailableException>());
        Assert.That(cluster[1].Begin(node => node.IsReady), Is.False);

        cluster[1].SyncTime = TimeSpan.Zero;
        Assert.That(cluster[1].Propose(Increment), Is.EqualTo(2));
    }

    [Test]
    public void ANodeThatHangsWhileClosingItsFiles_CanBeDisposedOf_AndClosesThemLater()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        cluster[1].Propose(Increment);

        // A simulated log has no thread that disposal could wait for, so the disposing thread itself is held.
        cluster[1].HeldThreads.Add("pool");
        Task disposal = cluster[1].Begin(node => node.DisposeAsync().AsTask());
        cluster.RunFor(24_000);
        Assert.That(disposal.IsCompleted, Is.False);

        cluster.RunFor(2000);
        Assert.That(disposal.IsCompletedSuccessfully);
        Assert.That(cluster[1].Messages, Has.One.Contains("stays locked"));
        Assert.That(cluster[1].Node.HasReleasedStateMachine, Is.False);

        cluster[1].HeldThreads.Clear();
        cluster[1].Call(_ => Platform.Delay(TimeSpan.FromSeconds(1)));
        cluster.RunUntil(() => cluster[1].Node.HasReleasedStateMachine);
        cluster[1].Crash();
        cluster[1].Start();
        Assert.That(cluster[1].Propose(Increment), Is.EqualTo(2));
    }

    [Test]
    public void BesideAHungDisk_OnlyItsOwnNodeIsRemoved([Values] bool hasWitness)
    {
        using SimulatedNodes<long> cluster = Start(hasWitness);
        cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[1].Propose(Increment);

        Assert.That(
            () => cluster[2].Call(node => node.RemoveAsync(cluster[1].Node.NodeId)),
            Throws.Exception.Message.Contains("no majority"));

        cluster[3].MayFail = true; // as a removed node does
        cluster[2].Call(node => node.RemoveAsync(cluster[3].Node.NodeId));
        Assert.That(cluster[2].Propose(Increment), Is.EqualTo(2));
    }

    [Test]
    public void AFollowerWhoseDiskHasRecovered_RemovesAMemberOnceItLeads()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: false);
        int[] voters = [.. cluster.Nodes.Select(node => node.Node.NodeId)];
        cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[1].Propose(Increment);
        cluster.RunFor(7000);
        Assert.That(cluster[3].Call(node => new DiskSurvey(node.Member.Replica).RunAsync(voters))[voters[2]],
            Is.EqualTo(DiskState.Stalled));

        cluster[3].SyncTime = TimeSpan.Zero;
        cluster.RunFor(3000);
        cluster[3].Call(node => node.HandOverToAsync(node.NodeId));
        cluster[2].MayFail = true; // as a removed node does
        cluster[3].Call(node => node.RemoveAsync(voters[1]));

        Assert.That(cluster[3].Node.Members, Has.Count.EqualTo(2));
    }

    /// <summary>A snapshot acknowledges entries too, although they still wait for the log's thread.</summary>
    [Test]
    [LongInGate]
    public void ADiskSlowerThanTheCallers_DoesNotFillTheHeap(
        [Values(1, 2)] int slow, [Values(200_000, 100_000_000)] int snapshotInterval)
    {
        using SimulatedNodes<long> cluster = StartWithSmallQueues(snapshotInterval);
        cluster[slow].DiskRate = 500_000;
        byte[] entry = [.. Increment, .. new byte[50_000]];
        for (int count = 1; count <= 200; count++)
        {
            Assert.That(cluster[3].Propose(entry), Is.EqualTo(count));
            Assert.That(cluster[slow].Node.Member.Replica.Files!.Log!.UnwrittenBytes, Is.LessThan(2_500_000));
            cluster.RunFor(25);
        }

        Assert.That(cluster[1].IsLeader, "a disk that is two seconds behind only slows the callers");
    }

    /// <summary>
    /// The node keeps falling behind the leader's log. It holds at most a full backlog of 1 MiB, and what the leader
    /// sends after one snapshot.
    /// </summary>
    [Test]
    [LongInGate]
    public void SnapshotsSentToASlowDisk_DoNotFillTheHeap([Values(1, 2)] int slow)
    {
        using SimulatedNodes<long> cluster = StartWithSmallQueues(snapshotInterval: 200_000);
        cluster[slow].DiskRate = 150_000;
        byte[] entry = [.. Increment, .. new byte[50_000]];
        for (int count = 1; count <= 600; count++)
        {
            Assert.That(cluster[3].Propose(entry), Is.EqualTo(count));
            Assert.That(cluster[slow].Node.Member.Replica.Files!.Log!.UnwrittenBytes, Is.LessThan(2_500_000));
            cluster.RunFor(25);
        }

        Assert.That(cluster[slow].Node.Member.Replica.Snapshots.ReceivedCount, Is.GreaterThan(1));
        cluster.RunFor(20_000);
        Assert.That(cluster[slow].Propose(Increment), Is.EqualTo(601), "the node catches up");
    }

    /// <summary>The leader's disk has half of its rate for a while, as during a snapshot.</summary>
    [Test]
    [LongInGate]
    public void ABulkLoadOnEqualDisks_DeposesNobody()
    {
        using SimulatedNodes<long> cluster = StartWithSmallQueues(snapshotInterval: 100_000_000);
        long term = TermOf(cluster[1]);
        cluster[2].DiskRate = 1_000_000;
        cluster[3].DiskRate = 1_000_000;
        byte[] entry = [.. Increment, .. new byte[50_000]];
        for (int count = 1; count <= 200; count++)
        {
            cluster[1].DiskRate = count < 80 ? 500_000 : 1_000_000;
            Assert.That(cluster[3].Propose(entry), Is.EqualTo(count));
        }

        Assert.That(TermOf(cluster.Leader), Is.EqualTo(term));
    }

    [Test]
    public void AHungStateMachine_HandsOverOnlyToAWorkingDisk()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: false);
        cluster[1].Propose(Increment);
        _ = cluster[1].Begin(
            node => node.ReadAsync(() => Platform.TryWait(new Completion().Task, TimeSpan.FromMinutes(1))));
        cluster.RunFor(100);
        cluster[2].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        _ = cluster[1].Begin(node => node.ProposeAsync(Increment));

        cluster.RunFor(22_000);

        Assert.That(cluster[1].Messages, Has.Some.Contains("The state machine has been"));
        Assert.That(cluster[1].Messages, Has.None.Contains("Transferring leadership"));
        cluster[3].SyncTime = TimeSpan.Zero;
        cluster.RunFor(22_000);
        Assert.That(cluster[3].IsLeader);
    }

    [Test]
    public void OneLargeEntryOnTheLeadersSlowDisk_DelaysAndDeposesNobody()
    {
        using SimulatedNodes<long> cluster = StartWithSmallQueues(snapshotInterval: 100_000_000);
        cluster[1].DiskRate = 300_000;
        cluster[1].Propose([.. Increment, .. new byte[800_000]]);
        cluster[1].Propose([.. Increment, .. new byte[1_500_000]]);
        TimeSpan began = cluster.Now;

        cluster[1].Propose(Increment);

        Assert.That((cluster.Now - began).TotalMilliseconds, Is.LessThan(50));
        cluster.RunFor(9000);
        Assert.That(cluster[1].IsLeader);
    }

    [Test]
    public void ALeaderWhoseSlowDiskIsOnlyALittleSlower_Stays()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: false);
        long term = TermOf(cluster[1]);
        cluster[1].SyncTime = TimeSpan.FromSeconds(8);
        cluster[2].SyncTime = TimeSpan.FromSeconds(6);
        cluster[3].SyncTime = TimeSpan.FromSeconds(6);
        cluster[1].Propose(Increment);
        cluster.RunFor(3000);
        Assert.That((cluster[1].IsLeader, TermOf(cluster[1])), Is.EqualTo((true, term)));
    }

    [Test]
    public void ASecondTransfer_IsRefused_WhileTheFirstWaitsForADisk()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: false);
        cluster[2].SyncTime = TimeSpan.FromMilliseconds(100);
        cluster[1].Propose(Increment);
        Task<string?> first = BeginTransfer(cluster, to: 2);
        cluster.RunFor(20);
        Assert.That(cluster.Await(BeginTransfer(cluster, to: 3)), Is.EqualTo("transfer already in progress"));
        Assert.That(cluster.Await(first), Is.Null);
    }

    [Test]
    public void IfOnlyAWitnessHasAWorkingDisk_NoTransferBegins()
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: true);
        cluster[2].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[1].Propose(Increment);
        cluster.RunFor(5000);
        Assert.That(cluster[1].Call(node => node.Membership.TransferLeadershipAsync(0)), Does.Contain("is no voter"));
    }

    [Test]
    [LongInGate]
    public void ALeaderWithAWrongClock_Stays_IfNoMajorityCouldSaveItsVotes()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(4, _ => new TestCounters());
        cluster[3].SyncTime = Timeout.InfiniteTimeSpan;
        cluster[4].SyncTime = Timeout.InfiniteTimeSpan;
        _ = cluster[1].Begin(node => node.ProposeAsync(Increment));
        cluster.RunFor(5000);
        cluster[1].ClockSkew = TimeSpan.FromHours(1);
        cluster.RunFor(8000);
        Assert.That(cluster[1].Messages, Has.Some.Contains("No other node can lead now"));
        Assert.That(cluster[1].IsLeader);
    }

    [Test]
    [LongInGate]
    public void AVoterThatReceivesALongSnapshot_DoesNotCountAsStalled()
    {
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            3, _ => new ScriptedMachine { OnSave = snapshot => snapshot.Write(new byte[1_000_000]) },
            options => options with
            {
                Timeout = TimeSpan.FromSeconds(40),
                Raft = options.Raft with { MaxSnapshotChunkBytes = 1024 },
            });
        cluster[3].Crash();
        cluster[1].Propose(1);
        cluster[1].Call(node => node.Member.Replica.Snapshots.TakeAsync(keepsTail: false));
        cluster.Network.Throttle(1, 3, bytesPerSecond: 80_000);
        cluster[3].Start();
        cluster.RunFor(2000);

        cluster[2].MayFail = true; // as a removed node does
        TimeSpan began = cluster.Now;
        cluster[1].Call(node => node.RemoveAsync(cluster[2].Node.NodeId));
        Assert.That((cluster.Now - began).TotalSeconds, Is.GreaterThan(8), "the snapshot outlasts a check of disks");
    }

    [Test]
    public void AFullLeader_Stays_IfOnlyAWitnessHasAWorkingDisk([Values] bool isVoterStalled)
    {
        using SimulatedNodes<long> cluster = Start(hasWitness: true);
        cluster[2].SyncTime = isVoterStalled ? Timeout.InfiniteTimeSpan : TimeSpan.Zero;
        cluster[1].Propose(Increment);
        cluster.RunFor(6000);
        cluster[1].Disk.ReportedFreeBytes = 0;
        cluster.RunFor(10_000);

        Assert.That(cluster[1].IsLeader, Is.EqualTo(isVoterStalled));
        Assert.That(cluster[1].Messages, Has.Exactly(isVoterStalled ? 0 : 1).Contains("has room on its disk"));
    }

    private static Task<string?> BeginTransfer(SimulatedNodes<long> cluster, int to) =>
        cluster[1].Begin(node => node.Membership.TransferLeadershipAsync(cluster[to].Node.NodeId));

    /// <summary>A follower that has fallen behind holds two full appends, which are 4 MiB by default.</summary>
    private static SimulatedNodes<long> StartWithSmallQueues(int snapshotInterval) => SimulatedNodes.Start(
        3, _ => new TestCounters(), options => options with
        {
            SnapshotInterval = snapshotInterval,
            Raft = options.Raft with { MaxUnappliedBytes = 500_000, MaxAppendBytes = 500_000 },
        });

    private static long TermOf(SimulatedRaftNode<long> node) => node.Node.Member.State.Term;

    private static SimulatedNodes<long> Start(bool hasWitness) => SimulatedNodes.Start(3, _ => new TestCounters(),
        options => options with
        {
            Timeout = TimeSpan.FromSeconds(20),
            Members = hasWitness ? [.. options.Members.Take(2)] : options.Members,
            Role = hasWitness && options.Address == options.Members[2] ? MemberRole.Witness : options.Role,
        });
}
