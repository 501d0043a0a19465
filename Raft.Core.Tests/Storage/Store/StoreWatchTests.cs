using System.Runtime.CompilerServices;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;
using Change = Raft.Storage.RaftItemChange<string>;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>What ends a watch, and what it costs.</summary>
internal sealed class StoreWatchTests
{
    private static readonly RaftTable<string> Settings = new("settings");
    private static readonly RaftTable<string> Import = new("import");

    [Test]
    [LongInGate]
    public void OneTransactionLargerThanTheHistory_EndsNoWatchThatHasKeptUp_AndKeepsNoQuietOneFromResuming()
    {
        const int count = ChangeHistory.MaxCount + 1;
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.Write(tx => Array.ForEach([Settings, Import], table => tx.Set(table, "first", "")));
        IAsyncEnumerator<Change> quiet = Begin(node, Settings), own = Begin(node, Import);
        long version = Next(node, quiet).Version;
        Next(node, own);

        node.Write(tx => tx.Set(Settings, "before", ""));
        node.Write(tx => Enumerable.Range(0, count).ToList().ForEach(key => tx.Set(Import, $"{key}", "")));
        node.Write(tx => tx.Set(Import, "last", ""));

        Assert.That(Next(node, quiet).Key, Is.EqualTo("before"));
        Assert.That(Next(node, Begin(node, Settings, afterVersion: version)).Key, Is.EqualTo("before"));
        int changes = node.Call(async _ =>
        {
            int seen = 1;
            while (await own.MoveNextAsync().ConfigureAwait(false) && !own.Current.EndsTransaction)
                seen++;

            return seen;
        });
        Assert.That((changes, Next(node, own).Key), Is.EqualTo((count, "last")));
    }

    [Test]
    public void AStalledWatch_HoldsNoChanges_AndContinuesFromTheHistory_OrSaysToBeginAgain(
        [Values(8, 40)] int megabytes)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.SegmentBytes = 8 << 20;
        node.Restart();
        node.Write(tx => tx.Set(Import, "first", ""));
        IAsyncEnumerator<Change> watch = Begin(node, Import);
        Next(node, watch);

        string value = new('x', 1 << 20);
        for (int key = 0; key < megabytes; key++)
            node.Write(tx => tx.Set(Import, $"{key}", value));

        Assert.That(node.Store.Engine.Feeds.IsEmpty);
        if (megabytes > 32)
        {
            RaftWatchEndedException ended = Assert.Throws<RaftWatchEndedException>(() => Next(node, watch));
            Assert.That(ended.ResumeAfterVersion, Is.Null);
            Assert.That(ended.Message, Does.Contain("Begin again"));
            return;
        }

