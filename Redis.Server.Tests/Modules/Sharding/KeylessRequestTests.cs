using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Requests without keys at the second of two groups, which has {a}. The first has {b}.</summary>
internal sealed class KeylessRequestTests
{
    private const string Partial = "would cover only one of several shard groups";

    private static readonly string[] AboutAllKeys =
    [
        "SCAN 0", "KEYS *", "DBSIZE", "RANDOMKEY", "FLUSHALL", "FLUSHDB ASYNC", "SCRIPT FLUSH", "RAFT.ONCE t FLUSHALL",
        "RAFT DBSIZE", "EVAL \"return redis.call(ARGV[1])\" 0 flushall", "EVAL_RO \"return redis.call('dbsize')\" 0",
        "EVAL \"return redis.call('keys', '*')\" 1 {b}", "EVAL \"return redis.call('scan', 0, 'match', '{b}*')\" 1 {a}",
    ];

    private SimulatedShards _shards = null!;

    [TearDown]
    public void Stop() => _shards.Dispose();

    [Test]
    public void AClientOfAllGroups_GetsNoAnswerOfOne([Values("RAFT.PROXY 2", "GET {b}")] string first)
    {
        SimulatedClient client = Start();
        client.Call(first);

        foreach (string line in AboutAllKeys)
        {
            Assert.That(client.Call(line), Does.Contain(Partial), line);
            if (!line.StartsWith("RAFT.ONCE", StringComparison.Ordinal))
                Assert.That(string.Concat(client.Pipeline("MULTI", line, "EXEC")), Does.Contain(Partial), line);
        }

        Assert.That(client.Pipeline("GET {a}", "GET {b}"), Is.EqualTo(["1", "2"]));
    }

    [Test]
    public void TheProxy_GetsTheErrorAlsoFromANodeThatDoesNotRelay() =>
        Assert.That(Start(relays: false).Pipeline("RAFT.PROXY 2", "DBSIZE")[1], Does.Contain(Partial));

    [Test]
    public void ATransactionThatIsRelayedFirst_IsRefusedWhole()
    {
        SimulatedClient client = Start();

        Assert.That(client.Pipeline("MULTI", "FLUSHALL", "SET {b} 3", "EXEC")[^1],
            Does.StartWith("-EXECABORT").And.Contain(Partial));
        Assert.That(client.Call("GET {b}"), Is.EqualTo("2"));
    }

    [Test]
    public void AScript_FindsTheKeysOfItsOwnHashTag([Values("{a}", "{b}")] string tag)
    {
        SimulatedClient client = Start();
        client.Call("RAFT.PROXY 2");

        Assert.That(client.Call($"EVAL \"return redis.call('keys', KEYS[1] .. '*')\" 1 {tag}"), Is.EqualTo($"[{tag}]"));
        Assert.That(client.Call($"EVAL \"return redis.call('scan', 0, 'MATCH', KEYS[1] .. '*')[2]\" 1 {tag}"),
            Is.EqualTo($"[{tag}]"));
    }

    [Test]
    public void ARelayedScript_KeepsItsOtherHeaders() => Assert.That(
        Start().Pipeline("RAFT.PROXY 2", "RAFT.ONCE t INCR {b}", "RAFT.ASOF t",
            "EVAL_RO \"return redis.call('get', KEYS[1])\" 1 {b}")[1..],
        Is.EqualTo(["3", "OK", "2"]));

    [Test]
    public void AClusterClient_GetsItsGroupsAnswer([Values] bool relays)
    {
        SimulatedClient client = Start(relays);

        // The coordinator gets the first, and the group of slot 0 the second.
        client.Pipeline("SCRIPT LOAD \"return 1\"", "RAFT.ONCE t PUBLISH news 1", "GET {a}");

        Assert.That(client.Pipeline("DBSIZE", "EVAL \"return redis.call('keys', '*')\" 0", "RAFT.ONCE u FLUSHALL"),
            Is.EqualTo(["1", "[{a}]", "OK"]));
        Assert.That((_shards[0].Call("DBSIZE"), _shards[1].Call("DBSIZE")), Is.EqualTo(("1", "0")));
    }

    [Test]
    public void AClientThatKnowsAllGroups_GetsItsGroupsAnswer_AlsoAfterARelayedKey(
        [Values("NODES", "SLOTS", "SHARDS")] string topology) => Assert.That(
        Start().Pipeline($"CLUSTER {topology}", "GET {b}", "DBSIZE", "EVAL \"return redis.call('keys', '*')\" 0")[1..],
        Is.EqualTo(["2", "1", "[{a}]"]));

