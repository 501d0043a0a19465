using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>Requests with a token, on whole nodes.</summary>
internal sealed class SimulatedTokenTests
{
    [Test]
    public void ARepeatedSelectThatFailed_LeavesTheDatabase_AndAllNodesStartAgain([Values(-1, 99)] int database)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        for (int time = 0; time < 2; time++)
            client.Pipeline("MULTI", "RAFT.ONCE t", $"SELECT {database}", "EXEC");

        Assert.That(client.Call("SET k v"), Is.EqualTo("OK"));
        for (int node = 1; node <= 3; node++)
            cluster[node].Restart();

        cluster.Converge();
        Assert.That(cluster[3].Call("GET k"), Is.EqualTo("v"));
    }

    [Test]
    public void AStoredAnswer_GoesToItsOwnUserAlone_AtEveryNode()
    {
        const string request = "RAFT.ONCE t EVAL \"redis.call('INCR', 'runs') return redis.call('GET', 'secret')\" 0";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Connect().Pipeline("SET secret hidden", "ACL SETUSER guest on nopass ~public* +@all",
            "ACL SETUSER owner on nopass ~secret ~runs +@all");
        cluster.Converge();
        for (int node = 1; node <= 3; node++)
        {
            Assert.That(cluster[node].Connect().Pipeline("AUTH owner x", request)[1], Is.EqualTo("hidden"));
            Assert.That(cluster[node].Connect().Pipeline("AUTH guest x", request)[1], Does.StartWith("-ERR the token"));
        }

        Assert.That(cluster[1].Call("GET runs"), Is.EqualTo("1"));
    }

    [TestCase("INCR n", "DECR n")]
    [TestCase("INCR n", "INCR m")]
    [TestCase("INCRBY n 1", "INCRBY n 2")]
    [TestCase("MSET a bc", "MSET ab c")]
    [TestCase("FLUSHDB", "FLUSHALL")]
    [TestCase("SCRIPT FLUSH", "FUNCTION FLUSH")]
    public void AToken_IsRefused_ForARequestThatDiffersInOnePart(string first, string second)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(cluster[1].Call($"RAFT.ONCE t {first}"), Does.Not.StartWith("-"));
        Assert.That(cluster[1].Call($"RAFT.ONCE t {second}"), Does.StartWith("-ERR the token"));
    }

    [Test]
    public void ARepeatedGrant_DoesNotUndoALaterRevocation()
    {
        const string grant = "RAFT.ONCE t ACL SETUSER ann on +get ~*";
        using SimulatedCluster cluster = SimulatedCluster.Start();

        Assert.That(cluster[2].Connect().Pipeline(grant, "ACL SETUSER ann -get", grant), Has.All.EqualTo("OK"));
        Assert.That(cluster[2].Call("ACL DRYRUN ann GET k"), Does.Contain("no permissions"));
    }

    [Test]
    public void AShorterRetention_HoldsOnANodeThatStartsFromASnapshot()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        Assert.That(cluster[1].Call("RAFT.ONCE t INCR n"), Is.EqualTo("1"));
        Assert.That(cluster[1].Call("CONFIG SET once-retention 60"), Is.EqualTo("OK"));
        cluster.Converge();
        cluster[2].Compact();
        cluster[2].Restart();
        cluster.Converge();
        Assert.That(cluster[2].Call("RAFT.ONCE t INCR n"), Is.EqualTo("1"));
        cluster.RunFor(61_000);
        Assert.That(cluster[2].Call("RAFT.ONCE t INCR n"), Is.EqualTo("2"));
    }
}
