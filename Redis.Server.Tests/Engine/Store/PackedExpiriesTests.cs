using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Engine.Memory;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>Packed expiries behave like a table, but take and count less memory.</summary>
internal sealed class PackedExpiriesTests
{
    /// <summary>The hash grows and shrinks field by field, and so crosses each limit in both directions.</summary>
    [TestCase(70, 8, 0, 0)] // the fields of a flat hash
    [TestCase(40, 60, 64, 1L << 54)] // a listpack's record, and times that no double holds
    [TestCase(30, 400, 0, -3)] // the bytes of a flat hash
    [TestCase(PackedExpiries.MaxFields + 3, 4, 64, 0)]
    [TestCase(50, 2000, 2000, 0)] // positions of 16 bits
    [TestCase(1030, 1, 0, 0)] // a table that once had two chunks
    [LongInGate(DefaultCases = 3)]
    public void AHash_EqualsAPlainOneWithATableOfTimes(int fields, int length, int maxListpackValue, long epoch)
    {
        DataOptions options = new() { HashMaxListpackEntries = 1000, HashMaxListpackValue = maxListpackValue };
        for (int seed = 0; seed <= Math.Max(1, 200 / fields); seed++)
        {
            Random random = new(seed);
            Twins twins = new(options, shrinks: seed % 2 == 0);
            for (int count = 1; count <= fields; count++)
            {
                foreach (int field in new[] { count, random.Next(1, count + 1) })
                {
                    long? time = random.Next(5) == 0 ? null : epoch + random.Next(20);
                    twins.Set(NameOf(field), new byte[random.Next(length / 2, length + 1)], time);
                }
            }

            for (int field = 1; field <= fields; field++)
            {
                twins.Expire(now: epoch + random.Next(20), budget: random.Next(4));
                twins.Remove(NameOf(field));
            }

            Assert.That(twins.IsInRecord || seed % 2 == 1, "a hash that has shrunk returns to its record");
        }
    }

    [TestCase(1, 1, 1, 110)]
    [TestCase(3, 12, 10, 190)]
    [TestCase(3, 12, 1100, 1600)]
    [TestCase(2, 200, 10, 620)]
    [TestCase(50, 10, 10, 1400)]
    [TestCase(100, 10, 10, 2900)]
    public void ManyHashes_CountLittle_AndTakeAboutAsMuch(int fields, int length, int keyLength, int maxBytes)
    {
        using MemoryBudgetTests.Replica node = new();
        node.SetMemory(1L << 30);
        int keys = 2_000_000 / maxBytes;
        long empty = ObjectGraph.Measure(node.Context.Databases);
        string pairs = string.Join(' ', Enumerable.Range(0, fields).Select(i => $"{i} {new string('v', length)}"));
        for (int key = 0; key < keys; key++)
            node.Run($"HSETEX {new string('k', keyLength)}{key} EX {9000 + (key * 37 % 999)} FIELDS {fields} {pairs}");

        long counted = node.Context.Databases.UsedMemory;
        Assert.That(node.Context.Keyspace.HashesWithExpiry, Is.EqualTo(keys));
        Assert.That(counted / keys, Is.AtMost(maxBytes));
        Assert.That((ObjectGraph.Measure(node.Context.Databases) - empty) / (double)counted, Is.InRange(0.8, 1.3));
    }

    [Test]
    public void TheRaise_CountsExistingHashesAnew([Range(GroupVersion.Oldest, 10)] int version)
    {
        using MemoryBudgetTests.Replica raised = Filled(version), born = Filled(GroupVersion.PackedFieldExpiries);
        long before = raised.Context.Databases.UsedMemory, expected = born.Context.Databases.UsedMemory;
        long work = WorkCost.OfCopy(raised.Context.Keyspace.ValueAt(0));
        Assert.That(before - expected, Is.GreaterThan(3 * 1500));

        raised.Apply([EntryPayload.Version, GroupVersion.PackedFieldExpiries]);

        Keyspace keys = raised.Context.Keyspace;
        Assert.That(raised.Context.Databases.UsedMemory, Is.EqualTo(expected));
        Assert.That(WorkCost.OfCopy(keys.ValueAt(0)), Is.EqualTo(work));
        Assert.That(Enumerable.Range(0, keys.Count).Select(keys.OutOfLineObjectAt), Is.All.Null);
        raised.Reload();
        Assert.That(raised.Context.Databases.UsedMemory, Is.EqualTo(expected));
        raised.Run("DEL short shrunk long");
        raised.Run("SWAPDB 0 3");
        raised.Run("DEL long");
        Assert.That(raised.Context.Databases.UsedMemory, Is.EqualTo(new Databases().UsedMemory));
    }

    [Test]
    public void Hashes_ExpireByTimeAndThenByKey_HoweverTheirKeysHaveMoved()
    {
        const long start = 1_800_000_000_000;
        using LocalExecutor node = new() { Now = start };
        Random random = new(1);
        ExpiryTable model = new();
        for (int step = 0; step < 4000; step++)
        {
            string key = $"{random.Next(1500)}";
            long time = start + random.Next(1, 50);
            string[] command = random.Next(5) switch
            {
                0 => ["DEL", key],
                1 => ["SET", key, "text"],
                _ => ["HSETEX", key, "PXAT", $"{time}", "FIELDS", "1", "field", "value"],
            };
            node.Run(command);
            byte[] name = Encoding.ASCII.GetBytes(key);
            model.Remove(name);
            if (node.Keyspace.Peek(name).Type == RedisType.Hash)
                model.Set(name, time);
            if (step % 1000 == 0)
                node.Keyspace.Permute([.. Enumerable.Range(0, node.Keyspace.Count).OrderBy(_ => random.Next())]);
        }

        node.Databases.Now = start + 100;
        Assert.That(node.Keyspace.HashesWithExpiry, Is.EqualTo(model.Count).And.GreaterThan(500));
        for (; model.Count > 0; model.Remove(model.EarliestName))
        {
            Assert.That(node.Keyspace.HoldsExpired(model.EarliestName));
            node.Keyspace.RemoveExpired(budget: 1);
            Assert.That(node.Keyspace.HoldsExpired(model.EarliestName), Is.False);
        }
    }

