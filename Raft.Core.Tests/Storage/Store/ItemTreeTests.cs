using NUnit.Framework;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>The persistent tree, against a sorted set.</summary>
internal sealed class ItemTreeTests
{
    public enum Order
    {
        Random,
        Ascending,
        Descending,
    }

    /// <summary>The tree grows to three levels and empties again, twice.</summary>
    [Test]
    public void EveryFrozenTree_KeepsItsItems([Values] Order order, [Values(1, 2)] int seed)
    {
        Random random = new(seed);
        ItemTree<ByVersion> tree = ItemTree<ByVersion>.Empty;
        SortedSet<long> model = [];
        List<(ItemTree<ByVersion> Tree, long[] Items)> frozen = [];
        object owner = new();
        for (int step = 0; step < 16_000; step++)
        {
            long key = order switch
            {
                Order.Ascending => step % 4000,
                Order.Descending => 4000 - (step % 4000),
                _ => random.Next(2000),
            };
            bool adds = step / 4000 % 2 == 0 ^ (order == Order.Random && random.Next(20) == 0);
            tree = adds
                ? tree.Set(new StoreItem("", "", [], key), owner, out StoreItem? former)
                : tree.Remove(new ByVersion(key), owner, out former);
            bool existed = adds ? !model.Add(key) : model.Remove(key);
            if (former?.Version != (existed ? key : null))
                Assert.Fail($"step {step} has replaced {former}");

            if (random.Next(150) == 0)
            {
                frozen.Add((tree, [.. model]));
                owner = new object();
            }
        }

        frozen.Add((tree, [.. model]));
        foreach ((ItemTree<ByVersion> earlier, long[] items) in frozen)
        {
            ByVersion probe = new(random.Next(-1, 4002));
            Assert.That(VersionsOf(earlier.All()).SequenceEqual(items));
            Assert.That(VersionsOf(earlier.From(probe)).SequenceEqual(items.Where(item => item >= probe.Version)));
            Assert.That(
                VersionsOf(earlier.Before(probe)).SequenceEqual(items.Where(item => item < probe.Version).Reverse()));
            Assert.That(earlier.Find(probe) is not null, Is.EqualTo(items.Contains(probe.Version)));
        }

        static IEnumerable<long> VersionsOf(IEnumerable<StoreItem> items) => items.Select(item => item.Version);
    }

    /// <summary>The keys share beginnings of all lengths, and have characters that fit no head.</summary>
    [Test]
    public void Keys_AreInOrdinalOrder_WithinTheirTables([Range(1, 3)] int seed)
    {
        Random random = new(seed);
        string[] parts = ["a", "b", "\0", "\u00fe", "\u00ff", "\u0100", "\u4e2d", "\uffff", "a long common part"];
        ItemTree<ByKey> tree = ItemTree<ByKey>.Empty;
        HashSet<ByKey> model = [];
        for (int step = 0; step < 12_000; step++)
        {
            ByKey key = new(parts[random.Next(seed)], string.Concat(random.GetItems(parts, random.Next(5))));
            bool adds = random.Next(12_000) > step;
            tree = adds
                ? tree.Set(new StoreItem(key.Table, key.Key, []), model, out StoreItem? former)
                : tree.Remove(key, model, out former);
            if (former is not null != (adds ? !model.Add(key) : model.Remove(key)))
                Assert.Fail($"step {step} has replaced {former}");
        }

        Assert.That(tree.All().Select(ByKey.Of).SequenceEqual(model
            .OrderBy(key => key.Table, StringComparer.Ordinal).ThenBy(key => key.Key, StringComparer.Ordinal)));
    }
}
