using System.Diagnostics;
using System.Globalization;
using System.Text;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>Clients that are too many, too slow, or unwanted.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ClientLimitTests : SingleNode
{
    private const int Megabyte = 1024 * 1024;

    [Test]
    public async Task OneClientTooMany_GetsAnErrorAndIsClosed()
    {
        using TestClient first = await ConnectAsync();
        Assert.That(await first.AskAsync("CONFIG", "SET", "maxclients", "3"), Is.EqualTo("+OK"));
        try
        {
            await Eventually.TrueAsync("earlier clients to be gone",
                async () => (await first.CallAsync("INFO", "clients")).AsString.Contains("connected_clients:1\r",
                    StringComparison.Ordinal));
            TestClient second = await ConnectAsync();
            using TestClient third = await ConnectAsync();
            Assert.That(await second.AskAsync("PING"), Is.EqualTo("+PONG"));
            Assert.That(await third.AskAsync("PING"), Is.EqualTo("+PONG"));
            using (TestClient fourth = await ConnectAsync())
            {
                Assert.That(ReplyText.Of(await fourth.ReadAsync()), Is.EqualTo("-ERR max number of clients reached"));
                Assert.That(await fourth.IsClosedAsync());
            }

            second.Dispose();
            await Eventually.TrueAsync("a place to be free", async () =>
            {
                using TestClient next = await ConnectAsync();
                return await next.AskAsync("PING") == "+PONG";
            });
        }
        finally
        {
            await first.AskAsync("CONFIG", "SET", "maxclients", "10000");
        }
    }

    [Test]
    public async Task AClientThatDoesNotRead_IsClosedAtItsLimit()
    {
        using TestClient client = await ConnectAsync();
        await client.CallAsync("SET", "large", new string('x', Megabyte));
        await client.CallAsync("CONFIG", "RESETSTAT");
        Assert.That(await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", "normal 4mb 0 0"),
            Is.EqualTo("+OK"));
        try
        {
            using TestClient slow = await TestClient.ConnectAsync(Node.Port, receiveBuffer: 4096);
            Assert.That(await slow.AskAsync("PING"), Is.EqualTo("+PONG"));
            Assert.That(await ListAsync(client), Does.Contain($"addr={slow.Address} "));
            await slow.SendAsync(TestClient.Encode(Enumerable.Repeat(new Request("GET", "large"), 40)));
            await Eventually.TrueAsync("the slow client to be closed",
                async () => !(await ListAsync(client)).Contains($"addr={slow.Address} ", StringComparison.Ordinal));
            Assert.That(await client.AskAsync("STRLEN", "large"), Is.EqualTo($":{Megabyte}"));
            Assert.That((await client.CallAsync("INFO", "stats")).AsString,
                Does.Contain("client_output_buffer_limit_disconnections:1\r"));
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0");
        }
    }

    [TestCase("pubsub 4mb 0 0", TestName = "A subscriber that does not read is closed at the hard limit")]
    [TestCase("pubsub 0 2mb 1",
        TestName = "A subscriber that does not read is closed when it was beyond the soft limit for too long")]
    public async Task ASubscriberThatDoesNotRead_IsClosed(string limit)
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", limit), Is.EqualTo("+OK"));
        try
        {
            using TestClient reader = await ConnectAsync();
            using TestClient slow = await TestClient.ConnectAsync(Node.Port, receiveBuffer: 4096);
            Assert.That(await reader.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
            Assert.That(await slow.AskAsync("SUBSCRIBE", "news"), Is.EqualTo("[$subscribe, $news, :1]"));
            const int Messages = 24; // more than the socket buffers hold
            for (int i = 0; i < Messages; i++)
            {
                await client.CallAsync("PUBLISH", "news", new string('x', Megabyte));
                Assert.That((await reader.ReadAsync()).Elements[2].Text, Has.Length.EqualTo(Megabyte));
            }

            await Eventually.TrueAsync("the slow subscriber to be closed",
                async () => !(await ListAsync(client)).Contains($"addr={slow.Address} ", StringComparison.Ordinal));
            await Eventually.TrueAsync("its subscription to have ended",
                async () => await client.AskAsync("PUBLISH", "news", "last") == ":1");
            Assert.That(ReplyText.Of(await reader.ReadAsync()), Is.EqualTo("[$message, $news, $last]"),
                "one that reads stays");
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", "pubsub 33554432 8388608 60");
        }
    }

    [TestCase("GET large", TestName = "A client that does not read neither blocks others nor fills memory: reads")]
    [TestCase("GET large;SET small 1",
        TestName = "A client that does not read neither blocks others nor fills memory: reads and writes")]
    public async Task AClientThatDoesNotRead_NeitherBlocksOthersNorFillsMemory(string commands)
    {
        const int Bytes = 100 * Megabyte;
        Request[] asked = [.. commands.Split(';').Select(command => new Request(command.Split(' ')))];
        using TestClient client = await ConnectAsync();
        await client.CallAsync("SET", "large", new string('x', Megabyte / 4));
        string[] replies = [.. (await client.PipelineAsync(asked)).Select(ReplyText.Of)];
        int times = Bytes / replies.Sum(reply => reply.Length);
        using TestClient slow = await TestClient.ConnectAsync(Node.Port, receiveBuffer: 4096);
        await slow.AskAsync("PING"); // CLIENT LIST has it from here on
        if (asked.Length == 1)
        // the node now expects this client's requests to be cheap
        {
            await slow.PipelineAsync([.. Enumerable.Repeat(new Request("PING"), 30_000)]);
        }

        Task sending = slow.SendAsync(
            TestClient.Encode(Enumerable.Repeat(asked, times).SelectMany(request => request)));

        await Eventually.TrueAsync("replies to wait",
            async () => await FieldAsync(client, slow, "omem") > 16L * Megabyte);
        long start = Stopwatch.GetTimestamp();
        for (int i = 0; i < 200; i++)
            Assert.That(await client.AskAsync("SET", "other", $"{i}"), Is.EqualTo("+OK"));
        Assert.That(Stopwatch.GetElapsedTime(start), Is.LessThan(Eventually.Limit));
        Assert.That(await FieldAsync(client, slow, "omem"), Is.LessThan(56L * Megabyte), "replies that wait for it");

        for (int i = 0; i < times; i++)
        {
            Assert.That((await slow.ReadAsync(asked.Length)).Select(ReplyText.Of), Is.EqualTo(replies),
                "nothing was lost when it reads at last");
        }

        await sending;
    }

    [TestCase("MGET", TestName = "One reply beyond the limit ends its client: MGET")]
    [TestCase("EXEC", TestName = "One reply beyond the limit ends its client: EXEC")]
    [TestCase("EVAL", TestName = "One reply beyond the limit ends its client: EVAL")]
    [TestCase("SRANDMEMBER", TestName = "One reply beyond the limit ends its client: SRANDMEMBER")]
    [TestCase("HRANDFIELD", TestName = "One reply beyond the limit ends its client: HRANDFIELD")]
    [TestCase("ZRANDMEMBER", TestName = "One reply beyond the limit ends its client: ZRANDMEMBER")]
    public async Task OneReplyBeyondTheLimit_DisconnectsItsClient_WhileItIsBuilt(string command)
    {
        const int Times = 3000;
        const string Endless = "-4000000000000000000";
        using TestClient client = await ConnectAsync();
        await client.PipelineAsync([
            new Request("SET", "large", new string('x', Megabyte)), new Request("SADD", "set", "a", "b"),
            new Request("HSET", "hash", "a", "1"), new Request("ZADD", "sorted", "1", "a")]);
        Assert.That(await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", "normal 4mb 0 0"),
            Is.EqualTo("+OK"));
        try
        {
            using TestClient greedy = await ConnectAsync();
            await greedy.AskAsync("PING"); // from here on it is in CLIENT LIST
            await greedy.SendAsync(TestClient.Encode(command switch
            {
                "MGET" => [new Request([command, .. Enumerable.Repeat("large", Times)])],
                "EXEC" => [new Request("MULTI"), .. Enumerable.Repeat(new Request("GET", "large"), Times),
                    new Request("INCR", "counted"), new Request("EXEC")],
                "EVAL" => [new Request(
                    command, $"local v, t = redis.call('get', KEYS[1]), {{}} for i = 1, {Times} do t[i] = v end return t", "1", "large")],
                "SRANDMEMBER" => [new Request(command, "set", Endless)],
                "HRANDFIELD" => [new Request(command, "hash", Endless)],
                _ => [new Request(command, "sorted", Endless)],
            }));
            await Eventually.TrueAsync("the greedy client to be closed", async () =>
                !(await ListAsync(client)).Contains($"addr={greedy.Address} ", StringComparison.Ordinal));
            if (command == "EXEC")
                Assert.That(await client.AskAsync("DEL", "counted"), Is.EqualTo(":1"), "what it wrote stays");
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0");
        }
    }

    [Test]
    public async Task CommandsQueuedInMulti_CountTowardsMaxMemory_AndAreFreedWithTheClient()
    {
        const string OutOfMemory = "-OOM command not allowed when used memory > 'maxmemory'.";
        Request queued = new("SET", "queued", new string('x', Megabyte));
        using TestClient client = await ConnectAsync();
        await client.AskAsync("FLUSHALL");
        Assert.That(await client.AskAsync("CONFIG", "SET", "maxmemory", "10mb"), Is.EqualTo("+OK"));
        try
        {
            using (TestClient greedy = await ConnectAsync())
            {
                string[] replies =
                    [.. (await greedy.PipelineAsync([new Request("MULTI"), .. Enumerable.Repeat(queued, 20)])).Select(
                        ReplyText.Of)];
                Assert.That(replies.Count(reply => reply == "+QUEUED"), Is.InRange(8, 11));
                Assert.That(replies[^1], Is.EqualTo(OutOfMemory));
                using TestClient second = await ConnectAsync();
                Assert.That(
                    (await second.PipelineAsync([new Request("MULTI"), queued])).Select(ReplyText.Of),
                    Is.EqualTo(new[] { "+OK", OutOfMemory }));
                Assert.That(await client.AskAsync("SET", "others", "write"), Is.EqualTo("+OK"));
            }

            await Eventually.TrueAsync("its memory to be free", async () =>
            {
                using TestClient next = await ConnectAsync();
                Reply[] replies = await next.PipelineAsync([new Request("MULTI"), queued, new Request("EXEC")]);
                return ReplyText.Of(replies[^1]) == "[+OK]";
            });
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "maxmemory", "0");
        }
    }

    [Test]
    public async Task AtMaxMemory_ATransactionMayReadAndFree()
    {
        const string OutOfMemory = "-OOM command not allowed when used memory > 'maxmemory'.";
        using TestClient client = await ConnectAsync();
        await client.PipelineAsync([new Request("FLUSHALL"), new Request("RPUSH", "list", "a", "b"),
            new Request("SET", "string", "c")]);
        Assert.That(await client.AskAsync("CONFIG", "SET", "maxmemory", "1"), Is.EqualTo("+OK"));
        try
        {
            Reply[] replies = await client.PipelineAsync([new Request("MULTI"), new Request("LPOP", "list"),
                new Request("GET", "string"), new Request("DEL", "string"), new Request("EVAL", "return 1", "0"),
                new Request("EXEC")]);
            Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("[$a, $c, :1, :1]"));
            replies = await client.PipelineAsync([new Request("MULTI"), new Request("LPOP", "list"),
                new Request("SET", "string", "d"), new Request("EXEC")]);
            Assert.That(replies.Select(ReplyText.Of), Is.EqualTo(new[]
            {
                "+OK", "+QUEUED", OutOfMemory, "-EXECABORT Transaction discarded because of previous errors.",
            }));
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "maxmemory", "0");
        }
    }

    [Test]
    public async Task CommandsQueuedInMulti_CountTowardsTheQueryBuffer()
    {
        using TestClient client = await ConnectAsync();
        await client.CallAsync("CONFIG", "RESETSTAT");
        Assert.That(await client.AskAsync("CONFIG", "SET", "client-query-buffer-limit", "4mb"), Is.EqualTo("+OK"));
        try
        {
            using TestClient greedy = await ConnectAsync();
            await greedy.SendAsync(
                TestClient.Encode(
                    [new Request("MULTI"),
                        .. Enumerable.Repeat(new Request("SET", "q", new string('x', Megabyte)), 3)]));
            Assert.That((await greedy.ReadAsync(4)).Select(ReplyText.Of),
                Is.EqualTo(new[] { "+OK", "+QUEUED", "+QUEUED", "+QUEUED" }));
            await greedy.SendAsync(TestClient.Encode(new Request("SET", "q", new string('x', Megabyte))));
            await Eventually.TrueAsync("the greedy client to be closed", async () =>
                !(await ListAsync(client)).Contains($"addr={greedy.Address} ", StringComparison.Ordinal));
            Assert.That((await client.CallAsync("INFO", "stats")).AsString,
                Does.Contain("client_query_buffer_limit_disconnections:1\r"));
        }
        finally
        {
            await client.AskAsync("CONFIG", "SET", "client-query-buffer-limit", "1gb");
        }
    }

    [Test]
    public async Task ALongString_TakesMemoryAsItArrives_NotWhenItIsAnnounced()
    {
        const int Length = 100 * Megabyte;
        using TestClient client = await ConnectAsync();
        using TestClient slow = await ConnectAsync();
        await slow.AskAsync("PING"); // the server has accepted it
        await slow.SendAsync(Encoding.ASCII.GetBytes($"*3\r\n$3\r\nSET\r\n$4\r\nlong\r\n${Length}\r\n"));
        await Task.Delay(100); // it has been received whatever the machine does, or takes even less
        Assert.That(await FieldAsync(client, slow, "tot-mem"), Is.LessThan(100 * 1024));
        byte[] part = [.. Enumerable.Repeat((byte)'x', Megabyte)];
        await slow.SendAsync(part);
        await Eventually.TrueAsync("a part to arrive", async () => await FieldAsync(client, slow, "qbuf") > Megabyte);
        Assert.That(await FieldAsync(client, slow, "tot-mem"), Is.LessThan(5 * Megabyte));
        for (int sent = Megabyte; sent < Length; sent += Megabyte)
            await slow.SendAsync(part);
        await slow.SendAsync("\r\n"u8.ToArray());
        Assert.That(ReplyText.Of(await slow.ReadAsync()), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("STRLEN", "long"), Is.EqualTo($":{Length}"));
        Assert.That(await client.AskAsync("DEL", "long"), Is.EqualTo(":1"));
    }

    [Test]
    public async Task Kill_EndsOtherClients()
    {
        using TestClient client = await ConnectAsync();
        using TestClient byId = await ConnectAsync();
        using TestClient byAddress = await ConnectAsync();
        using TestClient old = await ConnectAsync();
        await Task.WhenAll(byAddress.AskAsync("PING"), old.AskAsync("PING")); // the server has accepted them
        string id = (await byId.CallAsync("CLIENT", "ID")).AsString;
        Assert.That(await client.AskAsync("CLIENT", "KILL", "ID", id), Is.EqualTo(":1"));
        Assert.That(await byId.IsClosedAsync());
        Assert.That(await client.AskAsync("CLIENT", "KILL", "ADDR", byAddress.Address), Is.EqualTo(":1"));
        Assert.That(await byAddress.IsClosedAsync());
        Assert.That(await client.AskAsync("CLIENT", "KILL", old.Address), Is.EqualTo("+OK"));
        Assert.That(await old.IsClosedAsync());
        Assert.That(await client.AskAsync("CLIENT", "KILL", old.Address), Is.EqualTo("-ERR No such client"));
        Assert.That(await client.AskAsync("CLIENT", "KILL", "ID", id), Is.EqualTo(":0"));
        Assert.That(await client.AskAsync("CLIENT", "KILL", "ID", "x"),
            Is.EqualTo("-ERR client-id should be greater than 0"));
        Assert.That(await client.AskAsync("CLIENT", "KILL", "TYPE", "nonsense"),
            Is.EqualTo("-ERR Unknown client type 'nonsense'"));
    }

    [Test]
    public async Task Kill_OfOneself_AnswersFirst()
    {
        using TestClient client = await ConnectAsync();
        string id = (await client.CallAsync("CLIENT", "ID")).AsString;
        await client.SendAsync(
            TestClient.Encode(new Request("SET", "k", "1"), new Request("CLIENT", "KILL", "ID", id, "SKIPME", "no"),
                new Request("PING")));
        Assert.That((await client.ReadAsync(2)).Select(ReplyText.Of), Is.EqualTo(new[] { "+OK", ":1" }));
        Assert.That(await client.IsClosedAsync());
    }

    [Test]
    public async Task Quit_AnswersAndCloses()
    {
        using TestClient client = await ConnectAsync();
        await client.SendAsync(
            TestClient.Encode(new Request("SET", "q", "1"), new Request("QUIT"), new Request("SET", "q", "2")));
        Assert.That((await client.ReadAsync(2)).Select(ReplyText.Of), Is.EqualTo(new[] { "+OK", "+OK" }));
        Assert.That(await client.IsClosedAsync());
        Assert.That(await Node.AskAsync("GET", "q"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task WritesOfAClientThatDisconnects_StillTakeEffect()
    {
        TestClient client = await ConnectAsync();
        await client.SendAsync(TestClient.Encode(Enumerable.Repeat(new Request("INCR", "left"), 500)));
        client.Dispose();
        await Eventually.TrueAsync("the node to have forgotten it",
            async () => (await Node.AskAsync("INFO", "clients")).Contains("connected_clients:1\r",
                StringComparison.Ordinal));
        Assert.That(await Node.AskAsync("PING"), Is.EqualTo("+PONG"));
        Assert.That(await Node.AskAsync("INCR", "left"), Does.Match("^:\\d+$"));
    }

    /// <summary>Reads a numeric field of CLIENT LIST.</summary>
    private static async Task<long> FieldAsync(TestClient client, TestClient whose, string name)
    {
        string line = (await ListAsync(client)).Split('\n')
            .Single(one => one.Contains($"addr={whose.Address} ", StringComparison.Ordinal));
        return long.Parse(line.Split($" {name}=")[1].Split(' ')[0], CultureInfo.InvariantCulture);
    }

    private static async Task<string> ListAsync(TestClient client) =>
        (await client.CallAsync("CLIENT", "LIST")).AsString;
}