    [Test]
    public void ASnapshot_StaysWithinItsBound_ThoughItRepeatsLongNames()
    {
        using MemoryBudgetTests.Replica node = new();
        node.Loop(3000, "'HSETEX', i % 100, 'EX', 9000, 'FIELDS', 1, text:sub(1, 60) .. i, 1");
        Databases data = node.Context.Databases;

        Assert.That(node.Reload(), Is.InRange(data.UsedMemory * 3 / 2, data.MaxSnapshotBytes));
    }

    [Test]
    public void ATimeWithoutAField_AsInADamagedFile_ExpiresAlone()
    {
        HashValue hash = new();
        hash.Set("field"u8, "value"u8, new DataOptions());
        hash.SetExpiry("absent"u8, 1);
        hash.TrimExcess();

        Assert.That(hash.RemoveExpired(now: 2, budget: 9, new ExpiredNames(), "key"u8), Is.EqualTo(1));
        Assert.That((hash.Count, hash.EarliestExpiry), Is.EqualTo((1, long.MaxValue)));
    }

    private static MemoryBudgetTests.Replica Filled(int version)
    {
        MemoryBudgetTests.Replica node = new();
        node.Context.Version = version;
        node.Run("HSET short 1 a 2 b");
        node.Run($"HSET long 1 {new string('v', 100)}");
        node.Loop(600, "'HSET', 'shrunk', i, i");
        foreach (string key in "short long shrunk".Split(' '))
            node.Run($"HEXPIRE {key} 9000 FIELDS 1 1");
        node.Loop(595, "'HDEL', 'shrunk', i + 5");
        node.Run("MOVE long 3"); // the oldest version has one database
        return node;
    }

    private static byte[] NameOf(int field) => Encoding.ASCII.GetBytes(field % 3 == 0 ? $"{field}" : $"f{field}");

    private sealed class ExpiredNames : List<byte[]>, IFieldExpiryObserver
    {
        public void OnFieldExpiring(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field) => Add(field.ToArray());
    }

    /// <summary>Changes a stored hash and its model, and compares them. One field always keeps its expiry.</summary>
    private sealed class Twins
    {
        private readonly KeyTable _keys = new();
        private readonly HashValue _plain = new();
        private readonly ExpiryTable _times = new();
        private readonly DataOptions _options;
        private readonly bool _shrinks;

        public Twins(DataOptions options, bool shrinks)
        {
            _options = options;
            _shrinks = shrinks;
            _keys.SetValue(_keys.GetOrAdd("key"u8, out _), new RedisValue(new HashValue()));
            Set(NameOf(0), [], 1L << 60);
        }

        public bool IsInRecord => !_keys.EntryAt(0).IsOutOfLine;

        private HashValue Hash => (HashValue)_keys.ValueForWrite(0).Object!;

        public void Set(byte[] name, byte[] value, long? time)
        {
            Assert.That(Hash.Set(name, value, _options), Is.EqualTo(_plain.Set(name, value, _options)));
            _plain.Unflatten();
            _times.Remove(name);
            if (time is { } at)
            {
                Hash.SetExpiry(name, at);
                _times.Set(name, at);
            }

            Compare();
        }

        public void Remove(byte[] name)
        {
            Assert.That(Hash.Remove(name), Is.EqualTo(_plain.Remove(name)));
            _times.Remove(name);
            Compare();
        }

        public void Expire(long now, int budget)
        {
            ExpiredNames names = [];
            int expired = _times.CountExpired(now);
            Assert.That(Hash.CountAt(now), Is.EqualTo(_plain.Count - expired));
            Hash.RemoveExpired(now, budget, names, "key"u8);
            foreach (byte[] name in names)
            {
                Assert.That(_times.Earliest < now && _times.EarliestName.SequenceEqual(name));
                _times.Remove(name);
                _plain.Remove(name);
            }

            Assert.That(names.Count == budget || _times.Earliest >= now);
            Compare();
        }

        private static byte[] Describe(HashValue hash, FieldExpiries times)
        {
            ByteBuilder all = new();
            for (HashCursor at = hash.EnumerateFields(long.MinValue); at.MoveNext();)
                all.PutWord(at.Field.ToArray()).PutWord(at.Value.Text).Put(times.TimeOf(at.Field.ToArray()));
            for (int index = 0; index < times.Count; index++)
                all.PutWord(times.NameAt(index)).Put(times.TimeAt(index));
            return all.ToArray();
        }

        private void Compare()
        {
            _keys.RepackModified(_shrinks);
            _keys.EndEntry();

            HashValue hash = (HashValue)_keys.ValueAt(0).Object!;
            Assert.That(Describe(hash, hash.Expiry!).AsSpan().SequenceEqual(Describe(_plain, _times)));
            Assert.That((hash.Expiry!.CountedBytes, _keys.EarliestFieldExpiryAt(0)),
                Is.EqualTo((_times.CountedBytes, _times.Earliest)));
            Assert.That(_keys.DiscountBytes, Is.EqualTo(hash.DiscountFor("key".Length)));

            // Only the oldest logs show the nominal size, and their values do not shrink.
            if (!_shrinks)
                Assert.That(hash.MemoryBytes, Is.EqualTo(_plain.MemoryBytes + _times.MemoryBytes));
        }
    }
}
