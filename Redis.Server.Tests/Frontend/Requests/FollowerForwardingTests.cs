using NUnit.Framework;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>raft.follower-proxy: a follower's client sees the same behaviour as the leader's.</summary>
internal sealed class FollowerForwardingTests() : FreshSimulation("--raft.follower-proxy yes")
{
    [Test]
    public void APipeline_IsAnsweredInItsOrder_ErrorsAndLocalCommandsIncluded()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        List<Request> requests = [];
        for (int i = 0; i < 200; i++)
        {
            requests.Add(new Request("SET", "order", $"{i}"));
            requests.Add(new Request("PING", $"local {i}"));
            requests.Add(new Request("GET", "order"));
            requests.Add(new Request("LPUSH", "order", "x"));
            requests.Add(new Request("NONSENSE"));
        }

        Reply[] replies = client.Exchange(requests);
        for (int i = 0; i < 200; i++)
        {
            string[] five = [.. replies.Skip(5 * i).Take(5).Select(ReplyText.Of)];
            Assert.That(five[..3], Is.EqualTo(new[] { "+OK", $"$local {i}", $"${i}" }));
            Assert.That(five[3], Does.StartWith("-WRONGTYPE "), "an error of the leader comes unchanged");
            Assert.That(five[4], Does.StartWith("-ERR unknown command 'NONSENSE'"));
        }

