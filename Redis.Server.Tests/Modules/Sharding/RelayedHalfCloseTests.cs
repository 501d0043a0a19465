using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>A client that closes its sending side gets Redis's replies, also for the keys of another group.</summary>
internal sealed class RelayedHalfCloseTests
{
    private SimulatedShards _shards = null!;

    [SetUp]
    public void Start()
    {
        _shards = new(new ClusterSettings { Nodes = 1, Options = "--raft.follower-proxy yes" }, "0:0", "1:16383");
        _shards.LinkAll();
    }

    [TearDown]
    public void Stop() => _shards.Dispose();

    [TestCase("WATCH k; MULTI; INCR k; EXEC; GET k", "OK OK QUEUED [1] 1")]
    [TestCase("MULTI; SET k 5; EXEC; WATCH k; GET k; MULTI; INCR k; EXEC", "OK QUEUED [OK] OK 5 OK QUEUED [6]")]
    [TestCase("WATCH k; SET k 2; MULTI; INCR k; EXEC; GET k", "OK OK OK QUEUED nil 2")]
    [TestCase("RPUSH k a b; BLPOP k 0; BLPOP k 0; LLEN k", "2 [k, a] [k, b] 0")]
    [TestCase("WATCH k", "OK")]
    public void EveryRequest_IsAnswered(string requests, string replies)
    {
        Assert.That(SendAndClose(requests), Is.EqualTo(replies));
        Assert.That(_shards[1].Leader!.Server.Context.Databases.Watchers, Is.Zero);
    }

    [TestCase("BLPOP k 0", "")]
    [TestCase("RPUSH k a; BLPOP k 0; BLPOP k 0", "1 [k, a]")]
    [TestCase("MULTI; DEL k; EXEC; DEL k; BZPOPMIN k 0", "OK QUEUED [0] 0")]
    [TestCase("WATCH k; XREAD BLOCK 0 STREAMS k $", "OK")]
    public void ACommandThatBlocks_GetsNoReply_AndEndsThePipeline(string requests, string replies)
    {
        Assert.That(SendAndClose($"{requests}; SET k after"), Is.EqualTo(replies));
        Assert.That((_shards[1].Call("RPUSH k job"), _shards[1].Call("LLEN k")), Is.EqualTo(("1", "1")));
    }

    private string SendAndClose(string requests)
    {
        using SimulatedClient client = _shards[0].Leader!.Connect();
        client.Send(requests.Split("; "));
        client.Socket!.ShutdownSend();
        _shards.Cluster.RunUntil(() => client.IsClosed);
        _shards.Cluster.RunFor(50);
        return string.Join(' ', client.ReadReplies(client.Available).Select(SimulatedClient.Format));
    }
}
