using System.Text;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>While all is well, a client gets the same bytes through the proxy as from a node.</summary>
internal sealed class TransparencyTests : ProxySimulation
{
    private static readonly string[] Commands =
    [
        "PING", "ECHO x", "SET k v", "GET k", "INCR n", "INCR k", "DEL k", "RPUSH l a b", "LPOP l", "BLPOP l 0.01",
        "HSET h f v", "HGETALL h", "SET", "NOSUCH a", "MULTI", "MULTI", "EXEC", "EXEC", "DISCARD", "DISCARD x",
        "MULTI x", "WATCH k", "UNWATCH", "SELECT 1", "SELECT 0", "SELECT x", "RESET", "HELLO 4", "AUTH nobody x",
        "CLIENT GETNAME", "CLIENT SETNAME me", "CLIENT REPLY X", "EVAL \"return redis.call('INCR', 'n')\" 0",
        "EVALSHA 00 0", "SCRIPT LOAD \"return 1\"", "RAFT GET k", "RAFT.ONCE", "OBJECT ENCODING k", "XADD s 1-* f v",
        "XLEN s", "XREAD BLOCK 1 STREAMS t $", "PUBLISH c m", "SUBSCRIBE a b", "PSUBSCRIBE a*", "SSUBSCRIBE a",
        "UNSUBSCRIBE a", "",
    ];

