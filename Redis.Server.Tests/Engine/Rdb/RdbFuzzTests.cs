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
