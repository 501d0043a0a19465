using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>After a move, each reply is one that a Redis could give which has only paused.</summary>
internal sealed class RecoveryTests : ProxySimulation
{
    private const string Counts = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 n";
    private const string Reads = "EVAL \"return redis.call('GET', KEYS[1])\" 1 n";

    [TestCase("LRANGE k 0 -1", "DEL other k", "[a]")]
    [TestCase("EXISTS other k", "LPOP k", "1")]
    [TestCase("LLEN k", "EVAL \"redis.call('DEL', 'k')\" 0", "1")]
    [TestCase("LLEN k", "RAFT.ONCE mine DEL k", "1")]
    [TestCase("TTL k", "EXPIRE k 100", "-1")]
    [TestCase("DBSIZE", "SET other x", Overtaken)]
    public void AResentRead_DoesNotSeeALaterWrite(string read, string write, string reply)
    {
        SimulatedClient client = Connect("RPUSH k a");
        SendAndCrash(client, read, write, "PING");
        Assert.That(client.Read(), Does.StartWith(reply));
        Assert.That(client.Read(), Does.Not.StartWith("-"));
        Assert.That(client.Read(), Is.EqualTo("PONG"));
    }

    [TestCase("TIME")]
    [TestCase("MULTI,GET k,TIME,EXEC")]
    public void Time_Fails_OnlyIfALaterWriteHasRun(string read)
    {
        string[] calls = read.Split(',');
        SimulatedClient client = Connect();
        SendAndCrash(client, [.. calls, "INCR n", .. calls]);

        Assert.That(Read(client, calls.Length)[^1], Does.StartWith(Overtaken));
        Assert.That(client.Read(), Is.EqualTo("1"));
        Assert.That(Read(client, calls.Length), Has.None.Contain("-"));
    }

    [Test]
    public void TheTimeOfAResentScript_IsNotLaterThanTheWriteThatFollowedIt()
    {
        const string milliseconds = "local t = redis.call('TIME') return t[1] * 1000 + math.floor(t[2] / 1000)";
        SimulatedClient client = Connect();
        SendUnanswered(client, $"EVAL_RO \"{milliseconds}\" 0", "XADD s * f v");
        Cluster.Leader.Call("EVAL \"redis.call('SET', 'k', 1) return redis.call('TIME')\" 0");
        Node.Crash();

        string time = client.Read();
        Assert.That(client.Read(), Is.EqualTo($"{time}-0"));
    }

    [Test]
    public void AReadUnderALock_DoesNotSeeTheNextOwner_AlsoAfterASecondFailure([Values] bool failsTwice)
    {
        SimulatedClient client = Connect("MSET data mine lock me");
        SendUnanswered(client, "GET data", "DEL lock", "GET data");
        Cluster.Leader.Call("SET data theirs");
        long index = Cluster.Leader.LastIndex;
        Node.Crash();
        if (failsTwice)
        {
            Cluster.RunUntil(() => Cluster.Leader.LastIndex > index);
            Proxy.ResetLinks(Node);
        }

        Assert.That(Read(client, 3), Is.EqualTo(["mine", "1", "theirs"]));
    }

    /// <summary>
    /// The next link fails after each number of requests, or of lines of replies. With a watched key, the move also has
    /// to restore a subscription and the watch.
    /// </summary>
    [Test]
    public void ASecondFailure_AtAnyStageOfAMove_ChangesNoReply(
        [Range(2, 5)] int length, [Values] LinkUnit unit, [Values(null, "data", "other")] string? watched)
    {
        const string message = "[message, a, after]";
        string[] calls = ["GET data", "DEL lock", "GET data", "INCR n", "GET data"];
        string[] replies = ["mine", "1", length > 3 ? "mine" : "theirs", "1", "theirs"];
        List<string> expected = [.. replies[..length]];
        string[] state = watched is null ? [] : ["HELLO 3", "SUBSCRIBE a", $"WATCH {watched}"];
        if (watched is not null)
            expected.Insert(length / 2 * 2, message); // after the last write

        int limit = 0;
        for (; Proxy.ExceededLinks == limit; limit++)
        {
            using SimulatedClient client = Connect(["MSET data mine lock me n 0", .. state]);
            SendUnanswered(client, calls[..length]);
            Cluster.Leader.Call("SET data theirs");
            Cluster.Leader.Call("PUBLISH a after");
            Proxy.LimitLinks(unit, limit);
            Proxy.ResetLinks(Node);
            Proxy.Heal();

            Assert.That(Read(client, expected.Count), Is.EqualTo(expected), $"after {limit}");
            Proxy.EndLinkLimits();
            Assert.That(client.Pipeline("MULTI", "GET n", "EXEC")[^1],
                Is.EqualTo(watched == "data" ? "nil" : $"[{length / 4}]"), $"after {limit}");
        }

        Assert.That(limit, Is.GreaterThan(length + 2));
    }