    // Within a transaction, these make a node send more or fewer replies than it has requests.
    private static readonly string[] CommandsOutsideTransactions =
        ["CLIENT REPLY SKIP", "CLIENT REPLY OFF", "CLIENT REPLY ON", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"];

    [Test]
    public void GeneratedConversations_GetTheRepliesOfANode([Range(1, 4)] int seed)
    {
        Random random = new(seed);
        for (int run = 0; run < 25; run++)
        {
            string[] commands = run % 2 == 0
                ? Commands : [.. Commands.Where(one => one != "MULTI"), .. CommandsOutsideTransactions];
            List<byte> input = [];
            foreach (string command in random.GetItems(commands, 30))
            {
                bool isInline = command.Length == 0 || random.Next(4) == 0;
                input.AddRange(isInline ? Bytes($"{command}\r\n") : TestClient.Encode(Request.Parse(command)));
            }

            AssertAlike([.. input], random, protocol: 2 + run / 2 % 2);
        }
    }

    [Test]
    public void DamagedInput_GetsTheRepliesOfANode([Range(1, 4)] int seed)
    {
        Random random = new(seed);
        string[] commands = ["SET k value", "GET k", "INCR n", "MULTI", "EXEC", "MSET a 1 b 2"];
        for (int run = 0; run < 50; run++)
        {
            List<byte> input = [.. TestClient.Encode(random.GetItems(commands, 5).Select(Request.Parse))];
            for (int changes = random.Next(1, 4); changes > 0; changes--)
            {
                int at = random.Next(input.Count);
                if (random.Next(2) == 0)
                    input.RemoveAt(at);
                else
                    input.Insert(at, random.GetItems("*$-0129\r\n\" x"u8, 1)[0]);
            }

            AssertAlike([.. input], random);
        }
    }

    [TestCase("PING\r\nQUIT\r\nINCR n\r\n")]
    [TestCase("POST / HTTP/1.1\r\nINCR n\r\n")]
    [TestCase("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2000000\r\n")]
    [TestCase("*1\r\n$2000000\r\n")]
    [TestCase("*2\r\n$4\r\nAUTH\r\n$600000000\r\n")]
    [TestCase("*0\r\n*-1\r\nPING\r\n*99999999999\r\n")]
    public void InputThatEndsAConnection_DoesSoAtOnce(string input)
    {
        Restart("--proto-max-bulk-len 1mb");
        Assert.That(AssertAlike(Bytes(input), new Random(1)), Does.EndWith("closed"));
    }

    [TestCase("*11\r\n")]
    [TestCase("*1\r\n$20000\r\n")]
    [TestCase("MSET a 1 b 2 c 3 d 4\r\nSET k v EX 1 NX GET x y\r\nAUTH secret\r\nMSET a 1 b 2 c 3 d 4 e 5 f 6\r\n")]
    public void BeforeALogin_TheLimitsAreThoseOfANode(string input)
    {
        Restart("--requirepass secret");
        Assert.That(Converse(Proxy.Connect(), Bytes(input), new Random(1)),
            Is.EqualTo(Converse(Node.Connect(), Bytes(input), random: null)).And.Not.Empty);
    }

    [Test]
    public void AClientThatHasEndedItsInput_GetsItsReplies()
    {
        SimulatedClient client = Proxy.Connect();
        client.Send("INCR n", "GET n", "BLPOP jobs 0");
        client.Socket!.ShutdownSend();
        Assert.That(Read(client, 2), Is.EqualTo(new[] { "1", "1" }));
        AssertClosed(client);
        Assert.That(Connect().Pipeline("RPUSH jobs a", "LLEN jobs"), Is.EqualTo(new[] { "1", "1" }));
    }

    [Test]
    public void AMonitor_SeesTheCommandsWithoutTheirTokens()
    {
        SimulatedClient monitor = Connect("MONITOR");
        Connect("SET k v");
        Assert.That(monitor.Read(), Does.EndWith("] \"SET\" \"k\" \"v\""));
        Cluster.RunFor(1000);
        Assert.That(monitor.Call("PING"), Is.EqualTo("PONG"));
    }

    [TestCase("")]
    [TestCase("--raft.sharding yes")]
    [TestCase("--raft.follower-role replica")]
    public void NoReply_LeadsALibraryToTheNodes(string options)
    {
        Restart(options);
        SimulatedClient client = Connect("SET a 1");
        Assert.That(client.Call("INFO"), Does.Contain("redis_mode:standalone").And.Contain("cluster_enabled:0")
            .And.Contain("\nrole:master").And.Contain("connected_slaves:0"));
        Assert.That(client.Call("HELLO"), Does.Contain("mode, standalone, role, master"));
        Assert.That(client.Call("ROLE"), Does.StartWith("[master").And.EndWith("[]]"));
        Assert.That(client.Call("CLUSTER SLOTS"), Does.Contain("cluster support disabled"));
        Assert.That(client.Pipeline("MULTI", "CLUSTER NODES", "EXEC")[^1], Does.Contain("cluster support disabled"));
        Assert.That(client.Call("SENTINEL MASTERS"), Does.StartWith("-ERR unknown command"));
        Assert.That(client.Call("MGET a b"), Is.EqualTo("[1, nil]"));
    }

    [Test]
    public void ALongPipeline_IsServed_IfItsClientReadsOnlyAfterwards()
    {
        const int count = 10_000;
        SimulatedClient client = Connect($"SET k {new string('x', 200)}");
        client.PauseReading();
        client.Send(Enumerable.Repeat("GET k", count));
        Cluster.RunFor(500);
        Assert.That(Connect().Call("INCR n"), Is.EqualTo("1"));
        client.PauseReading(false);
        Cluster.RunUntil(() => client.Available == count);
    }

    private static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    private string AssertAlike(byte[] input, Random random, int protocol = 2)
    {
        string direct = Run(Node.Connect(), splitter: null);
        Assert.That(Run(Proxy.Connect(), random), Is.EqualTo(direct), Encoding.Latin1.GetString(input));
        return direct;

        string Run(SimulatedClient client, Random? splitter)
        {
            client.Pipeline("FLUSHALL", $"HELLO {protocol}");
            return Converse(client, input, splitter);
        }
    }

    /// <summary>Sends the input in random parts or at once, and returns all that comes back.</summary>
    private string Converse(SimulatedClient client, byte[] input, Random? random)
    {
        StringBuilder output = new();
        client.Received = reply => output.Append(Encoding.Latin1.GetString(reply.Raw));
        for (int at = 0, size; at < input.Length; at += size)
        {
            size = Math.Min(input.Length - at, 1 + random?.Next(random.Next(1, 200)) ?? input.Length);
            client.SendBytes(input.AsMemory(at, size));
            Cluster.RunFor(random?.Next(2) ?? 0);
        }

        Cluster.RunFor(1000);
        output.Append(client.IsClosed ? "closed" : "");
        client.Dispose();
        Cluster.RunFor(50);
        return output.ToString();
    }
}
