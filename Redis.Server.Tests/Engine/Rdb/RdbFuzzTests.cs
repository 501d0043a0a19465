using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Engine.Types.Streams;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>
/// For any input, the reader terminates, reports the error, and uses memory in proportion to the input.
/// </summary>
[NonParallelizable]
internal sealed class RdbFuzzTests
{
    private const long MaxAllocation = 256L << 20;

    // A module type's id: nine letters of six bits each, and a version.
    private const string OtherModule = "\u0081\u007b\u0016\u00a6\u00a6\u0057\u00be\u00d4\u0003";

    [Test]
    public void DamagedFiles_AreRefusedOrLoad()
    {
        byte[] whole = Sample();
        Random random = new(7);
        int refused = 0;
        for (int round = 0; round < 4000; round++)
        {
            byte[] damaged = Damage(whole, random);
            long before = GC.GetAllocatedBytesForCurrentThread();
            try
            {
                new RdbReader(new MemoryStream(damaged), new DataOptions()).Load(new Databases());
            }
            catch (RdbFormatException)
            {
                refused++;
            }

            Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(MaxAllocation));
        }

        // The checksum detects nearly all damage.
        Assert.That(refused, Is.GreaterThan(3900));
    }

    [Test]
    public void DamagedPayloads_AreRefusedOrRestored()
    {
        Random random = new(11);
        DataOptions options = new();
        foreach (byte[] whole in Payloads())
        {
            for (int round = 0; round < 1500; round++)
            {
                // Leave the checksum out of the test, because an attacker would recompute it.
                byte[] damaged = [.. Damage(whole[..^RdbFormat.DumpFooterLength], random),
                    .. new byte[RdbFormat.DumpFooterLength]];
                if (DumpPayload.TryRead(damaged, options, out RedisValue value) && value.Object is { } found)
                {
                    // An accepted value can be read and copied.
                    Digest digest = default;
                    found.AddTo(ref digest);
                    Assert.That(found.Clone().Count, Is.EqualTo(found.Count));
                }
            }
        }
    }

    [TestCase("REDIS0099\u001c\u0001k", "Key 'k' is of type 28 of RDB version 99")]
    [TestCase("REDIS0099\u00f2", "a record 242 of RDB version 99")]
    [TestCase("REDIS0010\u00f2", "Unknown record 242")]
    [TestCase("VALKEY080\u0018\u0001k", "Unknown value type 24")]
    [TestCase("VALKEY082\u0018\u0001k", "Key 'k' is of type 24 of RDB version 82")]
    [TestCase("VALKEY080\u00f3", "slots that are on their way from another node")]
    [TestCase("REDIX0010", "Not an RDB file")]
    [TestCase("", "Unexpected end")]
    [TestCase("REDIS0010\u00fe\u0003\0\u0001k\u0001v", "keys in database 3, and this server has 3")]
    [TestCase("REDIS0010\u0007\u0001m" + OtherModule, "Key 'm' is of the module type 'example-1'")]
    [TestCase("REDIS0010\u0016\u0001h", "Key 'h' is a hash in the form of a release candidate")]
    [TestCase("REDIS0010\u00f7" + OtherModule + "\u0002\u0001\u0002\u0001\0", "data of the module 'example-1'")]
    [TestCase("REDIS0010\u00f7" + OtherModule + "\u0002\u0001\u0002\0\u0005\0\0", "data of the module 'example-1'")]
    [TestCase("REDIS0010\u00f6", "functions in the form of a release candidate")]
    [TestCase("REDIS0010\0\u0001k", "Unexpected end")]
    [TestCase("REDIS0010\u0001\u0001k\u0081\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff",
        "Impossible number of elements")]
    [TestCase("REDIS0010\0\u0001k\u0001v\0\u0001k\u0001v\u00ff\0\0\0\0\0\0\0\0", "Key 'k' is there twice")]
    [TestCase("REDIS0010\0\u0001k\u0001v\u00ff12345678", "Wrong checksum")]
    public void Errors_SayWhatIsWrong(string file, string expected)
    {
        RdbReader reader = new(new MemoryStream(System.Text.Encoding.Latin1.GetBytes(file)),
            new DataOptions())
        { DatabaseLimit = 3 };
        Assert.That(
            () => reader.Load(new Databases()),
            Throws.InstanceOf<RdbFormatException>().With.Message.Contains(expected));
    }

    [Test]
    public void RecordsOfUnusedModules_AreSkippedOnceAllMembersDoSo()
    {
        const string file = "REDIS0012\u00f7" + OtherModule + "\u0002\u0001\u0002\0\0" + "\0\u0001k\u0001v"
            + "\u00f7" + OtherModule + "\u0002\u0002\0" + "\u00ff\0\0\0\0\0\0\0\0";

        Assert.That(Load(GroupVersion.UnusedModules).Count, Is.EqualTo(1));
        Assert.That(() => Load(GroupVersion.UnusedModules - 1), Throws.InstanceOf<RdbUnsupportedException>());

        static Databases Load(int version)
        {
            using MemoryStream input = new(System.Text.Encoding.Latin1.GetBytes(file));
            Databases loaded = new();
            new RdbReader(input, new DataOptions()) { GroupVersion = version }.Load(loaded);
            return loaded;
        }
    }

    [Test]
    public void FieldsOfValkeysHashes_KeepTheirTimes()
    {
        // A hash of two fields: name, value, and expiry or -1.
        const string file = "VALKEY080\u0016\u0001h\u0002"
            + "\u0001f\u0001v\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff" + "\u0001g\u0001w\u0001\u0002\0\0\0\0\0\0"
            + "\u00ff\0\0\0\0\0\0\0\0";
        Databases loaded = new();
        new RdbReader(new MemoryStream(System.Text.Encoding.Latin1.GetBytes(file)), new DataOptions()).Load(loaded);
        HashValue hash = (HashValue)loaded[0].Peek("h"u8).Object!;
        Assert.That(hash.Count, Is.EqualTo(2));
        Assert.That(hash.Expiry!.TimeOf("f"u8), Is.Negative);
        Assert.That(hash.Expiry.TimeOf("g"u8), Is.EqualTo(513));
    }

    [Test]
    public void RedisRaftsOwnMetadata_IsSkipped()
    {
        // A number, a string, a float, a double, the end; then a key.
        const string file = "REDIS0010\u00f7\u0081\u00ad\u00e7\u0062\u00b2\u00b6\u009f\u00b4\u0001"
            + "\u0002\u0001\u0005\u0002ab\u00031234\u000412345678\0" + "\0\u0001k\u0001v\u00ff\0\0\0\0\0\0\0\0";
        Databases loaded = new();
        new RdbReader(new MemoryStream(System.Text.Encoding.Latin1.GetBytes(file)), new DataOptions()).Load(loaded);
        Assert.That(loaded.Count, Is.EqualTo(1));
    }

    private static byte[] Damage(byte[] whole, Random random)
    {
        byte[] bytes = [.. whole];
        if (random.Next(4) == 0)
            bytes = bytes[..random.Next(bytes.Length)];
        for (int left = random.Next(1, 4); left > 0 && bytes.Length > 0; left--)
            bytes[random.Next(bytes.Length)] = random.Next(2) == 0 ? (byte)random.Next(256) : (byte)0xFF;
        return bytes;
    }

    private static byte[] Sample()
    {
        using LocalExecutor executor = Dataset();
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(executor.Databases, [], sink, compress: true);
        while (!view.Step(1 << 20))
        {
        }

        MemoryStream file = new();
        sink.WriteTo(file);
        return file.ToArray();
    }

    private static List<byte[]> Payloads()
    {
        using LocalExecutor executor = Dataset();
        using DumpPayload payload = new();
        List<byte[]> payloads = [];
        for (int i = 0; i < executor.Keyspace.Count; i++)
            payloads.Add(payload.Write(executor.Keyspace.ValueAt(i)).ToArray());
        return payloads;
    }

    private static LocalExecutor Dataset()
    {
        LocalExecutor executor = new();
        foreach (int size in (int[])[3, 150])
        {
            for (int i = 0; i < size; i++)
            {
                executor.RunRaw(new Request("RPUSH", $"list{size}", $"{i}", $"element {i}"));
                executor.RunRaw(new Request("SADD", $"integers{size}", $"{i * 1000}"));
                executor.RunRaw(new Request("SADD", $"set{size}", $"member {i}"));
                executor.RunRaw(
                    new Request("HSET", $"hash{size}", $"field {i}", size > 100 ? new string('v', 70) : "v"));
                executor.RunRaw(new Request("ZADD", $"sorted{size}", $"{i}.5", $"member {i}"));
            }
        }

        executor.RunRaw(new Request("SET", "text", new string('t', 300), "EX", "1000"));
        executor.RunRaw(new Request("SET", "number", "-123"));
        executor.Keyspace.Set("stream"u8, new RedisValue(Pairs.StreamWithGroup()));
        return executor;
    }
}
