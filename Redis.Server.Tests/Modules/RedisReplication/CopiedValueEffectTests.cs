using NUnit.Framework;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>Whole values are copied or reset, and another engine replays the stream for Redis replicas later.</summary>
internal sealed class CopiedValueEffectTests
{
    private static readonly string[] Values =
    [
        "SET from text", "RPUSH from a b c", "SADD from a b c", "ZADD from 1 a 2 b", "HSET from a 1 b 2",
        "XADD from 1-1 f v, XGROUP CREATE from g 0", "HSET from a 1 b 2, HPEXPIRE from 50000 FIELDS 1 a",
        "HSETEX from PX 50000 FIELDS 2 a 1 b 2, HPEXPIRE from 70000 FIELDS 1 b",
    ];

    private static readonly string[] Copies =
    [
        "RESTORE to 0 DUMP REPLACE", "RESTORE to 60000 DUMP REPLACE", "RESTORE to 9000000000000 DUMP REPLACE ABSTTL",
        "RESTORE to 1 DUMP REPLACE ABSTTL", "COPY from to REPLACE", "PEXPIRE from 60000, COPY from to REPLACE",
        "RENAME from to", "PEXPIRE from 60000, RENAME from to",
    ];

    [Test]
    public void TheReplica_HasTheValueWithAllItsExpiries([Values(0, 3)] int database, [Values] bool isReplaced)
    {
        using LocalExecutor master = new() { Database = database }, replica = new() { Now = master.Now + 1000 };
        List<byte> stream = [];
        EffectStream.Of(master.Context).EntryApplied += commands => stream.AddRange(commands);
        foreach ((string value, string copy) in Values.SelectMany(_ => Copies, (value, copy) => (value, copy)))
        {
            string lines = $"FLUSHALL, {(isReplaced ? "HSET to old 1, PEXPIRE to 90000, " : "")}{value}, {copy}";
            foreach (string line in lines.Split(", "))
            {
                Request request = new([.. Request.Parse(line).Args.Select(word =>
                    word.AsSpan().SequenceEqual("DUMP"u8) ? master.Run("DUMP", "from").Text : word)]);
                Assert.That(master.Run(request).Kind, Is.Not.EqualTo('-'), line);
            }

            replica.Database = 0;
            Replay([.. stream], replica);
            stream.Clear();
            replica.Database = database;
            Assert.That(Describe(replica), Is.EqualTo(Describe(master)), lines);
        }
    }

    /// <summary>The replica's clock stands still, because a replica expires no key by itself.</summary>
    [TestCase("SADD from a", "SUNIONSTORE to from set")]
    [TestCase("SET from text", "SUNIONSTORE to from set")]
    [TestCase("SADD from b", "SDIFFSTORE to set from")]
    [TestCase("ZADD from 1 a", "ZUNIONSTORE to 2 from set")]
    [TestCase("ZADD from 1 a", "ZADD to 1 x, ZRANGESTORE to from 0 -1")]
    [TestCase("SET from text", "SET to old, BITOP OR to from")]
    [TestCase("PFADD from a", "PFMERGE to from")]
    [TestCase("SET from text", "MSETNX from new to new")]
    public void AKeyThatHasJustExpired_IsAbsentAtTheReplicaToo(string value, string writes)
    {
        using LocalExecutor master = new(), replica = new() { Now = master.Now };
        List<byte> stream = [];
        EffectStream.Of(master.Context).EntryApplied += commands => stream.AddRange(commands);
        string[] lines = ["SADD set b", value, "PEXPIRE from 10", .. writes.Split(", ")];
        foreach ((int number, string line) in lines.Index())
        {
            master.Now += number == lines.Length - 1 ? 20 : 0;
            Assert.That(master.Run(Request.Parse(line)).Kind, Is.Not.EqualTo('-'), line);
        }

        Replay([.. stream], replica);

        Assert.That(ReplyText.Of(replica.Run("DUMP", "to")), Is.EqualTo(ReplyText.Of(master.Run("DUMP", "to"))));
    }

    [Test]
    public void AfterATrimWithAcked_TheReplicaAcceptsALowerLastId(
        [Values("XTRIM s MAXLEN 0 ACKED", "XADD s ACKED MAXLEN 0 9-0 f v", "XDEL s 2-0, XTRIM s MINID 9 ACKED")]
        string trim,
        [Values("0-0", "0-1", "2-0")] string lastId)
    {
        using LocalExecutor master = new(), replica = new() { Now = master.Now };
        List<byte> stream = [];
        EffectStream.Of(master.Context).EntryApplied += commands => stream.AddRange(commands);
        string lines =
            $"XADD s 2-0 f v, XADD s 8-0 f v, XGROUP CREATE s g $, {trim}, XSETID s {lastId}, XADD s 3-0 f v";
        foreach (string line in lines.Split(", "))
            master.Run(Request.Parse(line));

        Replay([.. stream], replica);

        bool isRefused = trim.StartsWith("XDEL", StringComparison.Ordinal) && lastId != "2-0";
        foreach (LocalExecutor engine in new[] { master, replica })
            Assert.That(engine.Run("XRANGE", "s", "-", "+").Elements, Has.Length.EqualTo(isRefused ? 0 : 1));
    }

    private static void Replay(ReadOnlySpan<byte> stream, LocalExecutor replica)
    {
        for (; Reply.TryRead(stream, out int length) is { } frame; stream = stream[length..])
        {
            Request request = new([.. frame.Elements.Select(word => word.Text)]);
            if (request.Name is not ("multi" or "exec"))
                Assert.That(replica.Run(request).Kind, Is.Not.EqualTo('-'), $"{request}");
        }
    }

    private static string Describe(LocalExecutor engine) =>
        $"{ReplyText.Of(engine.Run("PEXPIRETIME", "to"))} "
        + $"{ReplyText.Of(engine.Run("HPEXPIRETIME", "to", "FIELDS", "2", "a", "b"))} "
        + $"{Digest.Of(engine.Databases[engine.Database])}";
}