    [Test]
    public void TransactionsAndScriptsThatOnlyRead_GetTheValuesOfTheirPlace()
    {
        SimulatedClient client = Connect("SET n 0", Reads, Reads);
        SendAndCrash(client, Reads, Counts, "MULTI", "GET n", "PING", "EXEC", "MULTI", "INCR n", "EXEC", Reads);
        Assert.That(Read(client, 10),
            Is.EqualTo(["0", "1", "OK", "QUEUED", "QUEUED", "[1, PONG]", "OK", "QUEUED", "[2]", "2"]));
    }

    [Test]
    public void WritesThatAFrozenNodeHasNotRun_RunOnce_AndInOrder()
    {
        SimulatedClient client = Connect();
        SimulatedNode frozen = Node;
        frozen.Pause();
        string[] replies = client.Pipeline(
            "RPUSH l a", "LLEN l", "MULTI", "TIME", "RPUSH l b", "EXEC", "RAFT.ONCE mine RPUSH l c", "RPUSH l d");
        frozen.Pause(false);
        Cluster.RunFor(3000);
        Assert.That(replies, Has.None.StartWith("-"));
        Assert.That(client.Call("LRANGE l 0 -1"), Is.EqualTo("[a, b, c, d]"));
    }

    [Test]
    public void ARefusedWrite_DoesNotRunAfterTheWriteThatFollowedIt(
        [Values("SET k new", "MULTI,SET k new,EXEC")] string write)
    {
        SimulatedClient client = Connect("SET k old", "CONFIG SET maxmemory 1");
        string[] calls = [.. write.Split(','), "DEL k"];
        SendUnanswered(client, calls);
        Assert.That(Cluster.Leader.Call("CONFIG SET maxmemory 0"), Is.EqualTo("OK"));
        Node.Crash();

        Assert.That(Read(client, calls.Length)[^2..], Is.EqualTo([NoEffect, "1"]));
        Assert.That(client.Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void AWriteThatWasForbidden_DoesNotRunAfterTheWriteThatFollowedIt()
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@all -setex");
        SimulatedClient client = Connect("AUTH app x");
        SendUnanswered(client, "SETEX k 600 first", "SET k second");
        Cluster.Leader.Call("ACL SETUSER app +setex");
        Node.Crash();
        Assert.That(Read(client, 2), Is.EqualTo([NoEffect, "OK"]));
        Assert.That(client.Call("GET k"), Is.EqualTo("second"));
    }

    [Test]
    public void AScriptWhoseNoScriptWasLost_DoesNotRunAfterItsLoad([Values] bool isAtLeader)
    {
        const string source = "\"return redis.call('INCR', KEYS[1])\"";
        string digest = Cluster.Leader.Call($"SCRIPT LOAD {source}");
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@scripting +@string");
        Proxy = new SimulatedProxy(Cluster, null, isAtLeader ? 1 : 2, 3);
        SimulatedClient client = Connect("AUTH app x", "SCRIPT FLUSH");
        SendAndCrash(client, "INCR m", $"EVALSHA {digest} 1 n", $"SCRIPT LOAD {source}", "SET n 5");

        Assert.That(Read(client, 4),
            Is.EqualTo(["1", "-NOSCRIPT No matching script. Please use EVAL.", digest, "OK"]));
        Assert.That(client.Call("GET n"), Is.EqualTo("5"));
    }

    [Test]
    public void AWriteWhoseErrorWasLost_Runs_IfNoWriteHasFollowedIt()
    {
        SimulatedClient client = Connect("CONFIG SET maxmemory 1");
        SendUnanswered(client, "INCR n");
        Cluster.Leader.Call("CONFIG SET maxmemory 0");
        Node.Crash();
        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void WritesThatHaveRun_GetTheirReplies_AlthoughTheMemoryIsFullByThen()
    {
        SimulatedClient client = Connect();
        SendUnanswered(client, "INCR n", "MULTI", "INCR n", "EXEC");
        Cluster.Leader.Call("CONFIG SET maxmemory 1");
        Node.Crash();
        Assert.That(Read(client, 4), Is.EqualTo(["1", "OK", "QUEUED", "[2]"]));
    }

    /// <summary>The node fails after some of the calls are answered, and with the others sent or not.</summary>
    [Test]
    public void AWatchedTransaction_GetsItsRealOutcome(
        [Range(0, 5)] int answered, [Values] bool isRestSent, [Values(2, 3)] int protocol)
    {
        string[] calls = ["WATCH n", "GET n", "MULTI", "INCR n", "UNWATCH", "EXEC"];
        SimulatedClient client = Connect([$"HELLO {protocol}", "SET n 1", .. calls[..answered]]);
        Cluster.Leader.Call("SET n 5 NX");
        if (isRestSent)
            SendUnanswered(client, calls[answered..]);

        Node.Crash();
        if (!isRestSent)
            client.Send(calls[answered..]);

        string[] replies = ["OK", "1", "OK", "QUEUED", "QUEUED", "[2, OK]"];
        Assert.That(Read(client, calls.Length - answered), Is.EqualTo(replies[answered..]));
        Assert.That(client.Pipeline("WATCH n", "MULTI", "INCR n", "EXEC")[^1], Is.EqualTo("[3]"));
    }

    /// <summary>The node fails once so many of the calls are answered; with 6, it does not fail.</summary>
    [Test]
    public void AClientsTokenAfterWatch_IsRefused_AsAtANode([Range(0, 6)] int answered)
    {
        string[] calls = ["WATCH n", "MULTI", "RAFT.ONCE t", "INCR n", "EXEC", "GET n"];
        string[] atNode = Cluster.Leader.Connect().Pipeline(calls);
        SimulatedClient client = Connect();
        string[] replies = [.. calls[..answered].Select(call => client.Call(call))];
        if (answered < calls.Length)
            SendAndCrash(client, calls[answered..]);

        Assert.That(replies.Concat(Read(client, calls.Length - answered)), Is.EqualTo(atNode));
        Assert.That(atNode[2], Does.Contain("cannot depend on WATCH"));
    }

    [Test]
    public void AClientsToken_Works_OnceTheWatchHasEnded(
        [Values("UNWATCH", "MULTI,DISCARD", "MULTI,EXEC", "RESET")] string end)
    {
        string[] calls = ["MULTI", "RAFT.ONCE t", "INCR n", "EXEC"];
        SimulatedClient client = Connect(["WATCH n", .. end.Split(','), .. calls[..^1]]);
        SendAndCrash(client, "EXEC");
        Assert.That(client.Read(), Is.EqualTo("[OK, 1]"));
        Assert.That(client.Pipeline(calls)[^1], Is.EqualTo("[OK, 1]"));
    }

    [Test]
    public void AClientsToken_CoversACommandForOperators_WithoutAnotherWrite([Values] bool isTokenFirst)
    {
        string[] queued = isTokenFirst ? ["RAFT.ONCE t", "ACL SETUSER app on"] : ["ACL SETUSER app on", "RAFT.ONCE t"];
        SimulatedClient client = Connect(["MULTI", .. queued]);
        SendUnanswered(client, "EXEC");
        Assert.That(Cluster.Leader.Call("ACL DELUSER app"), Is.EqualTo("1"));
        Node.Crash();

        Assert.That(client.Read(), Is.EqualTo("[OK, OK]"));
        Assert.That(client.Call("ACL USERS"), Is.EqualTo("[default]"));
    }

    [Test]
    public void AChangeOfAWatchedKey_AbortsTheTransaction_AtTheNextNode([Values] bool isInOtherDatabase)
    {
        SimulatedClient client = Connect("WATCH n", isInOtherDatabase ? "SELECT 1" : "PING", "WATCH m");
        Node.Pause();
        Cluster.Leader.Call("SET n 5");
        Assert.That(client.Pipeline("MULTI", "INCR m", "EXEC", "GET m"), Is.EqualTo(["OK", "QUEUED", "nil", "nil"]));
        Assert.That(client.Call("CLIENT INFO"), Does.Contain(isInOtherDatabase ? " db=1 " : " db=0 "));
    }

    [Test]
    public void AnAbortedTransaction_GetsAnError_IfTheReplyToItsWatchIsLostToo_AndALaterWriteHasRun(
        [Values(2, 3)] int protocol, [Values("INCR n", Counts)] string write)
    {
        SimulatedClient client = Connect($"HELLO {protocol}");
        SendUnanswered(client, "WATCH n");
        Cluster.Leader.Call("SET n 5");
        Cluster.RunFor(60);

        SendAndCrash(client, "MULTI", write, "EXEC", "INCR m");

        string[] replies = [.. Read(client, 5)];
        Assert.That(replies[..3], Is.EqualTo(["OK", "OK", "QUEUED"]));
        Assert.That(replies[3], Does.Contain("TRYAGAIN the node did not answer, and the request has had no effect"));
        Assert.That(replies[4], Is.EqualTo("1"));
        Assert.That(client.Pipeline("WATCH n", "MULTI", write, "EXEC")[^1], Is.EqualTo("[6]"));
    }

    [Test]
    public void ARepeatedWatch_KeepsItsFirstPosition_ThroughEachMove(
        [Values("WATCH n", "WATCH n m")] string again, [Values] bool isChanged, [Range(0, 1)] int movesBetween)
    {
        SimulatedClient client = Connect("SET n 1", "WATCH n");
        Cluster.Leader.Call(isChanged ? "SET n 5" : "SET other 5");
        if (movesBetween > 0)
            Proxy.ResetLinks(Node);

        Assert.That(client.Call(again), Is.EqualTo("OK"));
        Node.Crash();

        Assert.That(client.Pipeline("MULTI", "INCR n", "EXEC")[^1], Is.EqualTo(isChanged ? "nil" : "[2]"));
    }

    [Test]
    public void AWatchThatHasEnded_IsNotCarried([Values("UNWATCH", "MULTI,DISCARD", "MULTI,EXEC", "RESET")] string end)
    {
        SimulatedClient client = Connect(["WATCH n", .. end.Split(','), "SET n 1"]);
        Node.Crash();
        Assert.That(client.Pipeline("MULTI", "INCR n", "EXEC")[^1], Is.EqualTo("[2]"));
    }

    [Test]
    public void ACache_IsFlushed_AfterTheOldValuesThatItGets()
    {
        SimulatedClient client = Connect("HELLO 3", "SET k old", "CLIENT TRACKING on");
        SendUnanswered(client, "GET k", "INCR n");
        Cluster.Leader.Call("SET k new");
        Node.Crash();
        Assert.That(Read(client, 4), Is.EqualTo(["[invalidate, nil]", "old", "1", "[invalidate, nil]"]));
    }

    [Test]
    public void AClientWithOptionalTracking_Moves_AndKeepsItsMode([Values("OPTIN", "OPTOUT")] string mode)
    {
        SimulatedClient client = Connect("HELLO 3", $"CLIENT TRACKING on {mode}");
        Node.Stop();
        Assert.That(client.Read(), Is.EqualTo("[invalidate, nil]"));

        string caching = mode == "OPTIN" ? "CLIENT CACHING yes" : "CLIENT CACHING no";
        Assert.That(client.Pipeline(caching, "GET a", "GET b"), Is.EqualTo(["OK", "nil", "nil"]));
        Cluster.Leader.Call("MSET a 1 b 1");
        Assert.That(client.Read(), Is.EqualTo(mode == "OPTIN" ? "[invalidate, [a]]" : "[invalidate, [b]]"));
        Assert.That(client.Call("PING"), Is.EqualTo("PONG"));
    }

    /// <summary>These are the calls of rueidis. The node fails once so many of them are answered.</summary>
    [Test]
    public void AValueThatWasOptedIn_IsInvalidated([Range(0, 4)] int answered, [Values] bool isRestSent)
    {
        string[] calls = ["CLIENT CACHING yes", "MULTI", "PTTL k", "GET k", "EXEC"];
        SimulatedClient client = Connect(["HELLO 3", "SET k old", "CLIENT TRACKING on OPTIN", .. calls[..answered]]);
        if (isRestSent)
            SendUnanswered(client, calls[answered..]);

        Node.Crash();
        Assert.That(client.Read(), Is.EqualTo("[invalidate, nil]"));
        if (!isRestSent)
            client.Send(calls[answered..]);

        Assert.That(Read(client, calls.Length - answered)[^1], Is.EqualTo("[-1, old]"));
        Cluster.Leader.Call("SET k new");
        Assert.That(client.Read(), Is.EqualTo(answered == 0 ? "[invalidate, [k]]" : "[invalidate, nil]"));
    }

    /// <summary>A large value that has changed is in no journal, so only the old node can answer these reads.</summary>
    [Test]
    public void ACleanStop_FailsNoCall([Values] bool ofLeader, [Values(0, 1, 3)] int delay)
    {
        Proxy = new SimulatedProxy(Cluster, null, ofLeader ? 1 : 2, 3);
        SimulatedClient client = Connect("SETRANGE large 9999 x");
        SimulatedNode stopping = Node;
        for (int round = 0; round < 200; round++)
        {
            client.Send("STRLEN large", "APPEND large x", "WATCH n", "MULTI", "INCR n", "EXEC");
            Cluster.RunFor(delay);
            if (round == 20)
                stopping.Stop();
        }

        for (int n = 1; n <= 200; n++)
        {
            string[] expected = [$"{9999 + n}", $"{10_000 + n}", "OK", "OK", "QUEUED", $"[{n}]"];
            Assert.That(TimeOf(() => Assert.That(Read(client, 6), Is.EqualTo(expected))).TotalSeconds, Is.LessThan(1));
        }

        Assert.That(Node, Is.Not.SameAs(stopping));
    }
}
