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

    [TestCase("RAFT.ONCE \"\" INCR n", "1 to 255 bytes")]
    [TestCase("RAFT.ONCE t", "needs a command")]
    [TestCase("RAFT.ONCE t RAFT.ONCE u INCR n", "cannot have a token")]
    [TestCase("RAFT.ONCE t CLIENT UNBLOCK 1", "cannot have a token")]
    [TestCase("MULTI;RAFT.ONCE t INCR n;EXEC", "has one token")]
    [TestCase("MULTI;RAFT.ONCE t;RAFT.ONCE u;INCR n;EXEC", "has one token")]
    [TestCase("MULTI;RAFT.ONCE t;INCR n;CLIENT ID;EXEC", "cannot have a token")]
    [TestCase("MULTI;RAFT.ONCE t;INCR n;OBJECT IDLETIME n;EXEC", "cannot have a token")]
    [TestCase("WATCH n;MULTI;RAFT.ONCE t;INCR n;EXEC", "cannot depend on WATCH")]
    [TestCase("RAFT.ONCE waiting INCR n", "belongs to another request")]
    [TestCase("RAFT.ANSWERS damaged", "Bad data format")]
    public void ATokenThatCannotBeHonoured_IsRefused(string lines, string refusal)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].Connect().Send("RAFT.ONCE waiting BLPOP jobs 0");
        cluster.RunFor(50);

        Assert.That(cluster[1].Connect().Pipeline(lines.Split(';')), Has.Some.Contain(refusal));
        Assert.That(cluster[1].Call("GET n"), Is.EqualTo("nil"));
    }

    [Test]
    public void ARequestWhoseReplyIsTooLongToStore_RunsOnce()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 8 << 20 });
        using SimulatedClient client = cluster[1].Connect();
        client.Call("SETRANGE k 100000 x");
        string[] lines = ["MULTI", "RAFT.ONCE t", "INCR n", .. Enumerable.Repeat("GET k", 90), "EXEC"];

        Assert.That(new[] { client.Pipeline(lines)[^1], client.Pipeline(lines)[^1] },
            Is.All.StartWith("-ERR it was done, but"));
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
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
