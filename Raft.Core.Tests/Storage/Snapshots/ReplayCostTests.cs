using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Snapshots;

/// <summary>A node with a short log takes a snapshot when that log would take long to replay.</summary>
internal sealed class ReplayCostTests
{
    public enum SaveFault
    {
        InSave,
        InCapture,
        InBackground,
        WritesNothing,
    }

    [TestCase(0, 5)]
    [TestCase(2, 20)]
    public void SlowCommands_CauseASnapshot_AfterFiveSecondsOrTenTimesItsCost(int saveSeconds, int limitSeconds)
    {
        using SimulatedNodes<int> cluster = Start(saveSeconds);
        Assert.That(SnapshotIndexAfter(cluster, seconds: 4), Is.Zero);
        long first = SnapshotIndexAfter(cluster, seconds: 1);
        Assert.That(first, Is.Positive);

        Assert.That(SnapshotIndexAfter(cluster, limitSeconds - 1), Is.EqualTo(first));
        Assert.That(SnapshotIndexAfter(cluster, seconds: 1), Is.EqualTo(first + 2));
    }

    [TestCase(40, true)]
    [TestCase(3600, false)]
    public void Disposal_WaitsForASlowSnapshot_ButNotForEver(int saveSeconds, bool isReleased)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new SlowMachine(saveSeconds));
        cluster[1].Propose(6);
        cluster.RunFor(1000);
        Task disposal = cluster[1].Begin(node => node.DisposeAsync().AsTask());
        cluster.RunFor(38_000);
        Assert.That(disposal.IsCompleted, Is.False);

        cluster.RunFor(600_000);
        Assert.That(disposal.IsCompletedSuccessfully);
        Assert.That(cluster[1].Node.HasReleasedStateMachine, Is.EqualTo(isReleased));
        cluster[1].Crash();
    }

    [Test]
    public void SlowReadsAndIdleTime_CauseNone()
    {
        using SimulatedNodes<int> cluster = Start(saveSeconds: 0);
        Task<bool> read = cluster[1].Begin(
            node => node.ReadLocalAsync(() => Platform.TryWait(node.Completion, TimeSpan.FromSeconds(20))));
        cluster[1].Propose(0);
        cluster.Await(read);
        cluster.RunFor(20_000);

        Assert.That(SnapshotIndexAfter(cluster, seconds: 0), Is.Zero);
    }

    [Test]
    public void AnUnlimitedInterval_KeepsSnapshotsOff()
    {
        using SimulatedNodes<int> cluster = Start(saveSeconds: 0, interval: long.MaxValue);
        Assert.That(SnapshotIndexAfter(cluster, seconds: 20), Is.Zero);
    }

    [Test]
    public void AStateMachineWithoutSave_GoesOn_AndIsAskedLessAndLessOften([Values] SaveFault fault)
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new UnsavedMachine(fault));
        cluster[1].Propose(6);
        cluster.RunFor(40_000);

        Assert.That(cluster[1].Propose(0), Is.EqualTo(2));
        Assert.That(cluster[1].Messages, Has.Exactly(4).StartsWith("No snapshot was taken"), "at 0, 5, 15 and 35 s");
        Assert.That(cluster[1].Node.Member.Replica.Snapshots.IsOverdue, Is.False);
    }

    [Test]
    public void AStateMachineWhoseSaveIsEmpty_KeepsItsStateThroughARestart()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new UnsavedMachine(SaveFault.WritesNothing));
        cluster[1].Propose(6);
        cluster.RunFor(1000);
        cluster[1].Stop();
        cluster[1].Start();

        Assert.That(cluster[1].Propose(0), Is.EqualTo(2));
    }

    [Test]
    public void EarlySnapshotsThatFail_DoNotPostponeTheRegularOne()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(
            1, _ => new UnsavedMachine(SaveFault.WritesNothing), options => options with { SnapshotInterval = 10_000 });
        cluster[1].Propose(6);
        cluster[1].Propose(new byte[6000]);
        cluster.RunFor(7000);
        Assert.That(cluster[1].Messages, Has.Some.StartsWith("No snapshot was taken"));

        cluster[1].Propose(new byte[6000]);
        cluster.RunFor(1000);
        Assert.That(cluster[1].Node.Member.Replica.Snapshots.Latest.Last.Index, Is.Positive);
    }

    [Test]
    public void AStateMachineWithoutSave_StopsWhenItsLogNeedsASnapshot()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(
            1, _ => new UnsavedMachine(SaveFault.InSave), options => options with { SnapshotInterval = 10_000 });
        cluster[1].MayFail = true;
        cluster[1].Propose(6);
        cluster.RunFor(1000);
        cluster[1].Propose(new byte[20_000]);
        cluster.RunUntil(() => cluster[1].Node.Completion.IsCompleted);

        Assert.That(cluster[1].Node.Completion.Exception?.InnerException, Is.TypeOf<NotSupportedException>());
    }

    [Test]
    public void TheWaitOfASnapshotsSlicesForEntries_IsNoPartOfItsCost_NorOfTheNextOnes()
    {
        using SimulatedNodes<int> cluster = Start(saveSeconds: 0);
        ApplyLoop loop = cluster[1].Node.Member.Replica.Loop;
        ReplayCost cost = new(loop, cluster[1].Process!.Time);
        for (int round = 0; round < 2; round++)
        {
            // The snapshot waits three seconds for an entry, and then takes one. So ten seconds of entries may follow.
            cost.OnCapturing();
            _ = cluster[1].Begin(node => node.ProposeAsync(new byte[] { 3 }));
            cluster.RunFor(100);
            cluster[1].Call(_ => Platform.RunLong(() => loop.InvokeInSlices(() => true, mustPause: () => false)));
            cluster.RunFor(1000);
            cost.OnWritten();

            cluster[1].Propose(6);
            Assert.That(cost.IsTooHigh, Is.False);
            cluster[1].Propose(2);
            Assert.That(cost.IsTooHigh);
        }
    }

    [Test]
    public void AfterASnapshotHasSucceeded_TheNextFailureIsRetriedAsSoonAsTheFirst()
    {
        ScriptedMachine machine = new() { OnApply = ApplySlowly };
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(1, _ => machine);
        for (int round = 1; round <= 2; round++)
        {
            machine.OnSave = _ => throw new NotSupportedException();
            cluster[1].Propose(1);
            cluster.RunFor(17_000);
            Assert.That(cluster[1].Messages, Has.Exactly(3 * round).StartsWith("No snapshot was taken"));

            machine.OnSave = snapshot => snapshot.WriteByte(0);
            cluster[1].Call(node => node.TakeSnapshotAsync());
        }

        static byte[] ApplySlowly(LogEntry entry)
        {
            Platform.Sleep(6000);
            return [];
        }
    }

    [Test]
    public void ASnapshotThatTheHostRequests_MayBeEmpty()
    {
        using SimulatedNodes<int> cluster = SimulatedNodes.Start(1, _ => new UnsavedMachine(SaveFault.WritesNothing));
        cluster[1].Node.Member.Replica.Snapshots.IsRequested = static () => true;
        Assert.That(SnapshotIndexAfter(cluster, seconds: 0), Is.Positive);
    }

    [Test]
    public void AnOptionalSnapshot_MayBeEmptyOnlyWithNoState()
    {
        Assert.That(OptionalSnapshotIndexOf(new NoState()), Is.Positive);
        Assert.That(OptionalSnapshotIndexOf(new UnsavedMachine(SaveFault.WritesNothing)), Is.Zero);

        static long OptionalSnapshotIndexOf<TResult>(IStateMachine<TResult> machine)
        {
            using SimulatedNodes<TResult> cluster = SimulatedNodes.Start(1, _ => machine);
            SnapshotManager snapshots = cluster[1].Node.Member.Replica.Snapshots;

            // NoState is never slow to replay. A request that ends before the capture has the same effect.
            snapshots.IsRequested = () => !snapshots.IsInProgress;
            cluster[1].Propose(0);
            cluster.RunFor(1000);
            return snapshots.Latest.Last.Index;
        }
    }

    /// <summary>Threads wake at once, so a snapshot costs exactly the time that Save takes.</summary>
    private static SimulatedNodes<int> Start(int saveSeconds, long interval = 1 << 20) => SimulatedNodes.Start(
        1, _ => new SlowMachine(saveSeconds),
        options => options with { Timeout = TimeSpan.FromMinutes(10), SnapshotInterval = interval },
        new WorldSettings { ThreadLatency = TimeSpan.Zero });

    /// <summary>Applies a command, and lets a snapshot that is then due end.</summary>
    private static long SnapshotIndexAfter(SimulatedNodes<int> cluster, int seconds)
    {
        cluster[1].Propose((byte)seconds);
        cluster.RunFor(5000);
        return cluster[1].Node.Member.Replica.Snapshots.Latest.Last.Index;
    }

    /// <summary>As <see cref="SlowMachine"/>, but it counts its commands, and cannot write a snapshot.</summary>
    private sealed class UnsavedMachine(SaveFault fault) : IStateMachine<int>
    {
        private int _count;

        public int Apply(in LogEntry entry)
        {
            Platform.Sleep(TimeSpan.FromSeconds(entry.Payload.Span[0]));
            return ++_count;
        }

        public Action<Stream>? Capture() => fault switch
        {
            SaveFault.InCapture => throw new NotSupportedException(),
            SaveFault.InBackground => Save,
            _ => null,
        };

        public void Save(Stream snapshot)
        {
            if (fault != SaveFault.WritesNothing)
                throw new NotSupportedException();
        }

        public void Restore(Stream snapshot) => throw new NotSupportedException();
    }

    /// <summary>A command is the number of seconds that it takes.</summary>
    private sealed class SlowMachine(int saveSeconds) : IStateMachine<int>
    {
        public int Apply(in LogEntry entry)
        {
            Platform.Sleep(TimeSpan.FromSeconds(entry.Payload.Span[0]));
            return 0;
        }

        public void Save(Stream snapshot)
        {
            Platform.Sleep(TimeSpan.FromSeconds(saveSeconds));
            snapshot.WriteByte(0);
        }

        public void Restore(Stream snapshot)
        {
        }
    }
}
