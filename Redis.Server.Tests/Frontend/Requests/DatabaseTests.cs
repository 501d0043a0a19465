using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Multiple databases, as seen by clients of any node.</summary>
[TestFixture]
internal sealed partial class DatabaseTests() : SharedCluster(
    3, "--raft.follower-proxy", "yes", "--enable-debug-command", "yes", "--notify-keyspace-events", "KEA")
{
    [TestCase(true, TestName = "A pipeline at the leader selects as it goes")]
    [TestCase(false, TestName = "A pipeline at a follower selects as it goes")]
    public async Task SelectInAPipeline_AppliesToTheFollowingRequests(bool atLeader)
    {
        TestNode node = atLeader ? await Cluster.LeaderAsync() : await Cluster.FollowerAsync();
        using TestClient client = await node.ConnectAsync();
        Assert.That(await AskAsync(client, "FLUSHALL", "SELECT 1", "SET key one", "SELECT 2", "SET key two"),
            Has.All.EqualTo("+OK"));
        Assert.That(await AskAsync(client, "GET key", "SELECT 16", "GET key", "SELECT 1", "GET key", "DBSIZE"),
            Is.EqualTo(new[] { "$two", "-ERR DB index is out of range", "$two", "+OK", "$one", ":1" }));
        Assert.That(
            await AskAsync(
                client, "MULTI", "SELECT 0", "SET key zero", "SELECT 3", "EXEC", "GET key", "SELECT 0", "GET key"),
            Is.EqualTo(new[]
            {
                "+OK", "+QUEUED", "+QUEUED", "+QUEUED", "[+OK, +OK, +OK]", "(nil)", "+OK", "$zero",
            }));

        Assert.That(await client.AskAsync("SELECT", "7"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("CLIENT", "INFO"), Does.Contain(" db=7 "));
        Assert.That(await client.AskAsync("RESET"), Is.EqualTo("+RESET"));
        Assert.That(await client.AskAsync("GET", "key"), Is.EqualTo("$zero"));
    }

    [Test]
    public async Task AWatch_IsScopedToItsDatabase()
    {
        using TestClient client = await (await Cluster.FollowerAsync()).ConnectAsync();
        using TestClient other = await (await Cluster.LeaderAsync()).ConnectAsync();
        Assert.That(await client.AskAsync("SELECT", "1"), Is.EqualTo("+OK"));
        Assert.That(await TransactAsync("SET", "watched", "in database 0"), Is.EqualTo("[+OK]"));
        Assert.That(await other.AskAsync("SELECT", "1"), Is.EqualTo("+OK"));
        Assert.That(await TransactAsync("SET", "watched", "in database 1"), Is.EqualTo("(nil)"));
        Assert.That(await other.AskAsync("SELECT", "0"), Is.EqualTo("+OK"));
        Assert.That(await TransactAsync("SWAPDB", "0", "1"), Is.EqualTo("(nil)"));

        async Task<string> TransactAsync(params string[] meanwhile)
        {
            Assert.That(await client.AskAsync("WATCH", "watched"), Is.EqualTo("+OK"));
            Assert.That(await other.AskAsync(meanwhile), Is.EqualTo("+OK"));
            return (await AskAsync(client, "MULTI", "SET watched mine", "EXEC"))[2];
        }
    }

    [Test]
    public async Task AWaitingClient_IsServedFromItsDatabase()
    {
        TestNode follower = await Cluster.FollowerAsync();
        using TestClient waiting = await follower.ConnectAsync();
        using TestClient other = await (await Cluster.LeaderAsync()).ConnectAsync();
        string[] lines = ["SELECT 5", "BLPOP queue 0", "SET served 1", "BLPOP queue 0"];
        await waiting.SendAsync(TestClient.Encode(lines.Select(Request.Parse)));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the client to wait", async () =>
            (await follower.AskAsync("INFO", "clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        Assert.That(await other.AskAsync("RPUSH", "queue", "for somebody else"), Is.EqualTo(":1"));
        Assert.That(await other.AskAsync("RPUSH", "copied", "by COPY"), Is.EqualTo(":1"));
        Assert.That(await other.AskAsync("COPY", "copied", "queue", "DB", "5"), Is.EqualTo(":1"));
        Assert.That((await waiting.ReadAsync(2)).Select(ReplyText.Of),
            Is.EqualTo(new[] { "[$queue, $by COPY]", "+OK" }));
        Assert.That(await other.AskAsync("SWAPDB", "5", "0"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("[$queue, $for somebody else]"));
        Assert.That(await other.AskAsync("GET", "served"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task Notifications_NameTheDatabase()
    {
        using TestClient subscriber = await (await Cluster.FollowerAsync()).ConnectAsync();
        using TestClient client = await (await Cluster.LeaderAsync()).ConnectAsync();
        Assert.That(await subscriber.AskAsync("PSUBSCRIBE", "__keyspace@*__:told"), Does.Contain("psubscribe"));
        Assert.That(await AskAsync(client, "SELECT 11", "SET told 1", "MOVE told 3"),
            Is.EqualTo(new[] { "+OK", "+OK", ":1" }));
        Reply[] messages = await subscriber.ReadAsync(3);
        Assert.That(messages.Select(message => $"{message.Elements[2].AsString} {message.Elements[3].AsString}"),
            Is.EqualTo(new[]
            {
                "__keyspace@11__:told set", "__keyspace@11__:told move_from", "__keyspace@3__:told move_to",
            }));
    }

    [Test]
    [Category("Long")]
    public async Task Databases_SurviveSnapshotsRestartsAndFailovers_OnEveryNode()
    {
        TestNode leader = await Cluster.LeaderAsync();
        using (TestClient client = await leader.ConnectAsync())
        {
            await AskAsync(client, "FLUSHALL", "SET key 0", "SELECT 15", "RPUSH list 15", "SELECT 2", "SET key 2",
                "SET due soon PX 50");
            Assert.That(await client.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            await AskAsync(client, "APPEND key +", "SELECT 4", "SET key 4");
        }

        await Eventually.TrueAsync("the key to expire", async () =>
            (await KeyspaceAsync(leader)).Contains("db2:keys=1", StringComparison.Ordinal));
        await Cluster.AssertAlikeAsync();
        leader.Process.Kill();
        await Cluster.LeaderAsync();
        leader.Start();
        await leader.ReadyAsync();
        await Cluster.AssertAlikeAsync();
        using TestClient reader = await leader.ConnectAsync();
        Assert.That(
            await AskAsync(
                reader, "GET key", "SELECT 2", "GET key", "SELECT 4", "GET key", "SELECT 15", "LRANGE list 0 -1"),
            Is.EqualTo(new[] { "$0", "+OK", "$2+", "+OK", "$4", "+OK", "[$15]" }));
        Assert.That(await KeyspaceAsync(leader), Is.EqualTo("db0:keys=1 db2:keys=1 db4:keys=1 db15:keys=1"));
    }

    /// <summary>Sends these lines as one pipeline.</summary>
    private static async Task<string[]> AskAsync(TestClient client, params string[] lines) =>
        [.. (await client.PipelineAsync([.. lines.Select(Request.Parse)])).Select(ReplyText.Of)];

    private static async Task<string> KeyspaceAsync(TestNode node) =>
        string.Join(' ', Database().Matches(await node.AskAsync("INFO", "keyspace")).Select(line => line.Value));

    [GeneratedRegex(@"db\d+:keys=\d+")]
    private static partial Regex Database();
}
