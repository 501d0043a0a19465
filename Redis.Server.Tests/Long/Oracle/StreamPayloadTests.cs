using System.Globalization;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Engine.Types.Streams;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// A stream's DUMP matches redis-server's byte for byte after any history, and so does the result of trimming.
/// </summary>
[Category("Long")]
internal sealed class StreamPayloadTests
{
    private static readonly string[] Fields = ["field", "other", "12"];

    [TestCase(100, 4096)]
    [TestCase(7, 4096)]
    [TestCase(0, 200)]
    [TestCase(200, 0)]
    public void TheSameHistory_MakesTheSameBytes(int maxEntries, int maxBytes)
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        DataOptions options = new() { StreamNodeMaxEntries = maxEntries, StreamNodeMaxBytes = maxBytes };
        Ask(oracle, "CONFIG", "SET", "stream-node-max-entries", $"{maxEntries}",
            "stream-node-max-bytes", $"{maxBytes}");
        try
        {
            for (int seed = 0; seed < 8; seed++)
                Compare(oracle, new Random(seed), options);
        }
        finally
        {
            Ask(oracle, "CONFIG", "SET", "stream-node-max-entries", "100", "stream-node-max-bytes", "4096");
        }
    }

    [Test]
    public void GroupsAndPendingEntries_AreRestoredInBothDirections()
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        FillWithGroups(oracle, "groups");
        byte[] theirs = oracle.Run([new Request("DUMP", "groups")])[0].Text;
        StreamValue stream = Load(theirs);
        Assert.That(stream.Groups.Select(group => (group.PendingCount, group.Consumers.Count, group.EntriesRead)),
            Is.EqualTo(new[] { (0, 0, 0L), (36, 3, 50L), (10, 1, -1L) }));
        Assert.That(stream.LagOf(stream.FindGroup("some"u8)!), Is.EqualTo(150));

        using DumpPayload payload = new();
        byte[] ours = payload.Write(new RedisValue(stream)).ToArray();
        Assert.That(ours, Is.EqualTo(theirs));
        Assert.That(payload.Write(new RedisValue(stream.Clone())).ToArray(), Is.EqualTo(theirs));
        Assert.That(oracle.Run(
            [new Request(
                ["RESTORE"u8.ToArray(), "back"u8.ToArray(), "0"u8.ToArray(), ours,
                    "REPLACE"u8.ToArray()])])[0].AsString, Is.EqualTo("OK"));
        Assert.That(Ask(oracle, "XPENDING", "back", "some", "-", "+", "100").Raw, Is.Not.Empty);
        Assert.That(oracle.Run([new Request("DUMP", "back")])[0].Text, Is.EqualTo(theirs));
    }

    [Test]
    public void Entries_TakeNoMoreMemoryThanInRedis()
    {
        const int entries = 30_000;
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        Ask(oracle, "FLUSHALL", "SYNC");
        long before = UsedMemory(oracle);
        Ask(oracle, "EVAL", $"for i = 1, {entries} do redis.call('XADD', 's', 1700000000000 + i .. '-0', 'field', string.rep('v', 100)) end return 1", "0");
        long theirs = UsedMemory(oracle) - before;

        StreamValue stream = new();
        Pairs pairs = new("field", new string('v', 100));
        for (ulong i = 1; i <= entries; i++)
            pairs.AppendTo(stream, new StreamId(1_700_000_000_000 + i, 0), new DataOptions());
        Assert.That(stream.MemoryBytes, Is.LessThan(1.2 * theirs));
    }

    [Test]
    public void TheFormsOfOlderAndLaterVersions_AreRead()
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        Ask(oracle, "DEL", "old");
        for (int i = 1; i <= 3; i++)
            Ask(oracle, "XADD", "old", $"{i}", "f", $"{i}");
        StreamValue source = Load(oracle.Run([new Request("DUMP", "old")])[0].Text);

        byte[] first = PayloadOf(RdbType.StreamListPacks, source);
        StreamValue stream = Load(first);
        Assert.That((stream.Count, stream.EntriesAdded, stream.Groups[0].EntriesRead), Is.EqualTo((3, 3L, 3L)));
        Assert.That(oracle.Run(
            [new Request(
                ["RESTORE"u8.ToArray(), "old"u8.ToArray(), "0"u8.ToArray(), first,
                    "REPLACE"u8.ToArray()])])[0].AsString, Is.EqualTo("OK"));
        using DumpPayload payload = new();
        Assert.That(payload.Write(new RedisValue(stream)).ToArray(),
            Is.EqualTo(oracle.Run([new Request("DUMP", "old")])[0].Text));

        stream = Load(PayloadOf(RdbType.StreamListPacks3, source));
        Assert.That((stream.EntriesAdded, stream.Groups[0].EntriesRead), Is.EqualTo((9L, 2L)));
        Assert.That((stream.Groups[0].Consumers[0].SeenTime, stream.Groups[0].Consumers[0].ActiveTime),
            Is.EqualTo((1000L, 900L)));
    }

    /// <summary>A stream with a group, one consumer and one pending entry, in an older or newer format.</summary>
    private static byte[] PayloadOf(RdbType type, StreamValue source)
    {
        using RdbOutput output = new(compress: false);
        output.Byte((byte)type);
        output.Length(1);
        output.String([0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]);
        output.String(source.Nodes.ValueAt(source.Nodes.First).Pack.Bytes);
        // entries, last, first and deleted id, entries added
        ulong[] numbers = type == RdbType.StreamListPacks ? [3, 3, 0] : [3, 3, 0, 1, 0, 0, 0, 9];
        Array.ForEach(numbers, output.Length);
        output.Length(1);
        output.String("group"u8);
        // last id, entries read, pending
        Array.ForEach(type == RdbType.StreamListPacks ? (ulong[])[3, 0, 1] : [3, 0, 2, 1], output.Length);
        output.Raw([0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0]);
        output.Int64LittleEndian(500);
        output.Length(4);
        output.Length(1);
        output.String("ann"u8);
        output.Int64LittleEndian(1000);
        if (type == RdbType.StreamListPacks3)
            output.Int64LittleEndian(900);
        output.Length(1);
        output.Raw([0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0]);
        output.Raw([RdbFormat.Version, 0]);
        output.Int64LittleEndian((long)RdbFormat.ChecksumOf(output.Written));
        return output.Written.ToArray();
    }

    /// <summary>
    /// Three groups: one that read nothing, one with three consumers that acknowledged and claimed, one without a
    /// number of entries read.
    /// </summary>
    public static void FillWithGroups(OracleConnection oracle, string key)
    {
        Ask(oracle, "DEL", key);
        for (int i = 1; i <= 200; i++)
        {
            Ask(oracle, "XADD", key, $"{i}-{i % 3}", "field", $"{i}", i % 5 == 0 ? "more" : "other",
                new string('v', i));
        }

        Ask(oracle, "XGROUP", "CREATE", key, "none", "0", "ENTRIESREAD", "0");
        Ask(oracle, "XGROUP", "CREATE", key, "some", "0");
        Ask(oracle, "XGROUP", "CREATE", key, "unknown", "100-1");
        foreach ((string consumer, string count) in new[] { ("ann", "20"), ("bob", "25"), ("5", "5") })
            Ask(oracle, "XREADGROUP", "GROUP", "some", consumer, "COUNT", count, "STREAMS", key, ">");
        for (int i = 1; i <= 14; i++)
            Ask(oracle, "XACK", key, "some", $"{i}-{i % 3}");
        Ask(oracle, "XCLAIM", key, "some", "bob", "0", "15-0", "16-1", "TIME", "1700000000000", "RETRYCOUNT", "9");
        Ask(oracle, "XREADGROUP", "GROUP", "unknown", "ann", "COUNT", "10", "STREAMS", key, ">");
        Ask(oracle, "XDEL", key, "30-0");
    }

    private static void Compare(OracleConnection oracle, Random random, DataOptions options)
    {
        StreamValue stream = new();
        Ask(oracle, "DEL", "history");
        using DumpPayload payload = new();
        for (int step = 0; step < 600; step++)
        {
            long done = random.Next(20) switch
            {
                0 => Trim(oracle, stream, random),
                1 or 2 => Delete(oracle, stream, random),
                _ => Add(oracle, stream, random, options),
            };
            if (done >= 0 && (step % 50 == 0 || random.Next(30) == 0) && stream.EntriesAdded > 0)
            {
                Assert.That(payload.Write(new RedisValue(stream)).ToArray(),
                    Is.EqualTo(oracle.Run([new Request("DUMP", "history")])[0].Text), $"step {step}");
            }
        }
    }

    private static long Add(OracleConnection oracle, StreamValue stream, Random random, DataOptions options)
    {
        StreamId id = random.Next(3) == 0
            ? new StreamId(stream.LastId.Milliseconds + (ulong)random.Next(1, 100_000), (ulong)random.Next(3))
            : stream.LastId with { Sequence = stream.LastId.Sequence + 1 };
        string[] words =
            [.. Enumerable.Range(0, random.Next(5) == 0 ? random.Next(1, 4) : 2)
                .SelectMany(i => new[] { Fields[i], Value(random) })];
        Ask(oracle, ["XADD", "history", id.ToString(), .. words]);
        new Pairs(words).AppendTo(stream, id, options);
        return 1;
    }

    private static long Delete(OracleConnection oracle, StreamValue stream, Random random)
    {
        StreamCursor at = stream.Range(new StreamId((ulong)random.NextInt64((long)stream.LastId.Milliseconds + 1), 0),
            StreamId.Max);
        if (!at.MoveNext())
            return -1;
        Assert.That(Ask(oracle, "XDEL", "history", at.Id.ToString()).AsString, Is.EqualTo("1"));
        Assert.That(stream.Delete(at.Id));
        return 1;
    }

    private static long Trim(OracleConnection oracle, StreamValue stream, Random random)
    {
        bool isApproximate = random.Next(2) == 0;
        long limit = isApproximate ? random.Next(3) * 60 : 0;
        long length = random.Next(stream.Count + 10);
        StreamId id = new((ulong)random.NextInt64((long)(stream.LastId.Milliseconds / 2) + 1), 0);
        bool isByLength = random.Next(2) == 0;
        string[] words =
        [
            "XTRIM", "history", isByLength ? "MAXLEN" : "MINID", isApproximate ? "~" : "=", isByLength
                ? $"{length}" : id.ToString(),
            .. isApproximate ? (string[])["LIMIT", $"{limit}"] : [],
        ];
        long removed = stream.Trim(isByLength
            ? StreamTrim.ByLength(length, isApproximate, limit) : StreamTrim.ById(id, isApproximate, limit));
        Assert.That(Ask(oracle, words).AsString, Is.EqualTo(removed.ToString(CultureInfo.InvariantCulture)),
            string.Join(' ', words));
        return removed;
    }

    private static string Value(Random random) => random.Next(4) switch
    {
        0 => $"{random.Next()}",
        1 => $"{random.Next(-200, 200)}",
        2 => new string('v', random.Next(150)),
        _ => random.Next(40) == 0 ? new string('l', random.Next(10_000)) : "value",
    };

    private static long UsedMemory(OracleConnection oracle) => long.Parse(
        Ask(oracle, "INFO", "memory").AsString.Split("used_memory:")[1].Split('\r')[0], CultureInfo.InvariantCulture);

    private static StreamValue Load(byte[] payload)
    {
        Assert.That(DumpPayload.IsIntact(payload, new DataOptions(), GroupVersion.Newest)
            && DumpPayload.TryRead(payload, new DataOptions(), out RedisValue _));
        DumpPayload.TryRead(payload, new DataOptions(), out RedisValue value);
        return (StreamValue)value.Object!;
    }

    private static Reply Ask(OracleConnection oracle, params string[] words)
    {
        Reply reply = oracle.Run([new Request(words)])[0];
        Assert.That(reply.Kind, Is.Not.EqualTo('-'), $"{string.Join(' ', words)}: {reply}");
        return reply;
    }
}