        RaftInfo info = follower.Info();
        Assert.That(info.Number("raft_proxy_reqs"), Is.GreaterThanOrEqualTo(600));
        Assert.That(info.Number("raft_proxy_outstanding_reqs"), Is.Zero);
    }

    /// <summary>Some replies fit in one block and some span many. Frames of many megabytes are not copied.</summary>
    [Test]
    public void LongReplies_ArriveComplete_BetweenShortOnes()
    {
        const int length = 300_000;
        int[] times = [1, 3, 20, 1, 0, 20, 2];
        using SimulatedClient client = Cluster.Followers[0].Connect();
        client.Ask("SET", "long", new string('x', length));
        Reply[] replies = client.Exchange(
            [.. times.Select(count => new Request(["MGET", "none", .. Enumerable.Repeat("long", count)]))]);
        Assert.That(replies.Select(reply => reply.Elements.Count(value => value.Text.Length == length)),
            Is.EqualTo(times));
    }

    [Test]
    public void ATransaction_IsOneEntryAndOneReply()
    {
        using SimulatedClient client = Cluster.Followers[0].Connect();
        long before = SettledIndex();
        Assert.That(client.Ask("MULTI"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("SET", "tx", "1"), Is.EqualTo("+QUEUED"));
        Assert.That(client.Ask("INCR", "tx"), Is.EqualTo("+QUEUED"));
        Assert.That(client.Ask("GET", "tx"), Is.EqualTo("+QUEUED"));
        Assert.That(client.Ask("EXEC"), Is.EqualTo("[+OK, :2, $2]"));
        Assert.That(SettledIndex(), Is.EqualTo(before + 1));
        Assert.That(client.Ask("MULTI"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("NONSENSE"), Does.StartWith("-ERR unknown command"));
        Assert.That(client.Ask("EXEC"), Does.StartWith("-EXECABORT"));
    }

    [Test]
    public void ATransaction_MayContainNodeLocalCommands()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        long before = SettledIndex();
        Reply[] replies = client.Exchange(
        [
            new("SET", "before", "1"), new("MULTI"), new("CLIENT", "SETNAME", "mine"), new("DEL", "mixed"),
            new("RPUSH", "mixed", "a", "b"), new("CLIENT", "GETNAME"),
            new("LRANGE", "mixed", "0", "-1"), new("PING", "here"), new("CONFIG", "GET", "port"), new("GET", "mixed"),
            new("EXEC"), new("GET", "before"),
        ]);
        Assert.That(ReplyText.Of(replies[^2]),
            Does.Match($"^\\[\\+OK, :[01], :2, \\$mine, \\[\\$a, \\$b\\], \\$here, \\[\\$port, \\${SimulatedNode.Port}\\], -WRONGTYPE [^,]*\\]$"));
        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("$1"));
        Assert.That(SettledIndex(), Is.EqualTo(before + 2));

        Assert.That(client.Ask("HELLO", "3"), Does.StartWith("%["));
        replies = client.Exchange(
            [new("MULTI"), new("PING"), new("CONFIG", "GET", "port"), new("HGETALL", "nothing"), new("GET", "nothing"),
                new("ECHO", "end"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[^1]),
            Is.EqualTo($"[+PONG, %[$port, ${SimulatedNode.Port}], %[], (nil), $end]"));
        replies = client.Exchange([new("MULTI"), new("PING"), new("ECHO", "alone"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("[+PONG, $alone]"));

        using SimulatedClient other = follower.Connect();
        Assert.That(client.Ask("WATCH", "mixed"), Is.EqualTo("+OK"));
        Assert.That(other.Ask("DEL", "mixed"), Is.EqualTo(":1"));
        replies = client.Exchange(
            [new("MULTI"), new("CLIENT", "SETNAME", "other"), new("SET", "mixed", "1"), new("EXEC"),
                new("CLIENT", "GETNAME")]);
        Assert.That(ReplyText.Of(replies[^2]), Is.EqualTo("(nil)"));
        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo("$mine"),
            "what does not take place does not take place here either");
    }

    [Test]
    public void Scripts_RunAtTheLeader()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        string sha = client.Ask("SCRIPT", "LOAD", "return redis.call('INCRBY', KEYS[1], ARGV[1])")[1..];
        string library =
            "#!lua name=proxied\nredis.register_function('proxied_get', function(keys) return redis.call('GET', keys[1]) end)";
        Assert.That(client.Ask("FUNCTION", "LOAD", "REPLACE", library), Is.EqualTo("$proxied"));
        Reply[] replies = client.Exchange(
        [
            new("EVALSHA", sha, "1", "script", "5"), new("EVAL", "return redis.call('INCR', KEYS[1])", "1", "script"),
            new("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "script"),
            new("FCALL", "proxied_get", "1", "script"), new("EVAL", "return redis.error_reply('ERR mine')", "0"),
            new("EVALSHA", new string('0', 40), "0"), new("GET", "script"),
        ]);
        Assert.That(replies.Select(ReplyText.Of).Take(4), Is.EqualTo(new[] { ":5", ":6", "$6", "$6" }));
        Assert.That(ReplyText.Of(replies[4]), Does.StartWith("-ERR mine"));
        Assert.That(ReplyText.Of(replies[5]), Does.StartWith("-NOSCRIPT"));
        Assert.That(ReplyText.Of(replies[6]), Is.EqualTo("$6"));
    }

    [Test]
    public void Wait_CountsTheLeadersFollowers()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        using SimulatedClient other = follower.Connect();
        Reply[] replies = client.Exchange(
            [new("SET", "a", "1"), new("WAIT", "2", "0"), new("WAITAOF", "1", "2", "0"), new("WAIT", "x", "0"),
                new("MULTI"), new("INCR", "a"), new("WAIT", "0", "0"), new("PING", "here"), new("EXEC")]);
        Assert.That(replies.Take(4).Select(ReplyText.Of),
            Is.EqualTo(new[] { "+OK", ":2", "[:1, :2]", "-ERR value is not an integer or out of range" }));
        Assert.That(ReplyText.Of(replies[^1]), Does.Match(@"^\[:2, :[012], \$here\]$"));

        string id = client.Ask("CLIENT", "ID")[1..];
        client.Send(new Request("WAIT", "3", "0"), new Request("GET", "a"));
        Poll("the wait to end", () =>
            other.Ask("CLIENT", "UNBLOCK", id, "ERROR") == ":1");
        Assert.That(client.ReadReplies(2).Select(ReplyText.Of),
            Is.EqualTo(new[] { "-UNBLOCKED client unblocked via CLIENT UNBLOCK", "$2" }));
    }

    [Test]
    public void RequestsAfterABlockedCommand_KeepTheirOrder()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        using SimulatedClient other = follower.Connect();
        client.Send(
            "BLPOP order-queue 0", "PING local", "SET order-key after", "BRPOP order-queue 0.05", "GET order-key");
        WaitForBlocked(follower, 1);
        Assert.That(other.Ask("EXISTS", "order-key"), Is.EqualTo(":0"), "nothing behind it has begun");
        Assert.That(other.Ask("RPUSH", "order-queue", "one"), Is.EqualTo(":1"));
        Assert.That(client.ReadReplies(5).Select(ReplyText.Of),
            Is.EqualTo(new[] { "[$order-queue, $one]", "$local", "+OK", "(nil)", "$after" }));
        Assert.That(other.Ask("DEL", "order-key"), Is.EqualTo(":1"));
    }

    [Test]
    public void Watch_SeesChangesMadeThroughAnyNode()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient other = leader.Connect();
        Assert.That(Transact(client, "watched", () => ""), Is.EqualTo("[+OK]"));
        Assert.That(Transact(client, "watched", () => other.Ask("SET", "watched", "other")),
            Is.EqualTo("(nil)"));
        Assert.That(Transact(client, "watched", () => client.Ask("SET", "watched", "itself")),
            Is.EqualTo("(nil)"));
        Assert.That(Transact(client, "watched", () =>
        {
            client.Ask("UNWATCH");
            return other.Ask("SET", "watched", "other");
        }), Is.EqualTo("[+OK]"));
        Assert.That(Transact(client, "watched", () => other.Ask("SET", "another", "key")),
            Is.EqualTo("[+OK]"), "an earlier watch does not linger");
        Assert.That(Transact(client, "watched", () =>
        {
            Assert.That(other.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("+OK"));
            Assert.That(Cluster.Leader, Is.Not.SameAs(leader));
            return "";
        }), Is.EqualTo("[+OK]"), "who leads makes no difference");
    }

    [Test]
    public void ALeadersDeath_IsOnlyAPause_AlsoForBlockedClients()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient first = follower.Connect();
        using SimulatedClient second = follower.Connect();
        using SimulatedClient idle = follower.Connect();
        first.Send(new Request("BLPOP", "late", "0"));
        WaitForBlocked(follower, 1);
        second.Send(new Request("BLPOP", "late", "0"));
        WaitForBlocked(follower, 2);
        leader.Crash();
        Assert.That(idle.Ask("SET", "during", "the election"), Is.EqualTo("+OK"));
        Assert.That(idle.Ask("RPUSH", "late", "one", "two"), Is.EqualTo(":2"));
        Assert.That(ReplyText.Of(first.ReadReply()), Is.EqualTo("[$late, $one]"));
        Assert.That(ReplyText.Of(second.ReadReply()), Is.EqualTo("[$late, $two]"));

        SimulatedNode last = Cluster.Nodes.First(node => node.IsUp && node != follower);
        Assert.That(idle.Ask("CONFIG", "SET", "raft.proxy-response-timeout", "300"), Is.EqualTo("+OK"));
        last.Crash();
        Poll("it to give up", () =>
            follower.Ask("GET", "during") == "-CLUSTERDOWN No raft leader");
        Assert.That(idle.Ask("PING"), Is.EqualTo("+PONG"));
    }

    [Test]
    public void ADeposedLeader_KeepsItsClients()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient waiting = leader.Connect();
        waiting.Send(new Request("BLPOP", "handed over", "0"));
        WaitForBlocked(leader, 1);
        Assert.That(leader.Ask("RAFT.TRANSFER_LEADER", "2"), Is.EqualTo("+OK"));
        Assert.That(leader.Ask("RPUSH", "handed over", "one"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$handed over, $one]"));
    }

    [Test]
    public void AnUnresponsiveLeader_IsReplaced_AndKeepsItsClientsWhenItResumes()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        using SimulatedClient frozen = leader.Connect();
        using SimulatedClient waiting = leader.Connect();
        Assert.That(client.Ask("SET", "silent", "1"), Is.EqualTo("+OK"));
        waiting.Send(new Request("BLPOP", "silent list", "0"));
        WaitForBlocked(leader, 1);
        leader.Pause();
        frozen.Send("INCR silent", "GET silent");
        Assert.That(client.Ask("INCR", "silent"), Is.EqualTo(":2"));
        leader.Pause(false);

        Assert.That(frozen.ReadReplies(2).Select(ReplyText.Of), Is.EqualTo(new[] { ":3", "$3" }));
        Assert.That(client.Ask("RPUSH", "silent list", "one"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$silent list, $one]"));
    }

    /// <summary>A job popped for a disconnected client would be lost.</summary>
    [Test]
    public void BlockedClientsOfADeadNode_AreRemoved()
    {
        SimulatedNode leader = Cluster.Leader;
        foreach (SimulatedNode dying in new[] { Cluster.Followers[0], leader })
        {
            SimulatedNode living = Cluster.Nodes.First(node => node.IsUp && node != dying);
            using SimulatedClient waiting = dying.Connect();
            waiting.Send(new Request("BLPOP", "jobs", "0"));
            WaitForBlocked(dying, 1);
            dying.Crash();
            Poll("its end to be noticed", () =>
                living.Ask("INFO", "raft").Contains("disconnected", StringComparison.Ordinal));
            for (int job = 0; job < 3; job++)
                Assert.That(living.Ask("RPUSH", "jobs", $"{job}"), Does.StartWith(":"));

            Assert.That(living.Ask("LLEN", "jobs"), Is.EqualTo(":3"));
            Assert.That(living.Ask("DEL", "jobs"), Is.EqualTo(":1"));
            dying.Start();
            Cluster.RunUntil(() => dying.IsLoaded);
            Cluster.Converge();
        }
    }

    [Test]
    public void EachClient_HasItsOwnProtocol()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient old = follower.Connect();
        using SimulatedClient young = follower.Connect();
        Assert.That(young.Ask("HELLO", "3"), Does.StartWith("%["));
        Assert.That(old.Ask("HSET", "protocol", "a", "1"), Is.EqualTo(":1"));
        Assert.That(young.Exchange([new("HGETALL", "protocol")])[0].Kind, Is.EqualTo('%'));
        Assert.That(old.Exchange([new("HGETALL", "protocol")])[0].Kind, Is.EqualTo('*'));
        Assert.That(young.Ask("HELLO", "2"), Does.StartWith("["));
        Assert.That(young.Exchange([new("HGETALL", "protocol")])[0].Kind, Is.EqualTo('*'));
    }

    [Test]
    public void ABlockedClient_CanBeServed_Unblocked_OrDisconnected()
    {
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient waiting = follower.Connect();
        using SimulatedClient other = follower.Connect();
        string id = waiting.Ask("CLIENT", "ID")[1..];

        waiting.Send(new Request("BLPOP", "queue", "0"));
        WaitForBlocked(follower, 1);
        Assert.That(other.Ask("RPUSH", "queue", "one"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$queue, $one]"));

        waiting.Send(new Request("BLPOP", "queue", "0"));
        WaitForBlocked(follower, 1);
        Assert.That(other.Ask("CLIENT", "UNBLOCK", id, "ERROR"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(waiting.ReadReply()),
            Is.EqualTo("-UNBLOCKED client unblocked via CLIENT UNBLOCK"));

        waiting.Send(
            new Request("BLPOP", "queue", "0"), new Request("RPUSH", "queue", "behind"));
        WaitForBlocked(follower, 1);
        waiting.Dispose();
        WaitForBlocked(follower, 0);
        Poll("the follower to have forgotten it",
            () => !other.Ask("CLIENT", "LIST").Contains($"id={id} addr=", StringComparison.Ordinal));
        Assert.That(other.Ask("RPUSH", "queue", "two"), Is.EqualTo(":1"), "what stood behind is not run");
        Assert.That(other.Ask("LLEN", "queue"), Is.EqualTo(":1"), "nobody took it who is gone");
        Assert.That(other.Ask("DEL", "queue"), Is.EqualTo(":1"));
    }

    private static string Transact(SimulatedClient client, string key, Func<string> meanwhile)
    {
        Assert.That(client.Ask("WATCH", key), Is.EqualTo("+OK"));
        meanwhile();
        Assert.That(client.Ask("MULTI"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("SET", key, "mine"), Is.EqualTo("+QUEUED"));
        return client.Ask("EXEC");
    }
}