        node.Write(tx => tx.Set(Import, $"{megabytes}", ""));
        for (int key = 0; key <= megabytes; key++)
            Assert.That(Next(node, watch).Key, Is.EqualTo($"{key}"));
    }

    [Test]
    public void AWatchThatIsCutOffOrStopped_SaysFromWhichVersionToResume([Values] bool isStopped)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        cluster[2].Write(tx => tx.Set(Settings, "a/1", ""));
        IAsyncEnumerator<Change> watch = Begin(cluster[2], Settings, "a/");
        Next(cluster[2], watch);
        cluster[2].Write(tx => Array.ForEach(["b", "c"], key => tx.Set(Settings, key, "")));
        Task<bool> waiting = cluster[2].Begin(_ => watch.MoveNextAsync().AsTask());

        if (isStopped)
            cluster[2].Call(node => node.DisposeAsync().AsTask());
        else
            cluster.Network.Isolate(2);

        cluster[1].Write(tx => tx.Set(Settings, "a/2", ""));
        long? version = Assert.Throws<RaftWatchEndedException>(() => cluster.Await(waiting)).ResumeAfterVersion;
        Assert.That(version, Is.EqualTo(3), "also beyond the changes that it has got");
        Assert.That(Next(cluster[3], Begin(cluster[3], Settings, "a/", version)).Key, Is.EqualTo("a/2"));
        Assert.That(cluster[2].Store.Engine.Feeds.IsEmpty);
    }

    [Test]
    public void WhileASnapshotIsLoaded_TheOldStateIsGone_AndWatchesWaitForTheNewOne()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.Write(tx => tx.Set(Settings, "a", ""));
        IAsyncEnumerator<Change> watch = Begin(node, Settings);
        Next(node, watch);
        Task<bool> waiting = node.Begin(_ => watch.MoveNextAsync().AsTask());
        using SlowStream snapshot = new(LoneStore.Save(node.Store.Engine.Store, isDigest: false));

        node.Run(() => node.Node.Loop.Enqueue(() => node.StateMachine.Restore(snapshot)));
        Task<int> count = node.BeginTransaction(tx => tx.Scan(Settings).Count());
        cluster.RunUntil(() => node.Store.Engine.IsLoading);
        Assert.That(node.Store.Engine.Snapshot.Items, Is.Empty);
        Task<int> during = node.BeginTransaction(tx => tx.Scan(Settings).Count());
        cluster.RunFor(200);

        Assert.That((waiting.IsCompleted, cluster.Await(count), cluster.Await(during)), Is.EqualTo((false, 1, 1)));
        node.Write(tx => tx.Set(Settings, "b", ""));
        Assert.That((cluster.Await(waiting), watch.Current.Key), Is.EqualTo((true, "b")));
    }

    [Test]
    public void AWatchThatResumesAfterTheExistingItems_GetsNoEarlierChange()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.Write(tx => Array.ForEach(["kept", "passing"], key => tx.Set(Settings, key, "")));
        node.Write(tx => tx.Remove(Settings, "passing"));

        long version = Next(node, Begin(node, Settings)).Version;
        node.Write(tx => tx.Set(Settings, "new", ""));

        Assert.That(Next(node, Begin(node, Settings, afterVersion: version)).Key, Is.EqualTo("new"));
    }

    [Test]
    public void AChange_ReachesOnlyTheFeedsOfItsTableAndPrefixes()
    {
        WatchFeeds feeds = new();
        (string Table, string Prefix)[] watched =
            [("t", ""), ("t", "a"), ("t", "ab"), ("t", "b"), ("t", "abc"), ("u", "")];
        FeedCursor[] cursors = [.. watched.Select(one => feeds.Attach(one.Table, one.Prefix, isInTransaction: false))];
        Task[] signals = [.. cursors.Select(cursor => cursor.Feed.Signal.Next)];

        feeds.OnChange(new StoreItem("t", "ab", [], Version: 1));
        feeds.OnConsistent("t");
        feeds.Publish(versionBefore: 0, version: 1);

        Assert.That(signals.Select(signal => signal.IsCompleted), Is.EqualTo([true, true, true, false, false, false]));
        Assert.That(cursors.Select(cursor => cursor.TryRead()?.Length ?? 0), Is.EqualTo([2, 2, 2, 0, 0, 0]));
        Array.ForEach(cursors, cursor => feeds.Detach(cursor, version: 1));
        Assert.That(feeds.IsEmpty);
    }

    [Test]
    public void AWaitingWatch_KeepsNoReplacedValueAlive()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(1);
        SimulatedRaftNode<long> node = cluster[1];
        node.Write(tx => Array.ForEach(["a", "b"], key => tx.Set(Settings, key, "")));
        IAsyncEnumerator<Change> watch = Begin(node, Settings);
        Next(node, watch);
        WeakReference state = StateOf(node);

        node.Write(tx => tx.Set(Import, "a", ""));
        node.Query(tx => tx.Version);
        GC.Collect();

        Assert.That((state.IsAlive, Next(node, watch).Key), Is.EqualTo((false, "b")));
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference StateOf(SimulatedRaftNode<long> node) => new(node.Store.Engine.Snapshot);

    private static IAsyncEnumerator<Change> Begin(
        SimulatedRaftNode<long> node, RaftTable<string> table, string prefix = "", long? afterVersion = null) =>
        node.Store.WatchAsync(table, prefix, afterVersion).GetAsyncEnumerator();

    private static Change Next(SimulatedRaftNode<long> node, IAsyncEnumerator<Change> watch) =>
        node.Call(_ => watch.MoveNextAsync().AsTask()) ? watch.Current : throw new EndOfStreamException();

    private sealed class SlowStream(byte[] bytes) : MemoryStream(bytes)
    {
        public override int ReadByte()
        {
            Platform.Sleep(Position == 0 ? 500 : 0);
            return base.ReadByte();
        }
    }
}
