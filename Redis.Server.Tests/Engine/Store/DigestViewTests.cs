using System.Diagnostics;
using System.Runtime.CompilerServices;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;
using Redis.Server.Tests.Engine.Rdb;
using Redis.Server.Tests.Oracle;

namespace Redis.Server.Tests.Engine.Store;

/// <summary><see cref="SnapshotViewTests"/> runs digests beside random writes and snapshots.</summary>
internal sealed class DigestViewTests
{
    public static Digest Complete(DigestView view)
    {
        while (!view.Step(64 * 1024))
        {
        }

        view.End();
        return view.Result;
    }

    [TestCase("RPUSH k #")]
    [TestCase("SADD k m#")]
    [TestCase("HSET k f# v")]
    [TestCase("ZADD k # m#")]
    [TestCase("XADD k 1-# f v")]
    public void AFrozenValueInParts_IgnoresLaterWrites(string command)
    {
        using LocalExecutor executor = new();
        for (int i = 0; i < 1024; i++)
            executor.RunRaw(RequestOf(command, i));

        RedisObject value = executor.Keyspace.Peek("k"u8).Object!;
        StrongBox<Digest> whole = new();
        _ = value.AddToDigestInSteps(whole).Count();
        RedisObject frozen = value.Freeze();
        executor.RunRaw(RequestOf(command, 5000));
        StrongBox<Digest> parts = new();

        Assert.That(frozen.AddToDigestInSteps(parts).Count(), Is.GreaterThan(3));
        Assert.That(parts.Value, Is.EqualTo(whole.Value));
    }

    [Test]
    public void AnExpiredKey_CountsAsDeleted([Values(10, 11)] int elapsed)
    {
        using LocalExecutor executor = new();
        Digest empty = Complete(new DigestView(executor.Databases, [], executor.Now));
        executor.Run("SET", "k", "v", "PX", "10");

        Assert.That(Complete(new DigestView(executor.Databases, [], executor.Now + elapsed)).Equals(empty),
            Is.EqualTo(elapsed > 10));
    }

    /// <summary>Nodes free expired replies at different times, because their blocks differ.</summary>
    [Test]
    public void AnExpiredStoredReply_CountsAsFreed([Values(9, 10)] int now)
    {
        Databases databases = new();
        Digest empty = Complete(new DigestView(databases, [], now));
        databases.StoredReplies.Add(new("t"u8, fingerprint: 1, slot: 0, version: 2), "+OK\r\n"u8, expiresAt: 10);

        Assert.That(Complete(new DigestView(databases, [], now)).Equals(empty), Is.EqualTo(now == 10));
    }

    /// <summary>The digest is that of Redis 8.8.</summary>
    [Test]
    public void DebugDigest_CoversEveryDatabaseThatHasKeys()
    {
        using LocalExecutor executor = new();
        foreach ((int database, string line) in ((int, string)[])
            [(0, "SET a 1"), (0, "SETEX b 1000 x"), (2, "SET gone 1"), (2, "DEL gone"), (3, "RPUSH a x y")])
        {
            executor.Database = database;
            executor.Run(Request.Parse(line));
        }

        Assert.That($"{RedisDigest.Of(executor.Databases)}", Is.EqualTo("31741b44aba5d8a11275b3749e2587f78b4533e3"));
    }

    [Test]
    [Category("Long")]
    public void AMillionKeys_TakeManyShortSteps()
    {
        using LocalExecutor executor = new();
        for (int i = 0; i < 1_000_000; i++)
            executor.Keyspace.SetString(ByteText.Encode($"key:{i:000000000000}"), "a value of 20 bytes."u8);

        executor.Databases.EndEntry();
        Complete(new DigestView(executor.Databases, [], 0));
        TimeSpan before = Process.GetCurrentProcess().TotalProcessorTime;
        DigestView view = new(executor.Databases, [], 0);
        int steps = 1;
        while (!view.Step(96 * 1024))
            steps++;

        TimeSpan used = Process.GetCurrentProcess().TotalProcessorTime - before;
        TestContext.Out.WriteLine($"{used.TotalMilliseconds:0} ms of processor time in {steps} steps");
        Assert.That(steps, Is.GreaterThan(500));
    }

    private static Request RequestOf(string command, int number) =>
        new(command.Replace("#", $"{number}", StringComparison.Ordinal).Split(' '));
}
