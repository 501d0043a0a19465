using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;
using Change = Raft.Storage.RaftItemChange<int>;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Keys that expire, and the stream of changes.</summary>
internal sealed class ExpiryAndWatchTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");
    private static readonly RaftTable<int> Others = new("others");
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private SimulatedNodes<long> _cluster = null!;

    [SetUp]
    public void Start() => _cluster = SimulatedStores.Start(3);

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void AKey_ExpiresOnTime_UnlessItIsSetAgain_AlsoUnderANewLeader([Values] bool losesLeader)
    {
        _cluster[2].Write(tx => Array.ForEach(["a", "kept", "renewed"], key => tx.Set(Numbers, key, 1, 5 * Second)));
        TimeSpan began = _cluster.Now;
        _cluster[3].Write(tx => tx.Set(Numbers, "kept", 2));
        _cluster[3].Write(tx => tx.Set(Numbers, "renewed", 2, TimeSpan.MaxValue));
        if (losesLeader)
            _cluster[1].Crash();

        _cluster.RunUntil(() => _cluster[3].Store.Engine.Snapshot.Items.Count() == 2);
        Assert.That(_cluster.Now - began, Is.EqualTo(5 * Second).Within(TimeSpan.FromMilliseconds(20)));
        Assert.That(KeysAt(2), Is.EqualTo(["kept", "renewed"]));
    }

    [Test]
    public void AHolderWhoseLeaseEndsDuringItsFunction_CannotWrite()
    {
        _cluster[2].Write(tx => tx.Set(Numbers, "lease", 7, Second));

        bool hasWritten = _cluster.Await(_cluster[2].BeginTransaction(tx =>
        {
            bool holds = tx.ContainsKey(Numbers, "lease");
            Platform.Sleep(Second);
            return holds && tx.TryAdd(Others, "result", 1);
        }));

        Assert.That(hasWritten, Is.False);
    }

    [Test]
    public void KeysThatExpiredDuringAnOutage_AreGoneForTheFirstCalls([Values] bool hasSnapshot)
    {
        const int count = 3 * ReplicatedStore.MaxExpiredPerEntry;
        _cluster[1].Write(
            tx => Enumerable.Range(0, count).ToList().ForEach(key => tx.Set(Numbers, $"{key}", 1, 5 * Second)));
        _cluster.RunFor(100);
        foreach (SimulatedRaftNode<long> node in _cluster.Nodes.Where(_ => hasSnapshot))
            node.Call(running => running.TakeSnapshotAsync());

        _cluster.Nodes.ToList().ForEach(node => node.Crash());
        _cluster.RunFor(6 * Second);
        _cluster.Nodes.ToList().ForEach(node => node.Start());
        Task<int>[] counts =
        [
            .. _cluster.Nodes.Select(node => node.Launch(store => store.ReadAsync(tx => tx.Scan(Numbers).Count()))),
            .. _cluster.Nodes.Select(node => node.BeginTransaction(tx => tx.Scan(Numbers).Count())),
        ];

        Assert.That(counts.Select(_cluster.Await), Has.All.Zero);
        _cluster.RunUntil(() => _cluster.Nodes.All(node => !node.Store.Engine.Snapshot.Items.Any()));
    }

    [Test]
    public void AnIdleStore_RemovesTheKeysOfItsSnapshot_WithoutAnyCall()
    {
        _cluster[1].Write(tx => tx.Set(Numbers, "a", 1, 5 * Second));
        _cluster.RunFor(100);
        _cluster.Nodes.ToList().ForEach(node => node.Call(running => running.TakeSnapshotAsync()));
        _cluster.Nodes.ToList().ForEach(node => node.Crash());
        _cluster.Nodes.ToList().ForEach(node => node.Start());

        _cluster.RunFor(6 * Second);

        Assert.That(_cluster.Nodes.Select(node => node.Store.Engine.Snapshot.Version), Is.All.EqualTo(2));
    }

    [Test]
    public void AWatch_SeesTheExpiryOfAKey_ThatIsSetAgainBeforeItsRemoval()
    {
        _cluster[1].Write(tx => tx.Set(Numbers, "a", 1, 60 * Second));
        _cluster.RunFor(10); // the leader now sleeps for a second
        _cluster.Nodes.ToList().ForEach(node => node.ClockSkew = 61 * Second);
        _cluster.RunFor(200);
        Assert.That(_cluster[1].Store.Engine.Snapshot.Version, Is.EqualTo(1));
        _cluster[1].Write(tx => tx.Set(Numbers, "a", 2));

        Assert.That(Watch(3, "", afterVersion: 1, count: 2).Select(change => change.IsRemoved),
            Is.EqualTo([true, false]));
    }

    [Test]
    public void AWatch_MarksTheLastChangeOfEachTransaction_AmongItsKeys()
    {
        _cluster[1].Write(tx => Array.ForEach(["x/b", "y"], key => tx.Set(Numbers, key, 1)));
        _cluster[1].Write(tx => tx.Set(Numbers, "x/a", 2));
        long version = _cluster[2].Query(tx => tx.Version);
        Assert.That(Watch(2, "x/", afterVersion: null, count: 2), Is.EqualTo(
            [new Change("x/b", 1, 1, false, EndsTransaction: false), new Change("x/a", 2, 3, false, true)]));

        _cluster[3].Call(_ => _cluster[3].Store.RunOnceAsync("id", null, tx =>
        {
            tx.Remove(Numbers, "x/a");
            tx.Set(Numbers, "x/c", 3, Second);
            tx.Set(Numbers, "y", 3);
            tx.Set(Others, "x/d", 3);
        }));
        Assert.That(Watch(1, "x/", version, count: 3), Is.EqualTo(
        [
            new Change("x/a", 0, 4, IsRemoved: true, EndsTransaction: false), new Change("x/c", 3, 5, false, true),
            new Change("x/c", 0, 8, IsRemoved: true, EndsTransaction: true),
        ]));
    }

    private string[] KeysAt(int node) =>
        _cluster[node].Query(tx => tx.Scan(Numbers).Select(item => item.Key).ToArray());

    private List<Change> Watch(int node, string prefix, long? afterVersion, int count) =>
        _cluster.Await(_cluster[node].Launch(async store =>
        {
            List<Change> changes = [];
            await foreach (Change change in store.WatchAsync(Numbers, prefix, afterVersion).ConfigureAwait(false))
            {
                changes.Add(change);
                if (changes.Count == count)
                    break;
            }

            return changes;
        }));
}
