using System.Globalization;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Client-side caching and expiry across two groups of one node, with raft.follower-proxy.</summary>
[TestFixture]
[Category("Long")]
internal sealed class CrossGroupTests
{
    private const string Here = "key3"; // slot 935
    private const string There = "key"; // slot 12539

    private TestGroups _groups = null!;

    [OneTimeSetUp]
    public async Task FormAsync() => _groups = await TestGroups.FormAsync(2, 1, "--raft.follower-proxy", "yes");

    [SetUp]
    public Task AssignAsync() => _groups.AssignAsync("0 8191 1 0", "8192 16383 1 0");

    [TearDown]
    public void Report() => _groups.ReportIfFailed();

    [OneTimeTearDown]
    public void Stop() => _groups.Dispose();

    [Test]
    public async Task ReadsOfAnotherGroup_AreInvalidatedAfterTheirReply()
    {
        const string invalidation = $">[$invalidate, [${There}]]";
        using TestClient client = await _groups[0].ConnectAsync();
        await client.AskAsync("HELLO", "3");
        Assert.That(await client.AskAsync("SET", There, "v"), Is.EqualTo("+OK"));
        await client.SendAsync(TestClient.Encode(
            new Request("CLIENT", "TRACKING", "ON"), new Request("GET", There), new Request("SET", There, "w"),
            new Request("EVAL_RO", "return redis.call('get', KEYS[1])", "1", There),
            new Request("MULTI"), new Request("GET", There), new Request("EXEC"), new Request("PING")));
        Assert.That((await client.ReadAsync(11)).Select(ReplyText.Of), Is.EqualTo(new[]
        {
            "+OK", "$v", invalidation, "+OK", "$w", invalidation, "+OK", "+QUEUED", "[$w]", invalidation, "+PONG",
        }));
    }

    [Test]
    public async Task CachingNo_EndsWithAReadOfAnotherGroup()
    {
        using TestClient client = await TrackAsync("OPTOUT");
        await client.AskAsync("CLIENT", "CACHING", "NO");
        await client.AskAsync("GET", There);
        await client.ReadAsync();
        await client.AskAsync("GET", Here);
        await _groups[0].AskAsync("SET", Here, "new");
        Assert.That(ReplyText.Of(await client.ReadAsync()), Is.EqualTo($">[$invalidate, [${Here}]]"));
    }

    [Test]
    public async Task BroadcastTracking_IsRefused() => Assert.That(
        await _groups[0].AskAsync("CLIENT", "TRACKING", "ON", "BCAST"), Does.StartWith("-ERR BCAST would miss"));

    [Test]
    public async Task ACachedAbsence_IsInvalidated_WhenItsSlotLeaves()
    {
        using TestClient client = await TrackAsync();
        Assert.That(await client.AskAsync("GET", "{key3}absent"), Is.EqualTo("(nil)"));
        await _groups.AssignAsync("0 934 1 0, 936 8191 1 0", "935 935 1 0, 8192 16383 1 0");
        Assert.That(ReplyText.Of(await client.ReadAsync()), Is.EqualTo(">[$invalidate, (nil)]"));
    }

    [Test]
    public async Task KeysAndTokens_KeepTheirTimeToLiveToAndFromAGroupWhoseClockWasAhead()
    {
        await _groups[1].AskAsync("CONFIG", "SET", "raft.clock-offset", "86400000");
        await Eventually.TrueAsync("cluster time to jump", async () =>
            await _groups[1].AskAsync("SET", "{key}jump", "1") == "+OK"
                && Number(await _groups[1].AskAsync("RAFT.SHARDGROUP", "TIME"))
                    > Number(await _groups[0].AskAsync("RAFT.SHARDGROUP", "TIME")) + 80_000_000);
        await _groups[1].AskAsync("SET", "{key}jump", "2");
        await _groups[1].AskAsync("CONFIG", "SET", "raft.clock-offset", "0");

        string[] count = ["RAFT.ONCE", "token", "INCR", "{b}count"]; // slot 3300
        await _groups[0].AskAsync("SET", "{b}lock", "mine", "EX", "3600");
        await _groups[0].AskAsync("SETRANGE", "{b}large", "1000000", "x");
        await _groups[0].AskAsync("EXPIRE", "{b}large", "3600");
        Assert.That(await _groups[0].AskAsync(count), Is.EqualTo(":1"));
        foreach (int target in new[] { 1, 0 })
        {
            using StringWriter output = new();
            int code = await Task.Run(() => Tool.Run("reshard",
                [_groups[0].Address, "--slots", "3300-3300", "--to", TestGroups.IdOf(target)], output));
            Assert.That(code, Is.EqualTo(ExitCode.Success), $"{output}");
            Assert.That(Number(await _groups[target].AskAsync("TTL", "{b}lock")), Is.InRange(3400, 3700));
            Assert.That(Number(await _groups[target].AskAsync("TTL", "{b}large")), Is.InRange(3400, 3700));
            Assert.That(await _groups[target].AskAsync(count), Is.EqualTo(":1"));
        }
    }

    private static long Number(string reply) => long.Parse(reply[1..], CultureInfo.InvariantCulture);

    private async Task<TestClient> TrackAsync(params string[] options)
    {
        TestClient client = await _groups[0].ConnectAsync();
        await client.AskAsync("HELLO", "3");
        Assert.That(await client.AskAsync(["CLIENT", "TRACKING", "ON", .. options]), Is.EqualTo("+OK"));
        return client;
    }
}
