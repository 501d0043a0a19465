using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Oracle;

/// <summary>Files of a real redis-server are loaded by us, ours by it, and the data is the same, key by key.</summary>
[Category("Long")]
internal sealed class RdbInteropTests
{
    private static readonly string[] Small = ["0", "1", "-1", "12", "13", "127", "128", "4095", "-4096", "32768",
        "-8388608", "2147483648", "9223372036854775807", "a"];

    [TestCase("yes")]
    [TestCase("no")]
    public void AFileOfRedisServer_IsLoaded(string compression)
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        using IDisposable setting = oracle.Set("rdbcompression", compression);
        string path = Fill(oracle);
        Run(oracle, "SAVE");

        using LocalExecutor local = new(OracleRelease.Redis70);
        using FileStream file = File.OpenRead(path);
        RdbReader reader = new(file, new DataOptions());
        reader.Load(local.Databases);

        Assert.That(reader.KeysRead, Is.EqualTo(long.Parse(Run(oracle, "DBSIZE").AsString, null)));
        AssertSame(oracle, local);
    }

    [TestCase(true)]
    [TestCase(false)]
    public void OurFile_IsLoadedByRedisServer(bool compress)
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        string path = Fill(oracle);
        using LocalExecutor local = new(OracleRelease.Redis70);
        foreach (Request request in Dataset())
            local.RunRaw(request);
        foreach (int size in (int[])[10, 600]) // redis-server 7.0 does not know fields that expire, and keeps them
        {
            Assert.That(local.Run("HPEXPIRE", $"hash of words {size}", "100000", "FIELDS", "1",
                "word 0 ").Elements[0].AsString, Is.EqualTo("1"));
        }

        // Writes continue during the snapshot, so some keys are saved out of order, with the field that marks this.
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(
            local.Databases, [new("raft-binary"u8.ToArray(), [0, 255, 13, 10])], sink, compress);
        view.Step(10_000);
        for (int i = 0; i < 50; i++)
        {
            local.RunRaw(new Request("SET", $"text {i}", "changed"));
            local.RunRaw(new Request("DEL", $"text {i + 50}"));
            view.Step(1000);
        }

        while (!view.Step(100_000))
        {
        }

        using (FileStream file = File.Create(path))
            sink.WriteTo(file);
        Assert.That(Check(path), Does.Contain("RDB looks OK"));
        Assert.That(Run(oracle, "DEBUG", "RELOAD", "NOSAVE").AsString, Is.EqualTo("OK"));

        using LocalExecutor expected = new(OracleRelease.Redis70) { Now = local.Now };
        foreach (Request request in Dataset())
            expected.RunRaw(request);
        AssertSame(oracle, expected);
    }

    [Test]
    public void Databases_SurviveLoadAndSave()
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        string path = Fill(oracle);
        foreach (string database in (string[])["3", "15"])
        {
            oracle.Run([new Request("SELECT", database), new Request("SET", "key", database),
                new Request("RPUSH", "list", "a", database)]);
        }

        Run(oracle, "SAVE");
        Run(oracle, "SELECT", "0");
        using LocalExecutor local = new(OracleRelease.Redis70);
        using (FileStream file = File.OpenRead(path))
            new RdbReader(file, new DataOptions()).Load(local.Databases);
        AssertSame(oracle, local);

        // Other databases change while the first is written, so the file switches back and forth between them.
        SnapshotSink sink = new(long.MaxValue);
        using (SnapshotView view = SnapshotView.Begin(local.Databases, [], sink, compress: true))
        {
            view.Step(1000);
            local.Run("SWAPDB", "3", "15");
            foreach (string line in (string[])["SELECT 3", "SET key changed", "MOVE list 0", "SELECT 0", "DEL list",
                "SELECT 15", "FLUSHDB", "SELECT 0"])
            {
                Assert.That(local.Run(line.Split(' ')).Kind, Is.Not.EqualTo('-'), line);
                view.Step(1000);
            }

            while (!view.Step(100_000))
            {
            }
        }

        using (FileStream file = File.Create(path))
            sink.WriteTo(file);
        Assert.That(Check(path), Does.Contain("RDB looks OK"));
        Assert.That(Run(oracle, "DEBUG", "RELOAD", "NOSAVE").AsString, Is.EqualTo("OK"));
        AssertSame(oracle, local);
        foreach (string database in (string[])["3", "15"])
        {
            Run(oracle, "SELECT", database);
            Assert.That(Run(oracle, "GET", "key").AsString, Is.EqualTo(database));
            Assert.That(Run(oracle, "LRANGE", "list", "0", "-1").Elements.Select(element => element.AsString),
                Is.EqualTo(new[] { "a", database }));
            Assert.That(Run(oracle, "DBSIZE").AsString, Is.EqualTo("2"));
        }
    }

    [Test]
    public void PayloadsOfRedisServer_AreRestoredAndOursByIt()
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        Fill(oracle);
        using LocalExecutor local = new(OracleRelease.Redis70);
        byte[][] keys = [.. Run(oracle, "KEYS", "*").Elements.Select(element => element.Text)];
        foreach (byte[] key in keys)
            local.RunRaw(new Request([.. Words("RESTORE"), key, .. Words("0"), Run(oracle, Words("DUMP"), key).Text]));
        AssertSame(oracle, local, expiry: false);

        Run(oracle, "FLUSHALL");
        foreach (byte[] key in keys)
        {
            Reply restored =
                oracle.Run([new Request(
                    [.. Words("RESTORE"), key, .. Words("0"),
                        local.Run(new Request([.. Words("DUMP"), key])).Text])])[0];
            Assert.That(restored.AsString, Is.EqualTo("OK"));
        }

        AssertSame(oracle, local, expiry: false);
    }

    [Test]
    public void StreamsWithGroups_SurviveLoadAndSave()
    {
        using OracleConnection oracle = OracleServer.Connect(2, OracleRelease.Redis70);
        string path = Fill(oracle);
        StreamPayloadTests.FillWithGroups(oracle, "groups");
        Run(oracle, "XADD", "emptied", "5-5", "f", "v");
        Run(oracle, "XDEL", "emptied", "5-5");
        string[] keys = ["groups", "emptied"];
        byte[][] payloads = [.. keys.Select(key => Run(oracle, "DUMP", key).Text)];
        Run(oracle, "SAVE");

        using LocalExecutor local = new(OracleRelease.Redis70);
        using (FileStream file = File.OpenRead(path))
            new RdbReader(file, new DataOptions()).Load(local.Databases);
        Assert.That(keys.Select(key => local.Run("DUMP", key).Text), Is.EqualTo(payloads));
        Assert.That(keys.Select(key => local.Run("TYPE", key).AsString + local.Run("OBJECT", "ENCODING", key).AsString),
            Is.All.EqualTo("streamstream"));
        Assert.That(local.Run("SCAN", "0", "COUNT", "10000", "TYPE", "stream").Elements[1].Elements,
            Has.Length.EqualTo(2));
        local.Run("COPY", "groups", "copy");
        Assert.That(local.Run("DUMP", "copy").Text, Is.EqualTo(payloads[0]));

        SnapshotSink sink = new(long.MaxValue);
        using (SnapshotView view = SnapshotView.Begin(local.Databases, [], sink, compress: true))
            Assert.That(view.Step(int.MaxValue));
        using (FileStream file = File.Create(path))
            sink.WriteTo(file);
        Assert.That(Check(path), Does.Contain("RDB looks OK"));
        Assert.That(Run(oracle, "DEBUG", "RELOAD", "NOSAVE").AsString, Is.EqualTo("OK"));
        Assert.That(keys.Select(key => Run(oracle, "DUMP", key).Text), Is.EqualTo(payloads));
    }

    private static string Fill(OracleConnection oracle)
    {
        Run(oracle, "FLUSHALL");
        foreach (Request request in Dataset())
            Assert.That(oracle.Run([request])[0].Kind, Is.Not.EqualTo('-'), request.ToString());
        return Path.Combine(
            Run(oracle, "CONFIG", "GET", "dir").Elements[1].AsString,
            Run(oracle, "CONFIG", "GET", "dbfilename").Elements[1].AsString);
    }

    /// <summary>
    /// Every type in every encoding: small and large values, integers, compressible and incompressible data.
    /// </summary>
    private static IEnumerable<Request> Dataset()
    {
        Random random = new(3);
        foreach (string text in Small)
            yield return new Request("SET", $"string {text}", text, "EXAT", "4102444800");
        for (int i = 0; i < 100; i++)
            yield return new Request("SET", $"text {i}", $"value {i} {new string('z', i * 10)}");
        byte[] noise = new byte[3000];
        random.NextBytes(noise);
        yield return new Request(["SET"u8.ToArray(), [0, 255, 10], noise]);
        yield return new Request("SETRANGE", "long", "600000", "end");
        yield return new Request("PFADD", "estimate", "a", "b", "c");
        foreach (int size in (int[])[1, 10, 600])
        {
            string[] numbers = [.. Enumerable.Range(0, size).Select(i => $"{(long)i * i * i * 31 - 100}")];
            string[] words =
                [.. Enumerable.Range(0, size).Select(i => $"word {i} {new string((char)('a' + i % 26), i % 80)}")];
            yield return new Request(["RPUSH", $"list of numbers {size}", .. numbers, .. Small]);
            yield return new Request(["RPUSH", $"list of words {size}", .. words]);
            yield return new Request(["SADD", $"integers {size}", .. numbers]);
            yield return new Request(
                ["SADD", $"small integers {size}", .. Enumerable.Range(-size / 2, size).Select(i => $"{i}")]);
            yield return new Request(["SADD", $"set {size}", .. words]);
            yield return new Request(
                ["HSET", $"hash {size}", .. numbers.SelectMany(number => new[] { number, $"v{number}" })]);
            yield return new Request(
                ["HSET", $"hash of words {size}", .. words.SelectMany(word => new[] { word, "1" })]);
            yield return new Request(
                ["ZADD", $"sorted {size}", .. numbers.SelectMany((number, i) => new[] { $"{i / 3.0:R}", number })]);
            yield return new Request(
                ["ZADD", $"sorted words {size}", .. words.SelectMany((word, i) => new[] { $"{-i}", word })]);
        }

        yield return new Request("ZADD", "ends", "inf", "top", "-inf", "bottom", "1e300", "high", "0.1", "low");
        yield return new Request(["RPUSH", "large elements", new string('q', 20_000), new string('r', 9000), "s"]);
    }

    private static void AssertSame(OracleConnection oracle, LocalExecutor local, bool expiry = true)
    {
        string[] keys =
            [.. Run(oracle, "KEYS", "*").Elements.Select(element => element.AsString).Order(StringComparer.Ordinal)];
        Assert.That(
            Enumerable.Range(0, local.Keyspace.Count).Select(i => Encoding.Latin1.GetString(local.Keyspace.KeyAt(i)))
                .Order(StringComparer.Ordinal),
            Is.EqualTo(keys));
        foreach (string key in keys)
        {
            Request read = Run(oracle, "TYPE", key).AsString switch
            {
                "string" => new Request("GET", key),
                "list" => new Request("LRANGE", key, "0", "-1"),
                "set" => new Request("SMEMBERS", key),
                "hash" => new Request("HGETALL", key),
                _ => new Request("ZRANGE", key, "0", "-1", "WITHSCORES"),
            };
            int group = read.Name == "hgetall" ? 2 : 1;
            bool isOrdered = read.Name is not ("smembers" or "hgetall");
            Assert.That(Parts(local.Run(read), group, isOrdered),
                Is.EqualTo(Parts(oracle.Run([read])[0], group, isOrdered)), key);
            // A short string's raw encoding (after APPEND) is not preserved in a file.
            if (read.Name != "get")
            {
                Assert.That(local.Run(new Request("OBJECT", "ENCODING", key)).AsString,
                    Is.EqualTo(Run(oracle, "OBJECT", "ENCODING", key).AsString), key);
            }

            if (expiry)
            {
                Assert.That(local.Run(new Request("PEXPIRETIME", key)).AsString,
                    Is.EqualTo(Run(oracle, "PEXPIRETIME", key).AsString), key);
            }
        }
    }

    private static string[] Parts(Reply reply, int group, bool isOrdered)
    {
        if (reply.Elements.Length == 0)
            return [reply.AsString];
        IEnumerable<string> parts = reply.Elements.Chunk(group)
            .Select(chunk => string.Concat(chunk.Select(part => part.ToString())));
        return [.. isOrdered ? parts : parts.Order(StringComparer.Ordinal)];
    }

    private static string Check(string path) => ExternalProcess.Run("redis-check-rdb", path).Output;

    private static Reply Run(OracleConnection oracle, params string[] words) => oracle.Run([new Request(words)])[0];

    private static Reply Run(OracleConnection oracle, byte[][] words, byte[] last) =>
        oracle.Run([new Request([.. words, last])])[0];

    private static byte[][] Words(string word) => [Encoding.ASCII.GetBytes(word)];
}
