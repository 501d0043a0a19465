using System.Diagnostics.Metrics;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using NUnit.Framework;
using NUnit.Framework.Constraints;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Both edges of a store's size, and of the calls that a node takes.</summary>
internal sealed class FullStoreTests
{
    private const long Megabyte = 1024 * 1024;

    private static readonly RaftTable<string> Jobs = new("jobs");
    private static readonly RaftTable<string> Leases = new("leases");
    private static readonly string Body = new('x', 2000);

    [Test]
    public void AFullStore_RefusesGrowth_AndServesAllElse_AlsoAfterAnElectionAndASnapshot()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new RaftStore { MaxBytes = 200_000 });
        int rows = Fill(cluster[2]);
        Assert.That(cluster[2].Store.Engine.Store.State.Bytes, Is.InRange(197_000, 200_000));
        cluster[2].Call(node => node.TakeSnapshotAsync());
        cluster[1].Crash();
        cluster[2].Restart();
        SimulatedRaftNode<long> node = cluster[2];

        Assert.That(() => node.Write(tx => tx.Set(Jobs, "more", Body)), IsFull);
        Assert.That(() => node.Write(tx => tx.Set(Jobs, "0", Body + Body + Body)), IsFull);
        node.Write(tx => tx.Set(Jobs, "0", Body));
        node.Write(tx => tx.Set(Jobs, "1", $"{Body} taken by a worker"));
        foreach (string holder in (string[])["9", "10"])
            node.Write(tx => Enumerable.Range(0, 20).ToList().ForEach(job => tx.Set(Leases, $"{job}", holder)));

        Assert.That(() => node.Write(tx => tx.Set(Jobs, "tiny", "")), IsFull, "the reserve is not for a large table");
        Assert.That(node.Query(tx => tx.Scan(Jobs).Count()), Is.EqualTo(rows));
        node.Write(tx => tx.Scan(Jobs).Take(5).ToList().ForEach(job => tx.Remove(Jobs, job.Key)));
        node.Write(tx => tx.Set(Jobs, "more", Body));
    }

    [Test]
    public void TheReserve_KeepsHalfForDraining_AndALowerLimitGivesOneButNoSecond()
    {
        LoneStore lone = new();
        lone.Set("jobs", 0, 100, length: 10_000);
        for (int round = 0; round < 2; round++)
        {
            lone.Apply(SizeLimit.EntryFor(500_000 - round));
            lone.Reload();
            int added = Enumerable.Range(0, 1000)
                .Count(table => lone.Set($"{round}/{table}", 0, 1, length: 862) == CommitVerdict.Valid);
            Assert.That(added, Is.EqualTo(round == 0 ? 32 : 0), "rows of 1 KiB");
        }

        Assert.That(lone.Set(StoreItem.RequestTable, 0, 1, lifetime: 1000), Is.EqualTo(CommitVerdict.Full));
        Assert.That(lone.Commit(("cursors", "", 9, 0), ("leases", "0", 9, 1000)), Is.EqualTo(CommitVerdict.Valid));
        Assert.That(lone.Commit(("done", "0", 10_100, 0), ("jobs", "0", null, 0)), Is.EqualTo(CommitVerdict.Valid));
        Assert.That(lone.Set("jobs", 1, 99, length: 10_000), Is.EqualTo(CommitVerdict.Valid));
        lone.Apply(SizeLimit.EntryFor(SizeLimit.Unlimited));
        Assert.That(LoneStore.Save(lone.Store, isDigest: false)[0], Is.EqualTo(2), "the format of release 0.15.0");
    }

    [Test]
    public void ExpiredRows_MakeSpaceInAFullStore()
    {
        LoneStore lone = new();
        lone.Apply(SizeLimit.EntryFor(100_000));
        lone.Set("cache", 0, 9, lifetime: 5, length: 10_000);
        Assert.That(lone.Set("cache", 9, 1, lifetime: 5, length: 10_000), Is.EqualTo(CommitVerdict.Full));

        lone.Time += 5;
        Assert.That(lone.Set("cache", 9, 9, lifetime: 5, length: 10_000), Is.EqualTo(CommitVerdict.Valid));
    }

    /// <summary>Of each heap of 96 MiB, 52 MiB are usable, and the application takes most of that.</summary>
    [Test]
    public void TheLimit_FollowsTheHeapsOfAMajority_AndTheHealthCheckWarnsBefore()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
        {
            long application = (node.Id == 1 ? 48 : 42) * Megabyte;
            node.Heap = () => (96 * Megabyte, application + node.Store.Engine.Store.State.Bytes);
        }

        cluster.RunFor(500);
        Assert.That(cluster[3].Store.Engine.Capacity.Limit, Is.EqualTo(10 * Megabyte), "the small leader is outvoted");
        Assert.That(Health(cluster[1]).Status, Is.EqualTo(HealthStatus.Healthy));

        cluster[2].Write(tx => tx.Set(Jobs, "large", new string('x', 3200 * 1024)));
        cluster.RunFor(500);
        Assert.That(Health(cluster[1]).Description, Does.Contain("this node has memory for 4096 KiB"));
        Assert.That(Health(cluster[2]).Status, Is.EqualTo(HealthStatus.Healthy));

        cluster[3].Crash();
        cluster.RunFor(500);
        Assert.That(Health(cluster[2]).Description, Does.Contain("is full at 4096 KiB").And.Contain("memory"));
        Assert.That(() => cluster[2].Write(tx => tx.Set(Jobs, "second", new string('x', 1 << 20))), IsFull);

        cluster.Nodes.ToList().ForEach(node => node.Heap = () => (8192 * Megabyte, 100 * Megabyte));
        cluster.RunFor(500);
        Assert.That(cluster[2].Store.Engine.Store.Limit, Is.EqualTo(SizeLimit.None));
    }

    [Test]
    public void TheCapacity_LeavesTheHeapsEndFree_WhateverARowReallyTakes([Values(0.5, 1, 3)] double factor)
    {
        const long heap = 1024 * Megabyte;
        CapacityEstimate estimate = new();
        long size = 0;
        while (estimate.Update(size, Use(size)) > size)
            size += Megabyte;

        Assert.That(Use(size).Live, Is.InRange(0.64 * heap, 0.72 * heap));
        long whenFull = estimate.Update(size, Use(size));

        // The history keeps removed rows alive, so the heap stays as it is.
        long drained = size - (50 * Megabyte);
        Assert.That(estimate.Update(drained, Use(size)), Is.EqualTo(whenFull).And.GreaterThan(drained));

        HeapUse Use(long size) => new(heap, (100 * Megabyte) + (long)(factor * size), size);
    }

    [Test]
    public void ASmallStore_MayGrow_AlthoughTheApplicationFillsTheHeap() =>
        Assert.That(new CapacityEstimate().Update(Megabyte, new HeapUse(1024 * Megabyte, 1000 * Megabyte, Megabyte)),
            Is.EqualTo(32 * Megabyte));

    [Test]
    public void AClusterThatAllowsADowngrade_LogsNoLimit_ButIsDegraded()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(
            1, _ => new RaftStore { MaxBytes = 1000 }, options => options with { AllowDowngrade = true });

        cluster[1].Write(tx => tx.Set(Jobs, "a", Body));

        Assert.That(cluster[1].Store.Engine.Store.Limit, Is.EqualTo(SizeLimit.None));
        Assert.That(Health(cluster[1]).Status, Is.EqualTo(HealthStatus.Degraded));
    }

    [Test]
    public void AFullDictionary_RefusesGrowthToo()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new RaftDictionary<string>());
        RaftDictionary<string> dictionary = (RaftDictionary<string>)cluster[1].StateMachine;
        cluster[1].Heap = () => (32 * Megabyte, 32 * Megabyte);
        cluster.RunFor(500);

        cluster[1].Call(_ => dictionary.SetAsync("a", Body));
        Assert.That(() => cluster[1].Call(_ => dictionary.SetAsync("b", new string('x', 1 << 20))), IsFull);
        Assert.That(cluster[1].Call(_ => dictionary.RemoveAsync("a")));
    }

    [Test]
    public void TheMetrics_HaveTheRowsAndBytesOfEachTable_AndTheLimit()
    {
        string name = $"{Guid.NewGuid()}";
        List<string> measured = [];
        using MeterListener listener = new();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.IsObservable && instrument.Meter.Tags?.Any(tag => name.Equals(tag.Value)) == true)
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((instrument, value, tags, _) => measured.Add(
            $"{instrument.Name} {tags.ToArray().FirstOrDefault(tag => tag.Key == "raft.table").Value} {value}"));
        listener.Start();
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(
            1, _ => new RaftStore { MaxBytes = Megabyte }, options => options with { ClusterName = name });

        cluster[1].Call(_ => cluster[1].Store.RunOnceAsync("id", null, tx => tx.Set(Jobs, "key", "value")));
        listener.RecordObservableInstruments();

        Assert.That(measured, Is.SupersetOf((string[])
        [
            "raft.store.rows jobs 1", "raft.store.size jobs 176", "raft.store.rows (requests) 1",
            "raft.store.limit  1048576",
        ]));
    }

    /// <summary>The disks take 400 KB a second, and the timeout is 4 s.</summary>
    [TestCase(100, false)]
    [TestCase(500, true)]
    public void ABurst_CommitsWhatItCanInItsTimeout_AndTheRestIsRefused(int calls, bool isTooMuch)
    {
        using SimulatedNodes<long> cluster =
            SimulatedStores.Start(3, options => options with { Timeout = TimeSpan.FromSeconds(4) });
        cluster.Nodes.ToList().ForEach(node => node.DiskRate = 400_000);
        string value = new('x', 10_000);

        Task<bool>[] outcomes = [.. Enumerable.Range(0, calls)
            .Select(key => cluster[2].BeginTransaction(tx => tx.TryAdd(Jobs, $"{key}", value)))];
        cluster.RunUntil(() => Array.TrueForAll(outcomes, outcome => outcome.IsCompleted));

        int committed = outcomes.Count(outcome => outcome.IsCompletedSuccessfully);
        Assert.That(outcomes.Select(outcome => outcome.Exception?.InnerException).OfType<Exception>(),
            Is.All.InstanceOf<RaftUnavailableException>());
        Assert.That(committed, isTooMuch ? Is.InRange(130, calls - 1) : Is.EqualTo(calls));
        Assert.That(cluster[1].Query(tx => tx.Scan(Jobs).Count()), Is.EqualTo(committed));
    }

    [Test]
    public void ABurstOfManyWindows_Commits_OverALinkWithALongDelay()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(
            3, options => options with { Timeout = TimeSpan.FromSeconds(1) },
            new WorldSettings { LinkDelay = TimeSpan.FromMilliseconds(50) });
        cluster.RunFor(2000);
        string value = new('x', 20_000);

        Task<bool>[] outcomes = [.. Enumerable.Range(0, 250)
            .Select(key => cluster[1].BeginTransaction(tx => tx.TryAdd(Jobs, $"{key}", value)))];

        Assert.That(outcomes.Select(cluster.Await), Is.All.True);
    }

    private static Constraint IsFull =>
        Throws.InstanceOf<RaftUnavailableException>().With.Message.StartsWith("The store is full");

    private static HealthCheckResult Health(SimulatedRaftNode<long> node) => node.Call(running =>
    {
        RaftHealthCheck<long> check = new(running);
        return check.CheckHealthAsync(new() { Registration = new("ready", check, null, null) });
    });

    /// <summary>Returns the number of rows that have fitted.</summary>
    private static int Fill(SimulatedRaftNode<long> node)
    {
        int rows = 0;
        Assert.That(() =>
        {
            for (; rows < 1000; rows++)
                node.Write(tx => tx.Set(Jobs, $"{rows}", Body));
        }, IsFull);
        return rows;
    }
}
