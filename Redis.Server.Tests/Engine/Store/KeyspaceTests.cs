using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Store;

internal sealed class KeyspaceTests
{
    [Test]
    public void AnExpiredKey_IsAbsentToReaders_AndStaysUntilAnEntryRemovesIt()
    {
        Databases databases = new() { Now = 1000 };
        Redis.Server.Engine.Store.Keyspace keyspace = databases[0];
        keyspace.SetString("a"u8, "x"u8);
        keyspace.SetExpiry("a"u8, 1500);
        Digest before = Digest.Of(keyspace);
        databases.Now = 1500;
        Assert.That(keyspace.Find("a"u8).IsNone, Is.False, "due is what lies in the past");
        databases.Now = 1501;
        Assert.That(keyspace.Find("a"u8).IsNone, Is.True);
        Assert.That(keyspace.Count, Is.EqualTo(1));
        Assert.That(Digest.Of(keyspace), Is.EqualTo(before));
        Assert.That(keyspace.FindForWrite("a"u8).IsNone, Is.True);
        Assert.That(keyspace.Count, Is.Zero);
        Assert.That(keyspace.ExpiredKeys, Is.EqualTo(1));
    }

    /// <summary>
    /// Which keys are removed within a budget depends on expiry times and names, not on the keyspace's history.
    /// </summary>
    [FsCheck.NUnit.Property(MaxTest = 200)]
    public bool ActiveExpiry_IsTheSameOnEveryReplica(byte[] times, int seed, byte budget)
    {
        (int Key, long At)[] keys = [.. times.Select((time, index) => (index, 100 + time % 16L))];
        Databases databases = new() { Now = 108 };
        Redis.Server.Engine.Store.Keyspace one = Fill(keys, databases[0]), other = Fill(Shuffled(keys, seed), databases[1]);
        int expected = Math.Min(budget % 8, keys.Count(key => key.At < 108));
        return one.RemoveExpired(budget % 8) == expected
            && other.RemoveExpired(budget % 8) == expected
            && Digest.Of(one).Equals(Digest.Of(other))
            && one.Count == keys.Length - expected
            && one.ExpiringCount == one.Count;
    }

    [FsCheck.NUnit.Property(MaxTest = 200)]
    public bool TheHeap_KnowsTheEarliestExpiryWhateverHappens(short[] operations)
    {
        Redis.Server.Engine.Store.Keyspace keyspace = new Databases()[0];
        Dictionary<int, long> model = [];
        foreach (short operation in operations)
        {
            int number = Math.Abs(operation % 17);
            byte[] key = Key(number);
            switch (Math.Abs(operation / 17) % 4)
            {
                case 0:
                    keyspace.SetString(key, "v"u8);
                    model[number] = -1;
                    break;
                case 1 when model.ContainsKey(number):
                    model[number] = Math.Abs(operation) + 1;
                    keyspace.SetExpiry(key, model[number]);
                    break;
                case 2 when model.ContainsKey(number):
                    model[number] = -1;
                    keyspace.ClearExpiry(key);
                    break;
                case 3:
                    if (keyspace.Remove(key) != model.Remove(number))
                        return false;
                    break;
            }
        }

        return keyspace.EarliestExpiry == model.Values.Where(at => at >= 0).Append(long.MaxValue).Min()
            && model.All(pair => keyspace.ExpiryOf(Key(pair.Key)) == pair.Value)
            && keyspace.ExpiringCount == model.Values.Count(at => at >= 0);
    }

    [FsCheck.NUnit.Property(MaxTest = 100)]
    public bool TheDigest_IgnoresOrder_AndSeesEveryChange(byte[] values, int seed)
    {
        (int Key, long At)[] keys = [.. values.Select((value, index) => (index, 1000L + value))];
        Redis.Server.Engine.Store.Keyspace one = Fill(keys, new Databases()[0]),
            other = Fill(Shuffled(keys, seed), new Databases()[0]);
        if (!Digest.Of(one).Equals(Digest.Of(other)))
            return false;
        if (keys.Length == 0)
            return true;
        other.SetExpiry(Key(0), 999);
        bool seesExpiry = !Digest.Of(one).Equals(Digest.Of(other));
        other.SetExpiry(Key(0), keys[0].At);
        other.SetString(Key(0), "changed"u8, keepExpiry: true);
        return seesExpiry && !Digest.Of(one).Equals(Digest.Of(other));
    }

    [Test]
    public void AccountedMemory_ReturnsToThatOfTheEmptyTables()
    {
        Redis.Server.Engine.Store.Keyspace keyspace = new Databases()[0];
        long empty = keyspace.UsedMemory;
        for (int i = 0; i < 5000; i++)
        {
            keyspace.SetString(Key(i), new byte[i % 300]);
            keyspace.SetString(Key(i), new byte[i % 200]);
            keyspace.SetExpiry(Key(i), 10);
        }

        Assert.That(keyspace.UsedMemory, Is.GreaterThan(5000 * (100 + 40)));
        for (int i = 0; i < 5000; i++)
            keyspace.Remove(Key(i));
        Assert.That(keyspace.UsedMemory, Is.LessThan(empty + 200_000),
            "two chunks and buckets on their way to a smaller table may stay");
        keyspace.Flush();
        Assert.That(keyspace.UsedMemory, Is.EqualTo(empty));
    }

    private static Redis.Server.Engine.Store.Keyspace Fill(IEnumerable<(int Key, long At)> keys,
        Redis.Server.Engine.Store.Keyspace keyspace)
    {
        foreach ((int key, long at) in keys)
        {
            keyspace.SetString(Key(key), Key(key));
            keyspace.SetExpiry(Key(key), at);
        }

        return keyspace;
    }

    private static (int Key, long At)[] Shuffled((int Key, long At)[] keys, int seed)
    {
        (int Key, long At)[] copy = [.. keys];
        new Random(seed).Shuffle(copy);
        return copy;
    }

    private static byte[] Key(int i) => Encoding.ASCII.GetBytes($"k{i}");
}
