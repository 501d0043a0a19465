using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Store;
using Item = Raft.Storage.RaftDictionaryItem<int>;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>The replicated dictionary: versions, compare-and-set, watches and snapshots.</summary>
[Category("Threads")]
public sealed class RaftDictionaryTests
{
    private readonly RaftDictionary<int>[] _maps = new RaftDictionary<int>[3];

    [Test]
    public async Task ACondition_HoldsOnlyForTheCurrentVersion()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        RaftDictionary<int> map = _maps[0];
        Assert.That(await map.TrySetAsync("a", 1, expectedVersion: 0), Is.EqualTo(1));
        Assert.That(await map.TrySetAsync("a", 2, expectedVersion: 0), Is.Null);
        Assert.That(await map.SetAsync("a", 3), Is.EqualTo(2));
        Assert.That(await map.RemoveAsync("a", expectedVersion: 1), Is.False);
        Assert.That(await map.GetAsync("a"), Is.EqualTo(new Item("a", 3, 2)));
        Assert.That(await map.RemoveAsync("a", expectedVersion: 2), Is.True);
        Assert.That(await map.RemoveAsync("a"), Is.False);
        Assert.That(await map.GetAsync("a"), Is.Null);
        Assert.That(await map.SetAsync("a", 3), Is.EqualTo(4), "a key that returns never reuses a version");
        Assert.That(await map.TrySetAsync("a", 5, expectedVersion: 2), Is.Null);
    }

    [Test]
    public async Task Keys_AreAnyValidTextAndBadInputStopsNoNode()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        foreach (string key in new[] { "b", "a/ü", "", "a/\0", "A/", "a/", "a" })
            await _maps[0].SetAsync(key, 0);

        Assert.That(() => _maps[0].SetAsync("\ud800", 0), Throws.InstanceOf<ArgumentException>());
        Assert.That(() => _maps[0].TrySetAsync("a", 0, -1), Throws.InstanceOf<ArgumentException>());
        byte[][] entries =
            [[], [1], new byte[13], [1, .. new byte[8], 255, 255, 255, 127], [1, .. new byte[8], 1, 0, 0, 0, 255]];
        foreach (byte[] entry in entries)
        {
            Assert.That(() => cluster[0].ProposeAsync(entry),
                Throws.InstanceOf<InvalidDataException>().Or.InstanceOf<ArgumentException>());
        }

        Assert.That((await _maps[0].ListAsync("a/")).Select(item => item.Key),
            Is.EqualTo(new[] { "a/", "a/\0", "a/ü" }));
        Assert.That(await _maps[0].ListAsync(), Has.Count.EqualTo(7));
    }

    [Test]
    public async Task CompareAndSetOnAllNodes_LosesNoIncrement()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        await Task.WhenAll(_maps.Select(async map =>
        {
            for (int done = 0; done < 10;)
            {
                Item? item = await map.GetAsync("sum");
                done += await map.TrySetAsync("sum", (item?.Value ?? 0) + 1, item?.Version ?? 0) is null ? 0 : 1;
            }
        }));
        Assert.That(await _maps[1].GetAsync("sum"), Is.EqualTo(new Item("sum", 30, 30)));
    }

    [Test]
    public async Task AWatch_BeginsWithTheItems_AndResumesOnAnotherNode()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(20));
        int leader = await cluster.LeaderAsync();
        int follower = (leader + 1) % 3;
        RaftDictionary<int> map = _maps[leader];
        await Task.WhenAll(
            map.SetAsync("x/a", 0), map.SetAsync("x/b", 1), map.SetAsync("x/a", 2), map.SetAsync("y", 3));
        await using IAsyncEnumerator<Item> watch = _maps[follower].WatchAsync("x/").GetAsyncEnumerator(limit.Token);
        Assert.That(await NextAsync(), Is.EqualTo(new Item("x/b", 1, 2)));
        await _maps[follower].RemoveAsync("x/b");
        Assert.That(await NextAsync(), Is.EqualTo(new Item("x/a", 2, 3)));
        Assert.That(await NextAsync(), Is.EqualTo(new Item("x/b", 0, 5, IsRemoved: true)));

        Task<Item> waiting = NextAsync();
        await cluster.StopAsync(follower);
        Assert.That(() => waiting, Throws.InstanceOf<RaftWatchEndedException>());
        await Task.WhenAll(map.SetAsync("y", 4), map.SetAsync("x/c", 5));
        Assert.That(await map.WatchAsync("x/", 5).FirstAsync(limit.Token), Is.EqualTo(new Item("x/c", 5, 7)));
        Assert.That(async () => await map.WatchAsync("x/", 8).FirstAsync(limit.Token),
            Throws.InstanceOf<RaftWatchEndedException>(), "a version from another history");

        async Task<Item> NextAsync() => await watch.MoveNextAsync() ? watch.Current : throw new EndOfStreamException();
    }

    [Test]
    public async Task AWatchAfterAView_HasExactlyTheLaterChanges([Values] bool local)
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(20));
        RaftDictionary<int> map = _maps[1];
        RaftDictionaryView<int> empty = await map.ViewAsync("x/", local);
        Assert.That((empty.Items.Count, empty.Version), Is.EqualTo((0, 0L)));
        await Task.WhenAll(map.SetAsync("x/b", 1), map.SetAsync("x/a", 2), map.SetAsync("y", 3));

        RaftDictionaryView<int> view = await map.ViewAsync("x/", local);
        Assert.That(view.Items, Is.EqualTo(new Item[] { new("x/a", 2, 2), new("x/b", 1, 1) }));
        Assert.That(view.Version, Is.EqualTo(3), "the version of the dictionary, not of the prefix");
        await Task.WhenAll(map.RemoveAsync("x/a"), map.SetAsync("x/c", 4));
        Assert.That(await _maps[2].WatchAsync("x/", view.Version).Take(2).ToListAsync(limit.Token),
            Is.EqualTo(new Item[] { new("x/a", 0, 4, IsRemoved: true), new("x/c", 4, 5) }));
    }

    [Test]
    public async Task OnlyALocalView_NeedsNoMajority()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        await _maps[1].SetAsync("a", 1);
        await cluster.StopAsync(0);
        await cluster.StopAsync(2);
        Task<RaftDictionaryView<int>> confirmed = _maps[1].ViewAsync();
        Assert.That((await _maps[1].ViewAsync(local: true)).Items, Is.EqualTo(new Item[] { new("a", 1, 1) }));
        await cluster.StopAsync(1);
        Assert.That(() => confirmed, Throws.InstanceOf<RaftUnavailableException>());
    }

    [Test]
    public void ASnapshot_KeepsItemsVersionsAndTheBoundedHistory()
    {
        byte[] large = new byte[(ChangeHistory.MaxBytes / 2) + 1];
        (string Key, byte[]? Value)[] changes =
            [("old", [1]), ("gone", [2]), ("large", large), ("gone", null), ("large", large), ("new", [])];
        ReplicatedStore store = StoreAfter(changes);
        foreach (ReplicatedStore copy in new[] { store, SaveAndLoad(store) })
        {
            Assert.That(copy.State.Items.Select(item => (item.Key, item.Value!.Length, item.Version)),
                Is.EqualTo(new[] { ("large", large.Length, 5L), ("new", 0, 6L), ("old", 1, 1L) }));
            Assert.That(copy.History.ChangesAfter("", 3)!.OfType<StoreItem>().Select(change => change.Key),
                Is.EqualTo(new[] { "gone", "large", "new" }));
            Assert.That(copy.History.ChangesAfter("", 2), Is.Null);
            Assert.That(copy.History.ChangesAfter("", 6), Is.Empty);
            Assert.That((copy.State.Version, copy.History.LatestBytes), Is.EqualTo((6L, store.History.LatestBytes)));
        }
    }

    [Test]
    public void ASnapshot_KeepsTheItemWhoseChangeHasJustLeftTheHistory()
    {
        byte[] large = new byte[(ChangeHistory.MaxBytes / 2) + 1];
        string[] keys = ["a", "b", "c"];
        ReplicatedStore store = StoreAfter(keys.Select(key => (key, (byte[]?)large)));

        Assert.That(store.State.Items.Single(item => item.Key == "b").Version, Is.EqualTo(store.History.Base));
        Assert.That(SaveAndLoad(store).State.Items.Select(item => item.Key), Is.EqualTo(keys));
    }

    private static ReplicatedStore StoreAfter(IEnumerable<(string Key, byte[]? Value)> changes)
    {
        ReplicatedStore store = new();
        foreach ((string key, byte[]? value) in changes)
        {
            byte[] head = DictionaryCommand.Encode(key, DictionaryCommand.AnyVersion, removes: value is null);
            store.Apply([.. head, .. value ?? []], term: 0, time: 0);
        }

        return store;
    }

    private static ReplicatedStore SaveAndLoad(ReplicatedStore store) => LoneStore.Copy(store);

    private Task<RaftTestCluster<long>> StartAsync(int nodes) => RaftTestCluster.StartAsync(
        nodes, node => _maps[node] = new RaftDictionary<int>(JsonSerializerOptions.Default), TestCluster.Patient);
}
