using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

internal sealed class ReplicaMinimumTests
{
    private const string Refused = "NOREPLICAS Not enough good replicas to write.";

    private static readonly string[] Writes =
    [
        "SET k 2", "DEL k", "BLPOP jobs 0", "RAFT.ONCE new DEL k", "MULTI; INCR k; EXEC",
        "MULTI; RAFT.ONCE new; DEL k; EXEC", "EVAL \"return redis.call('del', KEYS[1])\" 1 k",
    ];

    private SimulatedCluster _cluster = null!;

    [TearDown]
    public void Stop() => _cluster.Dispose();

    [Test]
    public void ALoneNode_RefusesWrites_AndServesTheRest()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        SimulatedClient client = _cluster[1].Connect();
        client.Pipeline("RAFT.ONCE old INCR k", "CONFIG SET min-replicas-to-write 1");

        AssertRefusesWrites(client);
        Assert.That(client.Pipeline("RAFT.ONCE old INCR k", "PUBLISH news 1"), Is.EqualTo(["1", "0"]));

        client.Call("CONFIG SET min-replicas-max-lag 0");
        Assert.That(client.Call("RAFT.ONCE new DEL k"), Is.EqualTo("1"));
    }

    [Test]
    public void AMinimumAboveTheMajority_HoldsAtEveryNode([Values(1, 2)] int node)
    {
        _cluster = SimulatedCluster.Start();
        SimulatedClient client = _cluster[node].Connect();
        _cluster[3].Call("CONFIG SET min-replicas-to-write 2");
        Assert.That(client.Call("INCR k"), Is.EqualTo("1"));

        _cluster[3].Crash();
        _cluster.RunFor(500);
        AssertRefusesWrites(client);

        _cluster[3].Start();
        _cluster.RunFor(3000);
        Assert.That(client.Call("INCR k"), Is.EqualTo("2"));
    }

    [Test]
    public void AMinimumThatTheMajorityMeets_RefusesNothing_EvenInAnElection()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--min-replicas-to-write 1" });
        _cluster[1].Crash();
        _cluster[3].Crash();
        _cluster.RunFor(500);
        SimulatedClient client = _cluster[2].Connect();
        client.Send("INCR k");
        _cluster.RunFor(500);
        _cluster[3].Start();

        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ARelayedWrite_IsJudgedByTheGroupOfItsKey()
    {
        SimulatedShards shards =
            new(new ClusterSettings { Nodes = 1, Options = "--raft.follower-proxy yes" }, "0:0", "1:16383");
        _cluster = shards.Cluster;
        shards.LinkAll();
        SimulatedClient client = _cluster[1].Connect();
        client.Call("CONFIG SET min-replicas-to-write 1");
        Assert.That(client.Call("EVAL \"return redis.call('incr', KEYS[1])\" 1 k"), Is.EqualTo("1"));

        _cluster[2].Call("CONFIG SET min-replicas-to-write 1");
        AssertRefusesWrites(client);
    }

    private static void AssertRefusesWrites(SimulatedClient client)
    {
        foreach (string write in Writes)
            Assert.That(client.Pipeline(write.Split("; "))[^1], Does.StartWith("-").And.Contain(Refused), write);

        Assert.That(client.Pipeline("GET k", "EVAL \"return redis.call(ARGV[1], KEYS[1])\" 1 k get"),
            Has.All.EqualTo("1"));
    }
}
