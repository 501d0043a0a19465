using System.Runtime.CompilerServices;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Store;

internal sealed class DictTests
{
    /// <summary>
    /// The model is a Dictionary for the contents and a List for the order: new entries are appended, and the last
    /// entry fills the gap of a removed one.
    /// </summary>
    [FsCheck.NUnit.Property(MaxTest = 300)]
    public bool TheTable_BehavesAsADictionary_InADefinedOrder(short[] operations)
    {
        Dict<int> dict = new();
        Dictionary<string, int> model = [];
        List<string> order = [];
        // Repeated in order to grow and shrink through several sizes.
        foreach (int operation in operations.SelectMany(o => Enumerable.Range(0, 24).Select(i => o + i * 5)))
        {
            string name = $"key{Math.Abs(operation) % 700}";
            byte[] key = Encoding.ASCII.GetBytes(name);
            if (operation >= 0)
            {
                ref int value = ref dict.GetOrAdd(key, out bool existed);
                if (existed != model.ContainsKey(name))
                    return false;
                if (!existed)
                    order.Add(name);
                value = model[name] = operation;
            }
            else
            {
                if (dict.Remove(key) != model.Remove(name))
                    return false;
                int index = order.IndexOf(name);
                if (index >= 0)
                {
                    order[index] = order[^1];
                    order.RemoveAt(order.Count - 1);
                }
            }
        }

        return dict.Count == model.Count
            && order.Select((name, index) => Encoding.ASCII.GetString(dict.KeyAt(index)) == name
                && dict.ValueAt(index) == model[name]).All(same => same)
            && model.All(pair => dict.Find(Encoding.ASCII.GetBytes(pair.Key)) == pair.Value)
            && !dict.Contains("absent"u8);
    }

    [Test]
    [Category("Long")]
    public async Task ItsSize_MayBeReadByAnotherThread_WhileItGrows()
    {
        Dict<int> dict = new();
        using CancellationTokenSource stop = new();
        Task asking = Task.Run(() =>
        {
            while (!stop.IsCancellationRequested)
                Assert.That(dict.TableBytes, Is.Positive);
        });
        for (int i = 0; i < 300_000; i++)
            dict.GetOrAdd(Key("key", i), out _) = i;
        await stop.CancelAsync();
        await asking;
    }

    /// <summary>
    /// SCAN's guarantee: an entry that is present for the whole scan is returned, whatever else is added or removed.
    /// </summary>
    [FsCheck.NUnit.Property(MaxTest = 300)]
    [LongInGate]
    public bool Scan_ReturnsEveryEntryPresentThroughout(byte stable, int[] changes)
    {
        Dict<int> dict = new();
        for (int i = 0; i < stable * 8; i++)
            dict.GetOrAdd(Key("stable", i), out _);
        HashSet<string> seen = [];
        List<int> found = [];
        ulong cursor = 0;
        int step = 0;
        do
        {
            cursor = dict.Scan(cursor, found);
            foreach (int index in found)
                seen.Add(Encoding.ASCII.GetString(dict.KeyAt(index)));
            found.Clear();
            if (changes.Length == 0)
                continue;
            int change = changes[step++ % changes.Length];
            // Many at once, so that the table grows or shrinks under the cursor.
            for (int i = 0; i < Math.Abs(change) % 200; i++)
            {
                if (change > 0)
                    dict.GetOrAdd(Key("other", i * 7 + step % 3000), out _);
                else
                    dict.Remove(Key("other", i * 7 + step % 3000));
            }
        }
        while (cursor != 0 && step < 100_000);

        return cursor == 0 && Enumerable.Range(0, stable * 8).All(i => seen.Contains($"stable{i}"));
    }

    [Test]
    public void Scan_DependsOnTheEntriesAlone([Values(3, 40, 700)] int count)
    {
        Dict<int> veteran = new(), fresh = new();
        for (int i = 0; i < 3000; i++)
            veteran.GetOrAddIndex(Encoding.ASCII.GetBytes($"key {i}"), out _);
        while (veteran.Count > count)
            veteran.RemoveAt(veteran.Count / 2);
        for (int i = 0; i < count; i++)
            fresh.GetOrAddIndex(veteran.KeyAt(i), out _);
        ulong cursor = 0;
        do
        {
            List<int> expected = [], found = [];
            ulong next = veteran.Scan(cursor, expected);
            Assert.That((fresh.Scan(cursor, found), found), Is.EqualTo((next, expected)));
            cursor = next;
        }
        while (cursor != 0);
    }

    [Test]
    public void ScanOfAnUnchangedTable_ReturnsEverythingOnce()
    {
        Dict<int> dict = new();
        for (int i = 0; i < 10_000; i++)
            dict.GetOrAdd(Key("k", i), out _);
        // Ten thousand adds may or may not leave a rehash in progress. Both cases must work, so continue until one is.
        for (int i = 10_000; !dict.IsRehashing; i++)
            dict.GetOrAdd(Key("k", i), out _);
        List<int> found = [];
        ulong cursor = 0;
        do
            cursor = dict.Scan(cursor, found);
        while (cursor != 0);

        Assert.That(found, Has.Count.EqualTo(dict.Count));
        Assert.That(found.Distinct().Count(), Is.EqualTo(dict.Count));
    }

    [Test]
    public void TheTable_Shrinks_WhenMostEntriesAreGone()
    {
        Dict<int> dict = new();
        for (int i = 0; i < 100_000; i++)
            dict.GetOrAdd(Key("k", i), out _);
        long full = dict.TableBytes;
        for (int i = 0; i < 99_990; i++)
            dict.Remove(Key("k", i));
        // A few more changes complete the incremental rehash.
        for (int i = 0; i < 10_000; i++)
        {
            dict.GetOrAdd(Key("x", i), out _);
            dict.Remove(Key("x", i));
        }

        Assert.That(dict.TableBytes, Is.LessThan(full / 20));
        Assert.That(dict.Count, Is.EqualTo(10));
    }

    [Test]
    public void AMissingKey_IsANullReference()
    {
        Dict<long> dict = new();
        Assert.That(Unsafe.IsNullRef(ref dict.Find("nothing"u8)), Is.True);
    }

    private static byte[] Key(string prefix, int i) => Encoding.ASCII.GetBytes($"{prefix}{i}");
}