    [Test]
    public void AClusterClientThatHasMissedAGroup_GetsTheErrorUntilItAsksAgain()
    {
        _shards = new(Settings(relays: true), "0:8000", "8001:16383");
        SimulatedClient client = _shards[1].Leader!.Connect();
        client.Call("CLUSTER NODES");
        _shards.LinkAll();

        Assert.That(client.Pipeline("GET {b}", "DBSIZE")[1], Does.Contain(Partial));
        client.Call("CLUSTER NODES");
        Assert.That(client.Call("DBSIZE"), Is.EqualTo("0"));
    }

    [Test]
    public void BesideAGroupWithoutSlots_TheProxyGetsItsAnswer()
    {
        _shards = new(new ClusterSettings { Nodes = 1, Options = "--raft.follower-proxy yes" }, "0:16383", "");
        _shards.LinkAll();

        Assert.That(_shards[0].Leader!.Connect().Pipeline("RAFT.PROXY 2", "SET k 1", "DBSIZE")[^1], Is.EqualTo("1"));
    }

    [TestCase("RAFT.ONCE t PUBLISH news 1")]
    [TestCase("RAFT.ONCE t EVAL \"return redis.call('publish', 'news', 1)\" 0")]
    [TestCase("MULTI; RAFT.ONCE t; PUBLISH news 1; EXEC")]
    public void ATokenWithoutKeys_RunsOnce_WhicheverGroupReceivesIt(string requests)
    {
        SimulatedClient client = Start();
        SimulatedClient subscriber = _shards[1].Leader!.Connect();
        subscriber.Call("SUBSCRIBE news");

        string reply = client.Pipeline(requests.Split("; "))[^1];
        string retried = _shards[0].Leader!.Connect().Pipeline(requests.Split("; "))[^1];
        _shards.Cluster.RunFor(1000);

        Assert.That(reply, Does.Not.StartWith("-").And.EqualTo(retried));
        Assert.That(subscriber.Available, Is.EqualTo(1));
    }

    [Test]
    public void AClusterClient_IsRedirectedOnlyWithATokenAndNoKey()
    {
        SimulatedClient client = Start(relays: false);

        Assert.That(client.Call("RAFT.ONCE t PUBLISH news 1"),
            Is.EqualTo($"-MOVED 0 {SimulatedShard.AddressOf(_shards[0].Nodes[0])}"));
        Assert.That(client.Pipeline("PUBLISH news 1", "RAFT.ONCE t INCR {a}", "RAFT.ONCE u DBSIZE"),
            Is.EqualTo(["0", "2", "1"]));
    }

    [Test]
    public void ASecondGroup_DisconnectsTheTrackersThatWouldMissItsWrites([Values] bool relays)
    {
        _shards = new(Settings(relays), "0:8000", "8001:16383");
        SimulatedClient Connect(params string[] lines)
        {
            SimulatedClient client = _shards[0].Leader!.Connect();
            Assert.That(client.Pipeline(lines), Has.None.StartsWith("-"));
            return client;
        }

        SimulatedClient receiver = Connect("PING");
        string id = receiver.Call("CLIENT ID");
        receiver.Call("SUBSCRIBE __redis__:invalidate");
        SimulatedClient[] broadcast =
        [
            Connect("HELLO 3", "CLIENT TRACKING ON BCAST"), Connect($"CLIENT TRACKING ON BCAST REDIRECT {id}"),
            receiver,
        ];
        SimulatedClient[] others = [Connect("HELLO 3", "CLIENT TRACKING ON"), Connect("PING")];

        _shards.LinkAll();
        _shards.Cluster.RunFor(500);

        Assert.That(broadcast.Select(client => client.IsClosed), Has.All.EqualTo(relays));
        Assert.That(others.Select(client => client.IsClosed), Has.All.False);
    }

    private static ClusterSettings Settings(bool relays) =>
        new() { Nodes = 1, Options = $"--raft.follower-proxy {(relays ? "yes" : "no")}" };

    private SimulatedClient Start(bool relays = true)
    {
        _shards = new(Settings(relays), "0:8000", "8001:16383");
        _shards.LinkAll();
        Assert.That((_shards[1].Call("SET {a} 1"), _shards[0].Call("SET {b} 2")), Is.EqualTo(("OK", "OK")));
        return _shards[1].Leader!.Connect();
    }
}
