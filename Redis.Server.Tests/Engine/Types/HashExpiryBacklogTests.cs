using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Types;

/// <summary>Writes to a hash in which more fields have expired than one write removes.</summary>
internal sealed class HashExpiryBacklogTests
{
    private const int Fields = 2000;
    private const long Start = 1_700_000_000_000;

    /// <summary>Release 0.2.0 removes all expired fields first, which is slow but gives the correct replies.</summary>
    [TestCase("HSET h last 5 new 6")]
    [TestCase("HMSET h last 5")]
    [TestCase("HSETNX h last 5")]
    [TestCase("HDEL h last")]
    [TestCase("HDEL h stays")]
    [TestCase("HINCRBY h last 5")]
    [TestCase("HINCRBYFLOAT h last 0.5")]
    [TestCase("HEXPIRE h 10 FIELDS 2 last stays")]
    [TestCase("HEXPIRE h 0 FIELDS 1 stays")]
    [TestCase("HPERSIST h FIELDS 1 last")]
    [TestCase("HGETDEL h FIELDS 2 last stays")]
    [TestCase("HGETEX h PERSIST FIELDS 1 last")]
    [TestCase("HSETEX h KEEPTTL FIELDS 1 last 5")]
    [TestCase("HSETEX h FXX FIELDS 1 last 5")]
    public void AWrite_RemovesFewExpiredFields_AndSeesNone(string line)
    {
        using LocalExecutor bounded = Filled(GroupVersion.BoundedFieldExpiry);
        using LocalExecutor eager = Filled(GroupVersion.BoundedFieldExpiry - 1);
        Assert.That(Ask(bounded, line), Is.EqualTo(Ask(eager, line)));
        Assert.That(bounded.Keyspace.ExpiredFields, Is.InRange(1, 3 * HashAccess.ExpiriesPerWrite));
        Assert.That(eager.Keyspace.ExpiredFields, Is.EqualTo(Fields + 1));
        foreach (string next in (string[])["EXISTS h", "HLEN h", "HMGET h last stays", "HTTL h FIELDS 2 last stays",
            "HSET h later 1", "TTL h", "HLEN h"])
        {
            Assert.That(Ask(bounded, next), Is.EqualTo(Ask(eager, next)), next);
        }

        for (int tick = 0; tick < Fields / 10; tick++)
            bounded.Tick(bounded.Now);

        Assert.That(Digest.Of(bounded.Databases), Is.EqualTo(Digest.Of(eager.Databases)));
    }

    private static LocalExecutor Filled(int version)
    {
        LocalExecutor node = new() { Version = version, Now = Start };
        node.Run(["HSETEX", "h", "PX", "1000", "FIELDS", $"{Fields}",
            .. Enumerable.Range(0, Fields).SelectMany(field => (string[])[$"f{field}", "1"])]);
        Ask(node, "HSETEX h PX 2000 FIELDS 1 last 1");
        Ask(node, "HSET h stays 1");
        Ask(node, "EXPIRE h 100");
        node.Now += 3000;
        return node;
    }

    private static string Ask(LocalExecutor node, string line) => ReplyText.Of(node.Run(Request.Parse(line)));
}
