using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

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

    // The prefix RAFT keeps a request from the fast path.
    [Test]
    public void APlainWriteWithAToken_GetsTheRepliesOfTheFullChecks([Values(2, 3)] int protocol)
    {
        string[] requests =
        [
            "a INCR own", "a INCR own", "b INCR other", "c DEL own", "d SET own", "e ZINCRBY own:z 1.5 m",
            "f GET own", "g INCR own", "f GET own", $"{new string('t', 256)} INCR own", "a DECR own", "h GET own",
        ];
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("ACL SETUSER guest on nopass ~own* +@all -del");
        cluster.Converge();
        string Run(string prefix)
        {
            cluster[1].Connect().Pipeline("FLUSHALL", "RAFT.RELEASE a b c d e f g h");
            SimulatedClient client = cluster[2].Connect();
            client.Call($"HELLO {protocol} AUTH guest x");
            return string.Join('|', client.Pipeline([.. requests.Select(request => $"{prefix}RAFT.ONCE {request}")]));
        }

        Assert.That(Run(""), Is.EqualTo(Run("RAFT ")).And.StartsWith("1|1|-NOPERM").And.EndsWith("|2"));
    }

    [Test]
    public void AWriteWithAToken_InResp3_ArrivesWhole([Values(0, 3)] int database, [Values(1, 2_000_000)] int length)
    {
        string value = new('v', length);
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Pipeline("HELLO 3", $"SELECT {database}");
        string[] writes = [$"RAFT.ONCE a APPEND k {value}", "RAFT.ONCE b ZINCRBY z 1.5 m"];
        string[] replies = [.. client.Pipeline(writes)];

        Assert.That(client.Pipeline(writes), Is.EqualTo(replies));
        Assert.That(client.Call("ZSCORE z m"), Is.EqualTo(replies[1]));
        Assert.That(cluster[3].Connect().Pipeline($"SELECT {database}", "GET k")[1], Is.EqualTo(value));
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
    [TestCase("RAFT.ONCE t RAFT.TIMEOUT_NOW", "cannot have a token")]
    [TestCase("RAFT.ONCE t RAFT.RESTORE ABORT", "cannot have a token")]
    [TestCase("RAFT.ONCE t MULTI", "cannot have a token")]
    [TestCase("RAFT.ONCE t NOTHING n", "unknown command 'NOTHING'")]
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

    [TestCase(255, "INCR n", "1")]
    [TestCase(256, "INCR n", "-ERR a token has 1 to 255 bytes")]
    [TestCase(1, "LESS n", "-1")]
    [TestCase(1, "CONFIG GET port", "[port, 6379]")]
    [TestCase(1, "RAFT.CONFIG GET election-timeout", "[election-timeout, 1000]")]
    public void ARetry_GetsTheSameReply(int tokenLength, string command, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = 1, Options = "--rename-command DECR LESS" });
        string request = $"RAFT.ONCE {new string('t', tokenLength)} {command}";

        Assert.That(cluster[1].Connect().Pipeline(request, request), Is.All.EqualTo(reply));
    }

    [TestCase("ZINCRBY z 1.5 m", ",1.5\r\n", "$3\r\n1.5\r\n")]
    [TestCase("BLPOP jobs 0.01", "_\r\n", "-1\r\n")]
    public void AReplyInResp3_IsRepeatedInTheProtocolOfTheRetry(string command, string resp3, string resp2)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        string Send(int protocol)
        {
            using SimulatedClient client = cluster[2].Connect();
            client.Call($"HELLO {protocol}");
            client.Send($"RAFT.ONCE t {command}");
            return System.Text.Encoding.ASCII.GetString(client.ReadReply().Raw);
        }

        Assert.That(Send(3), Is.EqualTo(resp3));
        cluster[1].Call("RPUSH jobs a");
        Assert.That(Send(3), Is.EqualTo(resp3));
        Assert.That(Send(2), Does.EndWith(resp2));
    }

    [Test]
    public void AWaiterThatFindsNothingAndBlocksAgain_KeepsItsToken()
    {
        const string read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].Call("XGROUP CREATE s g $ MKSTREAM");
        foreach (string token in (string[])["first", "second"])
        {
            cluster[1].Connect().Send($"RAFT.ONCE {token} {read}");
            cluster.RunFor(50);
        }

        cluster[1].Connect().Pipeline("XADD s 1-1 f v", "XADD s 2-2 f v", "XADD s 3-3 f v");

        Assert.That(cluster[1].Call($"RAFT.ONCE second {read}"), Is.EqualTo("[[s, [[2-2, [f, v]]]]]"));
    }

    [Test]
    public void AWaiterWhoseReplyIsTooLongToStore_IsRecordedOnce()
    {
        const string pop = "RAFT.ONCE t BLPOP jobs 0";
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 8 << 20 });
        using SimulatedClient worker = cluster[1].Connect();
        worker.Send(pop);
        cluster.RunFor(50);
        cluster[1].Call($"RPUSH jobs {new string('x', 300_000)} next");

        Assert.That(worker.Read(), Is.EqualTo($"[jobs, {new string('x', 300_000)}]"));
        Assert.That(worker.Call(pop), Does.StartWith("-ERR it was done, but"));
        Assert.That(cluster[1].Server.Context.Databases.StoredReplies.Count, Is.EqualTo(1));
    }

    [TestCase(GroupVersion.TokensAtHardLimit - 1, "-ERR it was done, but")]
    [TestCase(GroupVersion.TokensAtHardLimit, "[OK, 1, ")]
    public void ARequestWhoseReplyIsTooLongToStore_RunsOnce(int version, string firstReply)
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Memory = 8 << 20 });
        cluster.Form();
        cluster.ApplyAsOf(version);
        using SimulatedClient client = cluster[1].Connect();
        client.Call("SETRANGE k 100000 x");
        string[] lines = ["MULTI", "RAFT.ONCE t", "INCR n", .. Enumerable.Repeat("GET k", 9), "EXEC"];

        Assert.That(client.Pipeline(lines)[^1], Does.StartWith(firstReply));
        Assert.That(client.Pipeline(lines)[^1], Does.StartWith("-ERR it was done, but"));
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
    }

    [TestCase("RAFT.ONCE t INCR n", "SELECT 1;RAFT.ONCE t INCR n")]
    [TestCase("MULTI;RAFT.ONCE t;INCR n;EXEC", "SELECT 1;MULTI;RAFT.ONCE t;INCR n;EXEC")]
    [TestCase("MULTI;RAFT.ONCE t;EVAL \"return redis.call('INCR', 'n')\" 0;EXEC",
        "AUTH guest x;MULTI;RAFT.ONCE t;EVAL \"return redis.call('INCR', 'n')\" 0;EXEC")]
    public void AToken_IsRefused_InAnotherDatabase_OrForTheScriptOfAnotherUser(string first, string second)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        cluster[1].Call("ACL SETUSER guest on nopass ~public* +@all");

        Assert.That(cluster[1].Connect().Pipeline(first.Split(';'))[^1], Is.AnyOf("1", "[OK, 1]"));
        Assert.That(cluster[1].Connect().Pipeline(second.Split(';'))[^1], Does.StartWith("-ERR the token"));
    }

    [TestCase("FLUSHALL")]
    [TestCase("SWAPDB 0 1")]
    [TestCase("CONFIG SET maxmemory 1")]
    [TestCase("CONFIG SET once-retention 7200")]
    public void AStoredReply_Outlasts(string command)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

        Assert.That(cluster[1].Connect().Pipeline("SET n 4", "RAFT.ONCE t INCR n", command),
            Is.EqualTo(["OK", "5", "OK"]));
        Assert.That(cluster[1].Call("RAFT.ONCE t INCR n"), Is.EqualTo("5"));
    }

    [Test]
    public void ARequestThatFoundNoMemory_RunsAtItsRetry()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        using SimulatedClient client = cluster[1].Connect();
        client.Call("SET k v");
        client.Call("CONFIG SET maxmemory 1");
        Assert.That(client.Call("RAFT.ONCE t INCR n"), Does.StartWith("-OOM"));

        client.Call("CONFIG SET maxmemory 0");
        Assert.That(client.Call("RAFT.ONCE t INCR n"), Is.EqualTo("1"));
    }

    [Test]
    public void AWaitersToken_IsKnownToANodeThatStartsFromASnapshot()
    {
        const string pop = "RAFT.ONCE t BLPOP jobs 0";
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient worker = cluster[1].Connect();
        worker.Send(pop);
        cluster.RunFor(100);
        cluster[2].Compact();
        cluster[2].Restart();
        cluster.Converge();
        cluster[1].Call("RPUSH jobs a b");

        Assert.That(new[] { worker.Read(), cluster[2].Call(pop) }, Is.All.EqualTo("[jobs, a]"));
        Assert.That(cluster[2].Call("LRANGE jobs 0 -1"), Is.EqualTo("[b]"));
    }

    [Test]
    public void ARetryOfAWaiter_TakesItsPlace()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        using SimulatedClient first = cluster[1].Connect(), retry = cluster[1].Connect();
        foreach (SimulatedClient worker in (SimulatedClient[])[first, retry])
        {
            worker.Send("RAFT.ONCE t BLPOP jobs 0");
            cluster.RunFor(50);
        }

        cluster[1].Call("RPUSH jobs a b");

        Assert.That(first.Read(), Does.StartWith("-UNBLOCKED"));
        Assert.That((retry.Read(), cluster[1].Call("LRANGE jobs 0 -1")), Is.EqualTo(("[jobs, a]", "[b]")));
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
