using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Engine.Store;
using Redis.Server.Tests.Oracle;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>A snapshot holds the keyspace as of its start, whatever is written while it is in progress.</summary>
internal sealed class SnapshotViewTests
{
    private static readonly RdbExtras HostFields = [new("raft-last-index"u8.ToArray(), "42"u8.ToArray())];

    private static readonly Gen<Request> Writes = Gen.Frequency(
        (6, Words.Command("SET", Key(), Words.Value)),
        (3, Words.Command("SET", Key(), Words.Value, Words.Text("PX"), Words.Number(1, 100_000))),
        (2, Words.Command("APPEND", Key(), Words.Value)),
        (6, Words.Command("DEL", Words.Some(1, 4, Key()))),
        (2, Words.Command("RENAME", Key(), Key())),
        (2, Words.Command("COPY", Key(), Key(), Words.Text("REPLACE"))),
        (3, Words.Command("EXPIRE", Key(), Words.Number(0, 100))),
        (2, Words.Command("PERSIST", Key())),
        (4, Words.Command("RPUSH", Key(), Words.Some(1, 20, Words.Value))),
        (2, Words.Command("LPOP", Key())),
        (4, Words.Command("SADD", Key(), Words.Some(1, 20, Words.Member))),
        (2, Words.Command("SPOP", Key())),
        (4, Words.Command("HSET", Key(), Words.Some(1, 20, Words.Member, Words.Value))),
        (2, Words.Command("HDEL", Key(), Words.Member)),
        (3, Words.Command("HPEXPIRE", Key(), Words.Number(1, 100_000), Words.Text("FIELDS"), Words.Text("1"),
            Words.Member)),
        (4, Words.Command("ZADD", Key(), Words.Some(1, 20, Words.Double, Words.Member))),
        (2, Words.Command("ZREM", Key(), Words.Member)),
        (2, Words.Command("SETBIT", Key(), Words.Number(0, 100), Words.Number(0, 1))),
        (2, Words.Command("SETRANGE", Words.Text("5"), Words.Number(0, 800_000), Words.Value)),
        (1, Words.Command("SETBIT", Words.Text("5"), Words.Number(0, 6_000_000), Words.Number(0, 1))),
        (1, Words.Command("BITFIELD", Words.Text("5"), Words.Text("INCRBY"), Words.Text("i64"),
            Words.Number(0, 6_000_000), Words.Number(1, 9))),
        (2, Words.Command("APPEND", Words.Text("5"), Words.Value)),
        (2, Words.Command("PFADD", Key(), Words.Some(1, 5, Words.Member))),
        (3, Words.Command("SELECT", Database())),
        (3, Words.Command("MOVE", Key(), Database())),
        (2, Words.Command("COPY", Key(), Key(), Words.Text("DB"), Database(), Words.Text("REPLACE"))),
        (1, Words.Command("SWAPDB", Database(), Database())));

    private static readonly Gen<Request> MoreWrites = Gen.Frequency((60, Writes), (1, Words.Command("FLUSHALL")),
        (1, Words.Command("FLUSHDB")));

    [TestCase(12)]
    [TestCase(150, Category = LongInGateAttribute.Categories)]
    public void ASnapshot_HoldsWhatWasThere_WhenItBegan(int runs)
    {
        Gen<(Request[], Request[], int, bool, bool)> plans =
            from before in Gen.ArrayOf(Writes, 150)
            from during in Gen.ArrayOf(MoreWrites, 150)
            from budget in Gen.Elements(1, 20, 100, 1000, 10_000)
            from large in Gen.Elements(true, false)
            from isForOldVersions in Gen.Elements(true, false)
            select (before, during, budget, large, isForOldVersions);
        Prop.ForAll(Arb.From(plans), plan => IsExact(plan.Item1, plan.Item2, plan.Item3, plan.Item4, plan.Item5))
            .Check(Config.QuickThrowOnFailure.WithMaxTest(runs).WithReplay(20_260_104, 1));
    }

