using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Counts the round trips between nodes when many callers share one connection.</summary>
internal sealed class SharedConnectionTests
{
    private const int Callers = 10;
    private const string Script = "\"return redis.call('incr', KEYS[1])\"";
    private const string Library = "FUNCTION LOAD REPLACE \"#!lua name=l\\n"
        + "redis.register_function('count', function(k) return redis.call('incr', k[1]) end) "
        + "redis.register_function{function_name='peek', flags={'no-writes'}, callback=function() return 1 end}\"";

    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(40);

    private static readonly ClusterSettings Settings = new()
    {
        LinkDelay = RoundTrip / 2,
        NetworkLatency = TimeSpan.FromMicroseconds(10),
        SyncLatency = TimeSpan.FromMicroseconds(50),
        ThreadLatency = TimeSpan.FromMicroseconds(10),
    };

    // What each caller sends. A % stands for its number.
    private static readonly string[] Transactions =
    [
        "MULTI; INCR c%; EXPIRE c% 60; EXEC",
        "MULTI; GET c%; PTTL c%; EXEC",
        "MULTI; GET c%; EXEC; SET k% v; MULTI; INCR c%; EXEC; GET c%",
        "MULTI; SET k% v; PUBLISH news x; EXEC",
        "MULTI; RPUSH q% x; BLPOP q% 0; EXEC",
        "MULTI; RAFT.ONCE t%; INCR c%; EXEC",
        "MULTI; INCR c%; EXEC XX c%",
        "MULTI; PING; TIME; INCR c%; UNWATCH; EXEC",
        $"MULTI; EVAL {Script} 1 c%; FCALL peek 0; EXEC",
        "MULTI; INCR c%; DISCARD; MULTI; EXEC; INCR c%",
    ];

    private static readonly string[] OtherPipelines =
    [
        "SET k% v; GET k%",
        "SELECT 1; SET k% v; SELECT 0; GET k%",
        $"SCRIPT LOAD {Script}; EVAL {Script} 1 c%",
        $"MULTI; SCRIPT LOAD {Script}; INCR c%; EXEC",
        $"{Library}; FCALL count 1 c%",
        "SET k% v; FCALL peek 0",
        "FCALL peek 0; PING; MULTI; GET k%; EXEC",
        "WATCH w%; GET w%; WATCH k%; SET k% v; UNWATCH",
        "WATCH w%; GET w%; MULTI; INCR w%; DISCARD",
        "PING; ECHO a; TIME; ASKING; SET k% v",
        "TIME; SET k% v",
        "CLIENT ID; CLIENT SETNAME a; CLIENT GETNAME; CLIENT SETINFO lib-ver 1; CLIENT NO-TOUCH off; SET k% v",
        "CLIENT REPLY on; CLIENT GETREDIR; CLIENT TRACKINGINFO; COMMAND COUNT; SET k% v",
    ];

    private static readonly string[] CachedReads =
        ["CLIENT CACHING yes; GET r%", "CLIENT CACHING yes; MULTI; PTTL r%; GET r%; EXEC", "GET r%; PING; GET r%"];

    // These may need a barrier, which holds up the connection only if it is idle.
    private static readonly string[] QuestionsAboutTheNode =
    [
        "INFO replication; ROLE; LASTSAVE; LOLWUT; MODULE LIST; SET k% v",
        "CONFIG GET maxmemory; SLOWLOG LEN; LATENCY LATEST; MEMORY STATS; PUBSUB NUMSUB news; SET k% v",
        "CLUSTER INFO; CLUSTER NODES; CLUSTER SLOTS; CLUSTER MYID; CLUSTER KEYSLOT k; SET k% v",
    ];

    [TestCase(2, true)]
    [TestCase(1, false)]
    [TestCase(1, true)]
    [TestCase(2, false)]
    [LongInGate(DefaultCases = 2)]
    public void Callers_ShareTheirRoundTrips(int node, bool isAsInProduction)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            Settings with { Options = isAsInProduction ? "--raft.sharding yes" : "" });
        using SimulatedClient client = cluster[node].Connect();
        client.Pipeline(Library, "CLUSTER INFO");
        if (isAsInProduction)
            client.Pipeline("ACL SETUSER app on >secret ~* &* +@all -flushall", "AUTH app secret");

        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string requests in Transactions.Concat(OtherPipelines))
            Assert.That(CountRounds(cluster, client, requests), Is.EqualTo(1), requests);

        foreach (string requests in QuestionsAboutTheNode)
        {
            Assert.That(CountRounds(cluster, client, requests), Is.InRange(1, 2), requests);
            Assert.That(CountRounds(cluster, client, $"GET k%; {requests}"), Is.EqualTo(1), requests);
        }

        client.Call("CLIENT TRACKING on OPTIN");
        foreach (string requests in CachedReads)
            Assert.That(CountRounds(cluster, client, requests), Is.EqualTo(1), requests);
    }

    [Test]
    public void WithSeveralGroups_TransactionsOnTheOwnGroupShareARoundTrip()
    {
        using SimulatedShards shards = new(Settings with { Options = "--raft.follower-proxy yes" }, "1:16383", "0:0");
        shards.LinkAll();
        shards[0].Call(Library);

        using IDisposable all = Assert.EnterMultipleScope();
        foreach (SimulatedNode node in shards[0].Nodes.Take(2))
        {
            using SimulatedClient client = node.Connect();
            foreach (string requests in Transactions)
                Assert.That(CountRounds(shards.Cluster, client, requests), Is.EqualTo(1), requests);
        }
    }

    [Test]
    public void HundredsOfSmallTransactions_ShareARoundTrip_OnceTheWindowHasGrown()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        using SimulatedClient client = cluster[2].Connect();
        string requests = string.Join("; ", Enumerable.Repeat(Transactions[0], 20));

        Assert.That(CountRounds(cluster, client, requests), Is.LessThanOrEqualTo(3));
        Assert.That(CountRounds(cluster, client, requests), Is.EqualTo(1));
    }

    /// <summary>Each EXEC waits for its WATCH, which travels with the previous EXEC.</summary>
    [Test]
    public void AWatchedTransaction_TakesOneRoundTrip([Range(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        using SimulatedClient client = cluster[node].Connect();

        Assert.That(CountRounds(cluster, client, "WATCH a%; GET a%; WATCH b%; EXISTS b%; MULTI; INCR a%; EXEC"),
            Is.EqualTo(Callers + 1));
    }

    [Test]
    public void AFunctionThatOnlyReads_LeavesTheLogOnceTheWritesAreAnswered()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        using SimulatedClient client = cluster[1].Connect();
        client.Call(Library);
        long before = cluster[1].LastIndex;

        client.Send("SET k v");
        for (int i = 0; i < Callers; i++)
        {
            cluster.RunFor(RoundTrip * 0.7);
            client.Send("FCALL peek 0");
        }

        client.ReadReplies(Callers + 1);
        Assert.That(cluster[1].LastIndex - before, Is.EqualTo(2));
    }

    private static double CountRounds(SimulatedCluster cluster, SimulatedClient client, string requests)
    {
        string[] lines = [.. Enumerable.Range(0, Callers)
            .SelectMany(caller => requests.Replace("%", $"{caller}", StringComparison.Ordinal).Split("; "))];
        cluster.RunFor(2 * RoundTrip);
        TimeSpan began = cluster.Now;
        Assert.That(client.Pipeline(lines), Has.None.Match("^-[A-Z]"), requests);
        return Math.Round((cluster.Now - began) / RoundTrip);
    }
}
