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

    [Test]
    public void AScan_HasExactlyTheItemsThatHaveNotExpired([Values(1, 40, 3000)] int stretch)
    {
        Random random = new(stretch);
        ItemTree<ByVersion> tree = ItemTree<ByVersion>.Empty;
        SortedDictionary<long, long> model = [];
        for (int step = 1; step <= 12_000; step++)
        {
            long key = random.Next(3000);
            StoreItem item = new("", "", [], key, ExpiresAt: ((key / stretch) + (step / 2000) + random.Next(2)) % 6);
            bool adds = random.Next(16_000) > step;
            tree = adds ? tree.Set(item, model, out _) : tree.Remove(new ByVersion(key), model, out _);
            model.Remove(key);
            if (adds)
                model[key] = item.LivesUntil;

            if (step % 200 != 0)
                continue;

            long time = random.Next(7);
            ILookup<bool, long> live =
                model.Where(one => one.Value > time).ToLookup(one => one.Key < key, one => one.Key);
            Assert.That(tree.From(new ByVersion(key), time).Select(one => one.Version).SequenceEqual(live[false]));
            Assert.That(
                tree.Before(new ByVersion(key), time).Select(one => one.Version).SequenceEqual(live[true].Reverse()));
        }
    }

    [Test]
    public void AScan_DoesNotWalkTheExpiredItems([Values] bool descending)
    {
        const int count = 50_000;
        object owner = new();
        ItemTree<Counted> tree = ItemTree<Counted>.Empty;
        foreach (long expiry in (long[])[0, 1]) // at first they never expire
        {
            for (int key = 0; key < count; key++)
                tree = tree.Set(new StoreItem("", "", [], key, ExpiresAt: key == count / 2 ? 0 : expiry), owner, out _);
        }

        Counted.Visits = 0;
        IEnumerable<StoreItem> items = descending ? tree.Before(new(count), time: 1) : tree.From(new(0), time: 1);

        Assert.That(items.Select(item => item.Version), Is.EqualTo([count / 2]));
        Assert.That(Counted.Visits, Is.LessThan(100), "of over 1,500 leaves");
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

    /// <summary>Counts the positions that are made, of which a scan needs one for each node that it visits.</summary>
    private readonly record struct Counted(long Version) : IItemOrder<Counted>
    {
        [field: ThreadStatic]
        public static int Visits { get; set; }

        public static Counted Of(StoreItem item)
        {
            Visits++;
            return new Counted(item.Version);
        }

        public int CompareTo(StoreItem item) => Version.CompareTo(item.Version);

        public int SharedLength(StoreItem item) => -1;

        public uint Head(int offset) => 0;
    }
}