    /// <summary>
    /// Redis 7.0 saves both encodings in one format, and what chose a set's encoding may have changed since.
    /// </summary>
    [Test]
    public void Sets_KeepTheirEncoding()
    {
        using LocalExecutor executor = new();
        executor.Run("SADD", "pack", "a", "b");
        executor.Run("SADD", "shrunk", "a", new string('b', 65));
        executor.Run("SREM", "shrunk", new string('b', 65));
        executor.Options = new DataOptions { SetMaxListpackEntries = 1000, SetMaxListpackValue = 1000 };
        executor.Run(["SADD", "many", .. Enumerable.Range(0, 500).Select(i => $"member{i}")]);
        executor.Run("SADD", "long", new string('c', 900));
        executor.Options = new DataOptions();
        Assert.That(Encodings(executor.Databases), Is.EqualTo("pack=listpack shrunk=hashtable many=listpack long=listpack"));
        Load(Take(executor), out Databases loaded);
        Assert.That(Encodings(loaded), Is.EqualTo(Encodings(executor.Databases)));
        Assert.That(Digest.Of(loaded), Is.EqualTo(Digest.Of(executor.Databases)));
    }

    [Test]
    public void AbortedSnapshots_DoNotAffectTheNextOne()
    {
        using LocalExecutor executor = new();
        for (int i = 0; i < 300; i++)
            executor.RunRaw(new Request("SET", $"k{i}", "v"));
        // More aborts than a byte can count, each leaving some keys marked.
        for (int round = 0; round < 600; round++)
        {
            using SnapshotView aborted = SnapshotView.Begin(executor.Databases, [], new SnapshotSink(),
                compress: false);
            aborted.Step(round % 200);
        }

        RdbReader reader = Load(Take(executor), out Databases loaded);
        Assert.That(reader.KeysRead, Is.EqualTo(300));
        Assert.That(Digest.Of(loaded), Is.EqualTo(Digest.Of(executor.Databases)));
    }

