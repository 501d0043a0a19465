using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>The store with what else a node offers.</summary>
internal sealed class StoreNodeTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");

    [Test]
    public void TheFirstTransaction_WaitsForTheNewCluster()
    {
        using SimulatedNodes<long> cluster = new(3, _ => new RaftStore());
        cluster.Nodes.ToList().ForEach(node => node.Start());

        Task<int>[] sums = [.. cluster.Nodes.Select(node => node.BeginTransaction(tx => tx.Increment(Numbers, "a")))];

        Assert.That(sums.Select(cluster.Await), Is.EquivalentTo([1, 2, 3]));
    }

    [Test]
    public void ATransaction_Commits_WhileAMemberAllowsADowngrade_AndWhileItIsDown()
    {
        using SimulatedNodes<long> cluster = new(3, _ => new RaftStore());
        cluster[3].ConfigureNode = options => options with { AllowDowngrade = true };
        cluster.Form();

        Assert.That(cluster[3].Transact(tx => tx.Increment(Numbers, "a")), Is.EqualTo(1));
        cluster[3].Stop();
        Assert.That(cluster[2].Transact(tx => tx.Increment(Numbers, "a")), Is.EqualTo(2));
    }

    [Test]
    public void ADictionarysCluster_BecomesAStore_AndKeepsItsFormatUntilTheFirstTransaction()
    {
        RaftTable<int> unnamed = new("");
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new RaftDictionary<int>());
        RaftDictionary<int> dictionary = (RaftDictionary<int>)cluster[1].StateMachine;
        cluster[1].Call(_ => dictionary.SetAsync("a", 5));
        cluster[2].Call(node => node.ReadAsync(() => 0));
        cluster[2].Call(node => node.TakeSnapshotAsync());
        cluster[2].CreateStateMachine = _ => new RaftStore();
        cluster[2].Restart();

        Assert.That(cluster[2].Query(tx => tx.GetValueOrDefault(unnamed, "a")), Is.EqualTo(5));
        Assert.That(SnapshotOf(cluster[2].StateMachine), Is.EqualTo(SnapshotOf(dictionary)).And.ItemAt(0).EqualTo(1));
        Assert.That(cluster[2].Transact(tx => tx.Increment(unnamed, "a") + tx.Increment(Numbers, "a")), Is.EqualTo(7));
        Assert.That(cluster[1].Call(_ => dictionary.ListAsync()), Is.EqualTo([new RaftDictionaryItem<int>("a", 6, 2)]));

        static byte[] SnapshotOf(IStateMachine<long> machine)
        {
            using MemoryStream snapshot = new();
            machine.Save(snapshot);
            return snapshot.ToArray();
        }
    }

    [Test]
    public void ALearnerRunsTransactions_AndAWitnessRefusesThem_AndTheStatesAreEqual()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(2);
        cluster[1].Write(tx => tx.Set(Numbers, "a", 1, TimeSpan.FromHours(1)));
        cluster[1].Call(node => node.TakeSnapshotAsync());
        foreach (MemberRole role in (MemberRole[])[MemberRole.Learner, MemberRole.Witness])
        {
            SimulatedRaftNode<long> added = cluster.AddNode();
            added.ConfigureNode = options => options with { Role = role, Members = [cluster[1].Address] };
            added.Start();
            cluster.RunUntil(() => added.SeesAllMembers);
        }

        Assert.That(cluster[3].Transact(tx => tx.Increment(Numbers, "a")), Is.EqualTo(2));
        Assert.That(() => cluster[4].Transact(_ => 1), Throws.InstanceOf<RaftUnavailableException>()
            .With.Message.Contains("witness"));
        StateComparison comparison = cluster[1].Call(node => node.CompareStatesAsync());
        Assert.That((comparison.Agreeing.Count, comparison.Differing.Count), Is.EqualTo((3, 0)));
    }

    [Test]
    public void ARestoreOrARecovery_KeepsItemsExpiriesAndRequests([Values] bool isRestored)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        SimulatedRaftNode<long> survivor = cluster[2];
        Assert.That(RunOnce(), Is.EqualTo(1));
        survivor.Write(tx => tx.Set(Numbers, "brief", 1, TimeSpan.FromMinutes(5)));
        using MemoryStream backup = new();
        survivor.Call(node => node.BackupAsync(backup));
        Array.ForEach([1, 3], id => cluster[id].Destroy());
        if (isRestored)
        {
            survivor.ConfigureNode = options => options with { Members = [options.Address] };
            survivor.Restore(backup);
            survivor.Start();
        }
        else
        {
            cluster.RunFor(3000);
            survivor.Call(node => node.RecoverAloneAsync());
        }

        Assert.That(RunOnce(), Is.EqualTo(1));
        Assert.That(survivor.Transact(tx => tx.Increment(Numbers, "a")), Is.EqualTo(2));
        Assert.That(survivor.Query(tx => tx.Version), Is.GreaterThan(1L << 40), "above all of the old cluster");
        Assert.That(survivor.Query(tx => tx.ContainsKey(Numbers, "brief")));
        survivor.ClockSkew = TimeSpan.FromMinutes(6);
        Assert.That(survivor.Query(tx => tx.ContainsKey(Numbers, "brief")), Is.False);

        int RunOnce() => survivor.Call(_ => survivor.Store.RunOnceAsync("id", null, tx => tx.Increment(Numbers, "a")));
    }

    [Test]
    public void TheMetrics_CountCommitsConflictsRerunsAndWaits()
    {
        string name = $"{Guid.NewGuid()}";
        Dictionary<string, long> counts = [];
        using MeterListener listener = new();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument is Counter<long> && instrument.Meter.Tags?.Any(tag => name.Equals(tag.Value)) == true)
                listener.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((instrument, value, _, _) =>
            counts[instrument.Name] = counts.GetValueOrDefault(instrument.Name) + value);
        listener.Start();
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1, options => options with { ClusterName = name });
        int runs = 0;

        Task<int>[] calls = [.. Enumerable.Range(0, 10).Select(_ => cluster[1].BeginTransaction(tx =>
        {
            runs++;
            return tx.Increment(Numbers, "hot");
        }))];
        Array.ForEach(calls, call => cluster.Await(call));

        Assert.That((counts["raft.store.commits"], counts["raft.store.reruns"]), Is.EqualTo((10, runs - 10)));
        Assert.That(counts["raft.store.conflicts"], Is.InRange(9, runs - 10));
        Assert.That(counts["raft.store.turn.waits"], Is.InRange(1, 10));
    }

    [Test]
    [Category("Threads")]
    public async Task TheTestCluster_RunsEachFunctionTwice_AndKeepsOneRun()
    {
        RaftStore[] stores = new RaftStore[3];
        await using RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(3, node => stores[node] ??= new RaftStore(), TestCluster.Patient);
        int runs = 0;
        int sum = await stores[1].RunAsync(tx =>
        {
            runs++;
            return tx.Increment(Numbers, "a");
        });
        Assert.That((runs, sum), Is.EqualTo((2, 1)));

        // An instance may serve another node after its first.
        await cluster.StopAsync(1);
        await cluster.StartAsync(1);
        int[] sums = await Task.WhenAll(Enumerable.Range(0, 300)
            .Select(call => Task.Run(() => stores[call % 3].RunAsync(tx => tx.Increment(Numbers, "a")))));
        Assert.That(sums.Order(), Is.EqualTo(Enumerable.Range(2, 300)));
        Array.Clear(stores); // the cluster's last check needs new instances
    }

    [Test]
    [Category("Threads")]
    public async Task LongFunctions_LeaveTheThreadPoolToTheCommits_AndKeepTheirAmbientValues([Values] bool mayWrite)
    {
        RaftStore store = new();
        using TemporaryDirectory directory = new();
        RaftNodeOptions options = new() { Directory = directory.Path, Address = TestCluster.FreeAddresses(1)[0] };
        await using RaftNode<long> node = await RaftNode.StartAsync(TestCluster.Patient(options), store);
        int readers = 10 * Environment.ProcessorCount;
        using CountdownEvent begun = new(readers);
        using ManualResetEventSlim written = new();
        AsyncLocal<int> tenant = new();
        Func<RaftTransaction, (int Tenant, bool IsInPool)> function = tx =>
        {
            if (tenant.Value == 0)
            {
                Thread.Sleep(20); // by which the function is known to be slow
                return default;
            }

            begun.Signal();
            written.Wait();
            return (tenant.Value, Thread.CurrentThread.IsThreadPoolThread);
        };
        await store.RunAsync(function);
        tenant.Value = 7;

        Task<(int Tenant, bool IsInPool)>[] reads = [.. Enumerable.Range(0, readers)
            .Select(_ => Task.Run(() => mayWrite ? store.RunAsync(function) : store.ReadAsync(function)))];
        await TestCluster.UntilAsync(() => begun.IsSet);
        await store.RunAsync(static tx => tx.Increment(Numbers, "a"));
        written.Set();

        (int Tenant, bool IsInPool)[] seen = await Task.WhenAll(reads);
        Assert.That(seen.Select(read => read.Tenant), Is.All.EqualTo(7));
        Assert.That(seen.Count(read => read.IsInPool), Is.AtMost(Environment.ProcessorCount / 2));
    }

    [Test]
    [Category("Threads")]
    public async Task AHost_ProvidesTheStore_OrUsesTheProgramsOwn([Values] bool hasOwn)
    {
        using TemporaryDirectory directory = new();
        string address = TestCluster.FreeAddresses(1)[0];
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        if (hasOwn)
            builder.Services.AddSingleton(new RaftStore { RequestLifetime = TimeSpan.FromDays(1) });

        builder.Services.AddRaftStore().Configure(options =>
        {
            options.Directory = directory.Path;
            options.Address = address;
            options.Members = [address];
        });
        using IHost host = builder.Build();
        await host.StartAsync();

        RaftStore store = host.Services.GetRequiredService<RaftStore>();
        Assert.That(await store.RunAsync(tx => tx.Increment(Numbers, "a")), Is.EqualTo(1));
        Assert.That(store.RequestLifetime.TotalHours, Is.EqualTo(hasOwn ? 24 : 1));
        await host.StopAsync();
    }

    /// <summary>Every later release must read these bytes, and compute the same stamps and fingerprints.</summary>
    [Test]
    public void TheFormats_AreFrozen()
    {
        ReplicatedStore store = new();
        byte[] entry = [];
        for (int sequence = 1; sequence <= 2; sequence++)
        {
            TransactionRecord record = new(store.State.Fork(), maxEntryBytes: 1000);
            record.Read("t", "gone");
            _ = record.Scan(KeyRange.OfPrefix("t", "k"), descending: false).Count();
            record.Write("t", "gone", sequence == 1 ? [1] : null, lifetime: 0);
            record.Write("t", $"k\u00e9{sequence}", [2], lifetime: 5);
            entry = record.Encode(includesWrites: true, applicationVersion: null);
            new CommitHeader(Session: 7, sequence, LowestAwaited: 1, store.Sessions.Position).Write(entry);
            store.Apply(entry, term: 1, time: 1000);
        }

        using MemoryStream snapshot = new();
        StoreSnapshot.Capture(store, isDigest: false)(snapshot);
        Assert.That($"{Convert.ToBase64String(entry)} {Convert.ToBase64String(snapshot.ToArray())}", Is.EqualTo(
            "EAcAAAAAAAAAAgAAAAAAAAABAAAAAAAAAAEAAAAAAAAAAAEAAAB0AQQAAABnb25l6KnrnLsfa9UCAQAAAGsAAQAAAGwAAQAAAINO"
            + "4Sd2+zkPBAQAAABnb25lAwQAAABrw6kyBQAAAAAAAAABAAAAAg== AugDAAAAAAAAAAAAAAAAAAACAAAAAAAAAAAAAAAAAAAAAQA"
            + "AAAcAAAAAAAAAAAAAAAAAAAABAAAAAAAAAAIAAAAAAAAA6AMAAAAAAAACAAAAAQAAAAAAAAD/////AgAAAAAAAAD/////AAAAAAQ"
            + "AAAAEZ29uZQEAAAAAAAAAAQAAAAHoqeucux9r1QABAXQEa8OpMQIAAAAAAAAAAQAAAALoqeucux9r1e0HAARnb25lAwAAAAAAAAD"
            + "/////11rdf79qbIIAAARrw6kyBAAAAAAAAAABAAAAAtda3X+/amyC7QcA"));
    }
}
