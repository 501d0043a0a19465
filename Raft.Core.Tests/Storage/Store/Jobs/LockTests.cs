using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

internal sealed class LockTests
{
    private static readonly TimeSpan LeaseTime = TimeSpan.FromSeconds(8);

    [Test]
    public void ALock_RenewsItself_AndItsWaitersWriteNothing_AndGetItInOrder()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        RaftLock held = cluster.Await(Lock(cluster[1]));
        Release(cluster[2], cluster.Await(Lock(cluster[2], "do")));
        List<(SimulatedRaftNode<long> Node, Task<RaftLock> Lock)> waiters = [];
        foreach (int id in (int[])[3, 2, 1, 3])
        {
            waiters.Add((cluster[id], Lock(cluster[id])));
            cluster.RunFor(100);
        }

        long applied = cluster[1].Applied;
        cluster.RunFor(20_000);
        Assert.That(cluster[1].Applied - applied, Is.InRange(6, 10), "the renewals");
        SimulatedRaftNode<long> holder = cluster[1];
        for (int turn = 0; turn < waiters.Count; turn++)
        {
            Assert.That(held.Lost.IsCancellationRequested, Is.False);
            Assert.That(waiters.Count(waiter => waiter.Lock.IsCompleted), Is.EqualTo(turn));
            Release(holder, held);
            cluster.RunFor(20);
            Assert.That((held.Lost.IsCancellationRequested, waiters[turn].Lock.IsCompleted), Is.EqualTo((true, true)));
            RaftLock next = cluster.Await(waiters[turn].Lock);
            Assert.That(next.Fence, Is.GreaterThan(held.Fence));
            (holder, held) = (waiters[turn].Node, next);
        }

        Release(holder, held);
        Assert.That(holder.Store.Engine.Snapshot.Bytes, Is.Zero);
    }

    [Test]
    public void Lost_FiresBeforeAnotherGetsTheLock_EvenIfTheClocksJump([Values(1, 3)] int holder)
    {
        using ClusterCounters counters = new();
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, counters.Configure);
        CancellationToken lost = cluster.Await(Lock(cluster[holder])).Lost;
        Task<RaftLock> waiter = Lock(cluster[2]);
        cluster.RunFor(3000);

        cluster.Network.Isolate(holder);
        TimeSpan began = cluster.Now;
        cluster.Nodes.Where(node => node.Id != holder).ToList().ForEach(node => node.ClockSkew = TimeSpan.FromHours(1));
        cluster.Await(waiter);

        Assert.That((lost.IsCancellationRequested, counters["raft.leases.lost"]), Is.EqualTo((true, 1)));
        Assert.That(cluster.Now - began, Is.LessThan(LeaseTime));
    }

    [Test]
    public void AWaiterThatWasCutOff_DoesNotTakeARenewedLock()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        CancellationToken lost = cluster.Await(Lock(cluster[2])).Lost;
        Task<RaftLock> waiter = Lock(cluster[3]);
        cluster.RunFor(100);

        cluster.Network.Isolate(3);
        cluster.RunFor(LeaseTime * 1.2);
        cluster.Network.Heal();
        cluster.RunFor(LeaseTime * 2);

        Assert.That((lost.IsCancellationRequested, waiter.IsCompleted), Is.EqualTo((false, false)));
    }

    [Test]
    public void ALock_OutlastsAnElection()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        RaftStore store = cluster[2].Store;
        CancellationToken lost = cluster[2].Call(_ => store.LockAsync("door")).Lost;
        cluster.RunFor(3000);

        cluster[1].Crash();
        cluster.RunFor(20_000);

        Assert.That(lost.IsCancellationRequested, Is.False);
    }

    [TestCase(false, 0.05)]
    [TestCase(true, 2.05)]
    public void WaitersThatAreGone_DelayTheNextOneLittle(bool haveCrashed, double maxSeconds)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        using CancellationTokenSource cancellation = new();
        RaftLock held = cluster.Await(Lock(cluster[1]));
        Task[] gone = [.. Enumerable.Range(0, 5).Select(_ => Lock(cluster[3], "door", cancellation.Token))];
        cluster.RunFor(100);
        Task<RaftLock> waiter = Lock(cluster[2]);
        if (haveCrashed)
            cluster[3].Crash();
        else
            cluster[3].Run(cancellation.Cancel);

        cluster.RunFor(100);
        Release(cluster[1], held);
        cluster.RunFor(TimeSpan.FromSeconds(maxSeconds));

        Assert.That(waiter.IsCompletedSuccessfully);
        Assert.That(gone.Select(call => call.IsCanceled), Has.All.EqualTo(!haveCrashed));
    }

    [Test]
    public void ACancellationDuringTheCommit_LeavesTheLockFree()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        using CancellationTokenSource cancellation = new();
        Task<RaftLock> call = Lock(cluster[2], "door", cancellation.Token);

        cluster[2].Run(cancellation.Cancel);
        cluster.RunFor(100);

        Assert.That((call.IsCanceled, cluster[1].Store.Engine.Snapshot.Bytes), Is.EqualTo((true, 0)));
    }

    [Test]
    public void TheFence_RisesAcrossARestore()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        Release(cluster[1], cluster.Await(Lock(cluster[1])));
        using MemoryStream backup = new();
        cluster[2].Call(node => node.BackupAsync(backup));
        Release(cluster[1], cluster.Await(Lock(cluster[1])));
        long before = cluster.Await(Lock(cluster[1])).Fence;

        cluster[2].RestoreAlone(cluster, backup);

        Assert.That(cluster.Await(Lock(cluster[2])).Fence, Is.GreaterThan(before));
    }

    private static Task<RaftLock> Lock(
        SimulatedRaftNode<long> node, string name = "door", CancellationToken cancellation = default) =>
        node.Begin(_ => node.Store.LockAsync(name, LeaseTime, cancellation));

    private static void Release(SimulatedRaftNode<long> node, RaftLock held) =>
        node.Call(_ => held.DisposeAsync().AsTask());
}