    [Test]
    public void AFullSink_PausesTheWalkAndAnAbortEndsIt()
    {
        using LocalExecutor executor = new();
        for (int i = 0; i < 100; i++)
            executor.RunRaw(new Request("SET", $"k{i}", new string((char)('a' + i % 26), 100_000)));
        SnapshotSink sink = new(capacity: 1 << 20);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, [], sink, compress: false);
        while (!sink.IsFull)
            Assert.That(view.Step(100_000), Is.False);
        long written = view.BytesWritten;
        Assert.That(view.Step(100_000), Is.False);
        Assert.That(view.BytesWritten, Is.EqualTo(written));
        sink.Abort();
        Assert.That(view.Step(100_000), Is.True);
        Assert.That(view.IsFinished, Is.False);
        Assert.That(sink.WriteTo(Stream.Null), Is.Null);
    }

    [Test]
    public void KeysThatWaitForALargeValue_AdvanceIt()
    {
        const int length = 4_000_000;
        using LocalExecutor executor = new();
        executor.RunRaw(new Request("SETRANGE", "large", $"{length}", "x"));
        for (int i = 0; i < 40; i++)
            executor.RunRaw(new Request("SETRANGE", $"k{i}", "50000", "x"));
        Digest expected = Digest.Of(executor.Databases);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: false);
        view.Step(1000); // amid the large value

        for (int i = 0; i < 40; i++)
            executor.RunRaw(new Request("SET", $"k{i}", "new"));

        Assert.That(view.BytesWritten, Is.GreaterThan(length + (40 * 50_000)));
        Assert.That(view.Step(length));
        MemoryStream file = new();
        sink.WriteTo(file);
        Load(file, out Databases loaded);
        Assert.That(Digest.Of(loaded), Is.EqualTo(expected));
    }

    [Test]
    public void KeysThatWaitForALargeValue_DoNotAdvanceItIntoAFullSink()
    {
        using LocalExecutor executor = new();
        executor.RunRaw(new Request("SETRANGE", "large", "4000000", "x"));
        for (int i = 0; i < 40; i++)
            executor.RunRaw(new Request("SETRANGE", $"k{i}", "50000", "x"));
        using SnapshotView view = SnapshotView.Begin(executor.Databases, [], new SnapshotSink(1), compress: false);
        view.Step(600_000);
        long written = view.BytesWritten;

        for (int i = 0; i < 40; i++)
            executor.RunRaw(new Request("SET", $"k{i}", "new"));

        Assert.That(view.BytesWritten, Is.EqualTo(written));
    }

    [Test]
    public void MoreEarlyKeysThanOneFieldLists_KeepTheirOrder()
    {
        using LocalExecutor executor = new();
        string[] pairs = [.. Enumerable.Range(0, 20_000).Select(i => $"{i}")];
        executor.Run(["MSET", .. pairs]);
        string[] order = Order(executor.Databases);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: false);

        executor.Run(["DEL", .. Enumerable.Reverse(pairs)]);

        Assert.That(view.Step(int.MaxValue));
        MemoryStream file = new();
        sink.WriteTo(file);
        Load(file, out Databases loaded);
        Assert.That(Order(loaded), Is.EqualTo(order));
    }

    [Test]
    public void AnAbortedSink_KeepsNoLaterChunk()
    {
        SnapshotSink sink = new(capacity: 1);
        sink.Abort();
        sink.Add(Redis.Server.Protocol.BufferPool.Rent(100), 100);

        Assert.That(sink.IsFull, Is.False);
    }

    private static bool IsExact(Request[] before, Request[] during, int budget, bool large, bool isForOldVersions)
    {
        using LocalExecutor executor = new();
        if (large)
            AddLarge(executor);
        foreach (Request request in before)
            executor.RunRaw(request);
        Digest expected = Digest.Of(executor.Databases);
        string[] order = Order(executor.Databases);
        long now = executor.Databases.Now;
        DigestView digest = new(executor.Databases, [], now);

        SnapshotSink sink = new();
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: true,
            isForOldVersions);
        foreach (Request request in during)
        {
            view.Step(budget);
            digest.Step(budget);
            executor.Now += 10;
            executor.RunRaw(request);
        }

        while (!view.Step(budget))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        RdbReader reader = Load(file, out Databases loaded);
        return Digest.Of(loaded).Equals(expected)
            && DigestViewTests.Complete(digest).Equals(DigestViewTests.Complete(new DigestView(loaded, [], now)))
            && Order(loaded).SequenceEqual(order)
            && reader.Extras.Find("raft-last-index").AsSpan().SequenceEqual("42"u8)
            && CanBeChanged(loaded);
    }

    /// <summary>Values that take many steps to save, under keys that the writes also use.</summary>
    private static void AddLarge(LocalExecutor executor)
    {
        for (int i = 0; i < 30; i++)
        {
            string[] words = [.. Enumerable.Range(0, 100).Select(j => $"element {i} {j} of a large value")];
            executor.RunRaw(new Request(["RPUSH", "1", .. words]));
            executor.RunRaw(new Request(["SADD", "2", .. words]));
            executor.RunRaw(new Request(["HSET", "3", .. words]));
            executor.RunRaw(new Request(["ZADD", "4", .. words.SelectMany((word, j) => new[] { $"{j}", word })]));
        }

        executor.RunRaw(
            new Request("HPEXPIRE", "3", "5000", "FIELDS", "2", "element 0 0 of a large value",
                "element 1 0 of a large value"));
        executor.RunRaw(new Request("SETRANGE", "5", "700000", "x"));
    }

    [Test]
    public void AChangeOfALargeCollection_DoesNotWait_UntilItIsWritten()
    {
        using LocalExecutor executor = new();
        for (int i = 0; i < 30; i++)
            AddLarge(executor);
        Digest expected = Digest.Of(executor.Databases);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: false);
        view.Step(1000); // amid the first of them
        long before = view.BytesWritten;
        executor.RunRaw(new Request("LPUSH", "1", "new"));
        executor.RunRaw(new Request("LSET", "1", "50", "other"));
        executor.RunRaw(new Request("SADD", "2", "new"));
        executor.RunRaw(new Request("HSET", "3", "element 0 0 of a large value", "ELEMENT 0 1 of a large value"));
        executor.RunRaw(new Request("HDEL", "3", "element 0 2 of a large value"));
        executor.RunRaw(new Request("ZINCRBY", "4", "7", "element 0 3 of a large value"));
        executor.RunRaw(new Request("RENAME", "4", "40"));
        executor.RunRaw(new Request("ZREM", "40", "element 0 4 of a large value"));
        executor.RunRaw(new Request("DEL", "2"));
        Assert.That(view.BytesWritten - before, Is.LessThan(1000));

        while (!view.Step(10_000))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        Load(file, out Databases loaded);
        Assert.That(Digest.Of(loaded), Is.EqualTo(expected));
    }

    [Test]
    [NonParallelizable]
    public void AChangeInALongString_CopiesNoMoreThanItTouches()
    {
        const int length = 5_000_000;
        using LocalExecutor executor = new();
        executor.RunRaw(new Request("SETRANGE", "5", $"{length - 1}", "x"));
        executor.RunRaw(new Request("APPEND", "5", "room for more"));
        Digest expected = Digest.Of(executor.Databases);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: false);
        view.Step(300_000); // amid the string
        long before = view.BytesWritten;
        long allocated = GC.GetAllocatedBytesForCurrentThread();
        executor.RunRaw(new Request("SETRANGE", "5", "0", "already written"));
        executor.RunRaw(new Request("SETRANGE", "5", "3000000", "not yet"));
        executor.RunRaw(new Request("SETRANGE", "5", "3000000", "again"));
        executor.RunRaw(new Request("SETBIT", "5", "39900000", "1"));
        executor.RunRaw(new Request("APPEND", "5", "more"));
        Assert.That(view.BytesWritten, Is.EqualTo(before));
        Assert.That(GC.GetAllocatedBytesForCurrentThread() - allocated, Is.LessThan(1_000_000));
        executor.RunRaw(new Request("SET", "5", "another value"));
        while (!view.Step(10_000_000))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        Load(file, out Databases loaded);
        Assert.That(Digest.Of(loaded), Is.EqualTo(expected));
    }

    /// <summary>Every key is found by name, and expiry works by the renumbered keys.</summary>
    private static bool CanBeChanged(Databases databases)
    {
        databases.Now = long.MaxValue - 1;
        return databases.Used.ToArray().All(CanBeChanged);
    }

    private static bool CanBeChanged(Redis.Server.Engine.Store.Keyspace keyspace)
    {
        while (keyspace.RemoveExpired(10) > 0)
        {
        }

        bool areThere = Enumerable.Range(0, keyspace.Count).All(i => !keyspace.Peek(keyspace.KeyAt(i)).IsNone);
        foreach (byte[] key in Enumerable.Range(0, keyspace.Count).Select(i => keyspace.KeyAt(i).ToArray()).ToArray())
            areThere &= keyspace.Remove(key);
        return areThere && keyspace.Count == 0;
    }

    private static MemoryStream Take(LocalExecutor executor)
    {
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, HostFields, sink, compress: true);
        while (!view.Step(1 << 20))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        return file;
    }

    private static RdbReader Load(MemoryStream file, out Databases loaded)
    {
        loaded = new Databases();
        RdbReader reader = new(new MemoryStream(file.ToArray()), new DataOptions());
        reader.Load(loaded);
        return reader;
    }

    private static string Encodings(Databases databases) => string.Join(' ', Enumerable.Range(0, databases[0].Count)
        .Select(i => $"{Encoding.Latin1.GetString(databases[0].KeyAt(i))}={databases[0].ValueAt(i).Encoding}"));

    private static string[] Order(Databases databases) =>
        [.. databases.Used.ToArray().SelectMany(
            keyspace => Enumerable.Range(0, keyspace.Count)
                .Select(i => $"{keyspace.Number} {Encoding.Latin1.GetString(keyspace.KeyAt(i))}"))];

    private static Gen<byte[][]> Key() => Words.Number(0, 120);

    private static Gen<byte[][]> Database() => Gen.Frequency((2, Words.Number(0, 2)), (1, Words.Number(3, 15)));
}
