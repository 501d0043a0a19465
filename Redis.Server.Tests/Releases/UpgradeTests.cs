using NUnit.Framework;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A cluster of release 0.1.0 becomes one of this build, a node at a time and under load; and back, until all have
/// been upgraded.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class UpgradeTests() : RollingUpgrade("5397305")
{
    private static readonly string[] OtherReplies =
    [
        "ZSCORE scores a", "ZSCAN scores 0", "ZINCRBY scores 0.2 a", "ZRANK scores a WITHSCORE",
        "GEOPOS places Palermo", "GETRANGE word 0 -20",
        "BITCOUNT none 0", "BITCOUNT none 0 x", "BITPOS none 1 x", "LPOS list b RANK -9223372036854775808",
        "OBJECT ENCODING list", "OBJECT HELP",
        "SCAN -0 TYPE table COUNT 1", "HSCAN none 0 NOVALUES", "BLPOP list 0", "BZPOPMIN scores 0",
        "HGETDEL hash FIELDS 1 a",
    ];

    [Test]
    public async Task NodesAreUpgradedOneByOne_AndBack_UnderLoad()
    {
        await using WriteLoad load = new(Cluster, writers: 4);
        await load.ProgressAsync(500);
        TestNode[] nodes = [.. Cluster.Nodes];

        // There and back: as long as one member is of the earlier release nothing is written that it could not read.
        await ReplaceAsync(load, nodes[1], program: null);
        await ReplaceAsync(load, nodes[0], program: null);
        await StoreRepliesAsync();
        await AssertEqualAsync(load);
        Assert.That(await VersionAsync(nodes[1]), Is.EqualTo(GroupVersion.Oldest));
        Assert.That(await AddToStreamAsync(), Does.StartWith("-ERR"));
        Assert.That(await nodes[0].AskAsync("SELECT", "1"),
            Does.StartWith("-ERR databases other than 0 can be used once all nodes"));
        Assert.That(await WriteInAsync("1"), Has.All.StartsWith("-ERR"), "of whatever release the leader is");
        await (await Cluster.LeaderAsync()).AskAsync("RAFT.DEBUG", "COMPACT");
        await ReplaceAsync(load, nodes[0], Earlier);
        await AssertEqualAsync(load);

        await ReplaceAsync(load, nodes[2], program: null);
        await ReplaceAsync(load, nodes[0], program: null);
        await Eventually.TrueAsync("what only the new release knows",
            async () => await VersionAsync(nodes[1]) == GroupVersion.Newest);
        Assert.That(await AddToStreamAsync(), Does.StartWith("$"));
        Assert.That(await WriteInAsync("1"), Is.EqualTo(new[] { "+OK", "[+OK]" }));
        await AssertEqualAsync(load);

        // From then on the earlier release is told so, and does no harm.
        await nodes[0].TerminateAsync();
        nodes[0].Program = Earlier;
        nodes[0].Start();
        await load.ProgressAsync(100);
        await Eventually.TrueAsync("the earlier release to be refused", () => Task.FromResult(
            !nodes[0].IsRunning
                || nodes[0].Output.Contains("peer protocol 1 is not spoken here", StringComparison.Ordinal)));
        if (nodes[0].IsRunning)
            nodes[0].Process.Kill();
        nodes[0].Program = null;
        nodes[0].Start();
        await AssertEqualAsync(load);
    }

    /// <summary>Scripts store replies that are others since the earlier release.</summary>
    private async Task StoreRepliesAsync()
    {
        const string Script = "return redis.call('SET', KEYS[1], cjson.encode({redis.pcall(unpack(ARGV))}))";
        using TestClient leader = await (await Cluster.LeaderAsync()).ConnectAsync();
        await leader.AskAsync("ZADD", "scores", "0.1", "a", "1e17", "b");
        await leader.AskAsync("GEOADD", "places", "13.361389", "38.115556", "Palermo");
        await leader.AskAsync("RPUSH", "list", "a", "b");
        await leader.AskAsync("SET", "word", "lighthouse");
        foreach (string call in OtherReplies)
        {
            Assert.That(await leader.AskAsync(["EVAL", Script, "1", $"reply to {call}", .. call.Split(' ')]),
                Is.EqualTo("+OK"), call);
        }

        Assert.That(
            await leader.AskAsync("EVAL",
                "return redis.call('SET', KEYS[1], redis.REDIS_VERSION .. tostring(pcall(function() return os end)))",
                "1", "version"),
            Is.EqualTo("+OK"));
    }

    private async Task<string> AddToStreamAsync() =>
        await (await Cluster.LeaderAsync()).AskAsync("XADD", "stream", "*", "field", "value");

    /// <summary>Selects a database at the leader, and lets a transaction write there.</summary>
    private async Task<string[]> WriteInAsync(string database)
    {
        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        string selected = await client.AskAsync("SELECT", database);
        if (selected != "+OK")
            return [selected];
        await client.AskAsync("MULTI");
        await client.AskAsync("SET", "key", "value");
        return [selected, await client.AskAsync("EXEC")];
    }
}
