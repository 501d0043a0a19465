using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>What becomes of the calls in flight when the proxy's node fails.</summary>
internal sealed class ResendTests : ProxySimulation
{
    private const string Counts = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 n";
    private const string Reads = "EVAL \"return redis.call('GET', KEYS[1])\" 1 n";

    [Test]
    public void APipeline_RunsOnce_AndInOrder([Values(2, 3)] int protocol)
    {
        SimulatedClient client = Connect($"HELLO {protocol}", "SELECT 2", "RPUSH jobs a b", "SET other x");
        SendAndCrash(client, "RAFT INCR n", "GET other", "MULTI", "INCR n", "SELECT 3", "INCR m", "EXEC",
            "SELECT 2", Counts, "LPOP jobs", "BLPOP jobs 0", "LLEN jobs");
        Assert.That(Read(client, 12), Is.EqualTo(new[]
            { "1", "x", "OK", "QUEUED", "QUEUED", "QUEUED", "[2, OK, 1]", "OK", "3", "a", "[jobs, b]", "0" }));
        Assert.That(client.Call("GET n"), Is.EqualTo("3"));
    }

    [Test]
    public void AWriteThatRanInAnotherDatabase_HasAnUnknownOutcome()
    {
        SimulatedClient admin = Connect("ACL SETUSER app on nopass ~* +@all -select");
        SimulatedClient client = Connect("AUTH app x");
        SendUnanswered(client, "SELECT 1", "INCR n");
        SendAndCrash(admin, "ACL SETUSER app +select");
        Assert.That(client.Read(), Is.EqualTo("OK"));
        Assert.That(client.Read(), Does.StartWith(Unknown));
    }

    [Test]
    public void ATransactionThatIsTypedSlowly_Continues()
    {
        SimulatedClient client = Connect("MULTI", "INCR n");
        Node.Crash();
        Assert.That(client.Pipeline("INCR n", "EXEC"), Is.EqualTo(new[] { "QUEUED", "[1, 2]" }));
    }

    [Test]
    public void ATransactionWithARefusedCommand_StaysAborted()
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@all -incr");
        SimulatedClient client = Connect("AUTH app x", "MULTI", "SET k v");
        Assert.That(client.Call("INCR n"), Does.StartWith("-NOPERM"));
        Cluster.Leader.Call("ACL SETUSER app +incr");
        Node.Crash();
        Cluster.RunFor(10);
        Assert.That(client.Call("EXEC"), Does.StartWith("-EXECABORT"));
        Assert.That(client.Call("EXISTS k n"), Is.EqualTo("0"));
    }

    [Test]
    public void ATransactionThatCannotRun_IsNotInDoubt([Values("RAFT.ONCE t", "CONFIG RESETSTAT")] string unfenced)
    {
        SimulatedClient client = Connect("MULTI", unfenced);
        Assert.That(client.Call("NOSUCH"), Does.StartWith("-ERR unknown command"));
        SendAndCrash(client, "EXEC");
        Assert.That(client.Read(), Is.EqualTo("-EXECABORT Transaction discarded because of previous errors."));
    }

    [Test]
    public void AScriptThatWasMissing_DoesNotRunWhenItsFrozenNodeResumes()
    {
        const string source = "return redis.call('INCR', 'n')";
        string sha = Cluster.Leader.Call($"SCRIPT LOAD \"{source}\"");
        SimulatedClient client = Connect("SCRIPT FLUSH");
        SimulatedNode frozen = Node;
        frozen.Pause();
        Assert.That(client.Call($"EVALSHA {sha} 0"), Does.StartWith("-NOSCRIPT"));
        Assert.That(client.Call($"EVAL \"{source}\" 0"), Is.EqualTo("1"));
        frozen.Pause(false);
        Cluster.RunFor(3000);
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
    }

    [Test]
    public void AWriteAtAFrozenNode_DoesNotRunAgainWhenItResumes()
    {
        SimulatedClient client = Connect();
        SimulatedNode frozen = Node;
        frozen.Pause();
        Assert.That(client.Call("INCR n"), Is.EqualTo("1"));
        Cluster.RunFor(2000);
        frozen.Pause(false);
        Cluster.RunFor(3000);
        Assert.That(client.Call("GET n"), Is.EqualTo("1"));
    }

    [Test]
    public void AClientsOwnToken_IsNotReleased_IfTheProxyHasResentIt()
    {
        SimulatedClient client = Connect("RAFT.ONCE once INCR other");
        SimulatedNode frozen = Node;
        frozen.Pause();
        Assert.That(client.Pipeline("RAFT.ONCE a INCR n", "MULTI", "INCR n", "RAFT.ONCE b", "EXEC")[^1],
            Is.EqualTo("[2, OK]"));
        Connect("RAFT.RELEASE a b once");
        frozen.Pause(false);
        Cluster.RunFor(3000);
        Assert.That(client.Pipeline("GET n", "RAFT.ONCE a INCR n", "RAFT.ONCE once INCR other"),
            Is.EqualTo(new[] { "2", "1", "2" }));
    }

    [Test]
    public void AnErrorThatSaysNothingOfTheFirstCopy_BecomesUnknown()
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@all");
        SimulatedClient client = Connect("AUTH app x");
        SendUnanswered(client, "INCR n");
        Cluster.Leader.Call("ACL SETUSER app -incr");
        Node.Crash();
        Assert.That(client.Read(), Does.StartWith(Unknown));
    }

    [Test]
    public void Wait_CountsNoCopy_OfAWriteWhoseOutcomeIsUnknown()
    {
        SimulatedClient client = Connect();
        Node.Pause();
        Assert.That(client.Call("ACL SETUSER app"), Does.StartWith(Unknown));
        Assert.That(client.Pipeline("WAIT 1 0", "WAITAOF 1 1 0", "INCR m", "WAIT 1 0"),
            Is.EqualTo(new[] { "0", "[0, 0]", "1", "1" }));
    }

    [Test]
    public void ACommandThatChangesOneNode_IsNotResent()
    {
        SimulatedClient client = Connect();
        SendAndCrash(client, "CONFIG SET slowlog-max-len 7", "PING");
        Assert.That(client.Read(), Does.StartWith(Unknown));
        Assert.That(client.Read(), Is.EqualTo("PONG"));
        Assert.That(client.Call("CONFIG GET slowlog-max-len"), Does.Not.Contain("7"));
    }

    [Test]
    public void AClientWhoseLoginFails_ResendsNothing_AndIsClosed()
    {
        Cluster.Leader.Call("ACL SETUSER app on >old ~* +@all");
        SimulatedClient client = Connect("AUTH app old");
        Cluster.Leader.Call("ACL SETUSER app resetpass >new");
        Node.Pause();
        Assert.That(client.Call("INCR n"), Does.StartWith(Unknown));
        AssertClosed(client);
        Assert.That(Cluster.Leader.Call("GET n"), Is.EqualTo("nil"));
        Assert.That(Proxy.Log, Has.Some.Contain("WRONGPASS").And.None.Contain("old"));
    }

    [Test]
    public void MutedWrites_RunOnce_AndStayMuted()
    {
        SimulatedClient client = Connect();
        SendAndCrash(client, "CLIENT REPLY SKIP", "INCR n", "INCR n", "CLIENT REPLY OFF", "INCR n", "CLIENT REPLY ON");
        Assert.That(Read(client, 2), Is.EqualTo(new[] { "2", "OK" }));
        Assert.That(client.Call("GET n"), Is.EqualTo("3"));
    }

    [Test]
    public void APopThatHasWaitedForHours_GetsTheElementThatWasLostWithItsNode()
    {
        SimulatedClient client = Connect();
        client.Send("BLPOP jobs 0");
        Cluster.RunFor(3000);
        Proxy.ShiftWallClock(TimeSpan.FromHours(3));
        Cluster.RunFor(3000);
        Proxy.LoseReplies(Node);
        Cluster.Leader.Call("RPUSH jobs a b");
        Cluster.RunFor(100);
        Node.Crash();
        Assert.That(client.Read(), Is.EqualTo("[jobs, a]"));
        Assert.That(client.Call("LLEN jobs"), Is.EqualTo("1"));
    }

    [Test]
    public void AToken_IsNotResent_AfterTheMachineWasSuspended()
    {
        SimulatedClient client = Connect();
        SendUnanswered(client, "INCR n");
        Proxy.ShiftWallClock(TimeSpan.FromMinutes(6));
        Node.Crash();
        Assert.That(client.Read(), Does.StartWith(Unknown));
    }

    [Test]
    public void AReadOfAStreamsEnd_MissesNoEntryOfThePause([Values(2, 3)] int protocol, [Values] bool exists)
    {
        SimulatedClient client = Connect($"HELLO {protocol}", exists ? "XADD s 1-1 f old" : "PING");
        client.Send("XREAD BLOCK 0 STREAMS other s $ $");
        Cluster.RunFor(100);
        Node.Pause();
        Cluster.Leader.Call("XADD s 2-1 f new");
        Assert.That(client.Read(), Does.Contain("2-1").And.Not.Contain("1-1"));
    }

    [Test]
    public void ALargeValue_IsSentAgain_IfItsNodeFailsInTheMiddle()
    {
        SimulatedClient client = Connect();
        byte[] request = TestClient.Encode(new Request("APPEND", "k", new string('x', 300_000)));
        client.SendBytes(request.AsMemory(0, 200_000));
        Cluster.RunFor(50);
        Node.Crash();
        Cluster.RunFor(1000);
        client.SendBytes(request.AsMemory(200_000));
        Assert.That(client.Read(), Is.EqualTo("300000"));
    }

    [Test]
    public void ALargeWrite_WhoseReplyIsLost_RunsOnce_AndItsTokenIsReleased()
    {
        string push = $"RPUSH l {new string('x', 70_000)}";
        string empty = StoredBytes(Connect());
        SimulatedClient client = Connect(push);
        Cluster.RunFor(1000);
        Assert.That(StoredBytes(client), Is.EqualTo(empty));
        SendAndCrash(client, push);
        Assert.That(new[] { client.Read(), client.Call("LLEN l") }, Is.All.EqualTo("2"));
    }

    [Test]
    public void ALongReply_ArrivesWhole_AlsoIfItsLinkEndsInTheMiddle([Values(2, 3)] int protocol)
    {
        string value = string.Concat(Enumerable.Range(0, 40_000));
        SimulatedClient client = Connect($"HELLO {protocol}", $"RPUSH l {value} a {value}", $"SET k {value}");
        string[] calls = ["GET k", "LRANGE l 0 -1", "MULTI", "GETEX k", "EXEC", "PING"];
        string[] expected = [value, $"[{value}, a, {value}]", "OK", "QUEUED", $"[{value}]", "PONG"];
        Assert.That(client.Pipeline(calls), Is.EqualTo(expected));

        long before = Cluster.Network.BytesSent(Node.Id, Proxy.Machine.Id);
        client.Send("LRANGE l 0 -1");
        Cluster.RunUntil(() => Cluster.Network.BytesSent(Node.Id, Proxy.Machine.Id) > before + value.Length);
        Proxy.ResetLinks(Node);
        Assert.That(client.Read(), Is.EqualTo(expected[1]));
    }

    [TestCase("BLPOP jobs 5")]
    [TestCase("BLMPOP 5.0 1 jobs LEFT")]
    [TestCase("XREAD BLOCK 5000 STREAMS s $")]
    [TestCase("XREADGROUP GROUP block c BLOCK 5000 STREAMS s >")]
    [TestCase("WAIT 9 5000")]
    public void ABlockingCommand_KeepsItsDeadline(string command)
    {
        SimulatedClient client = Connect("XGROUP CREATE s block $ MKSTREAM");
        TimeSpan start = Cluster.Now;
        client.Send(command);
        for (int i = 0; i < 3; i++)
        {
            Cluster.RunFor(1500);
            Proxy.CloseLinks(Node);
        }

        Assert.That(client.Read(), Is.EqualTo(command[0] == 'W' ? "2" : "nil"));
        Assert.That((Cluster.Now - start).TotalSeconds, Is.InRange(4.99, 5.5));
    }

    [Test]
    public void ALinkThatIsLostAgainAndAgain_IsLoggedOnce()
    {
        SimulatedClient client = Connect();
        for (int i = 1; i <= 5; i++)
        {
            Proxy.LinksTo(Node)[^1].Peer.CloseByKernel();
            Assert.That(client.Call("EXISTS n"), Is.EqualTo("0"));
        }

        Assert.That(Proxy.Log, Has.Exactly(1).Contain("lost again and again"));
    }

    [Test]
    public void AClientThatCaches_GetsAFlush_OrIsClosed()
    {
        SimulatedClient plain = Connect("HELLO 3", "CLIENT TRACKING on", "GET k");
        SimulatedClient resp2 = Connect("CLIENT TRACKING on OPTIN");
        SimulatedClient redirecting = Connect($"CLIENT TRACKING on REDIRECT {Connect().Call("CLIENT ID")}");
        Node.Crash();
        Assert.That(plain.Read(), Is.EqualTo("[invalidate, nil]"));
        Array.ForEach([resp2, redirecting], AssertClosed);
        Assert.That(plain.Call("GET k"), Is.EqualTo("nil"));
        Cluster.Leader.Call("SET k v");
        Assert.That(plain.Read(), Is.EqualTo("[invalidate, [k]]"));
    }

    [Test]
    public void AKilledClient_IsClosed_ButNotOneWhoseLinkIsReset()
    {
        SimulatedClient reset = Connect();
        Proxy.ResetLinks(Node);
        Assert.That(reset.Call("INCR n"), Is.EqualTo("1"));

        SimulatedClient killed = Connect();
        string id = killed.Call("CLIENT ID");
        killed.Send("BLPOP jobs 0");
        Cluster.RunFor(1000);
        Assert.That(reset.Call($"CLIENT KILL ID {id}"), Is.EqualTo("1"));
        Assert.That(reset.Call("RPUSH jobs a"), Is.EqualTo("1"));
        AssertClosed(killed);
        Assert.That(reset.Call("LLEN jobs"), Is.EqualTo("1"));

        Assert.That(reset.Call($"CLIENT KILL ID {reset.Call("CLIENT ID")} SKIPME no"), Is.EqualTo("1"));
        AssertClosed(reset);
    }

    [Test]
    public void AClientOfADeletedUser_IsClosed()
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass ~* +@all");
        SimulatedClient client = Connect("AUTH app x");
        Cluster.Leader.Call("ACL DELUSER app");
        AssertClosed(client);
    }

    [Test]
    public void AnIdleClient_IsClosed_AtTheNodesTimeout()
    {
        Restart("--timeout 2");
        SimulatedClient client = Connect();
        Cluster.RunFor(2000);
        AssertClosed(client);
    }

    [Test]
    public void ACleanStop_IsOnlyAPause([Values] bool ofLeader)
    {
        Proxy = new SimulatedProxy(Cluster, null, ofLeader ? 1 : 2, 3);
        SimulatedClient idle = Connect();
        SimulatedClient worker = Connect();
        SimulatedClient busy = Connect();
        worker.Send("BLPOP jobs 0");
        Cluster.RunFor(100);
        Node.Stop();
        for (int i = 1; i <= 300; i++)
        {
            TimeSpan pause = TimeOf(() => Assert.That(busy.Call("INCR n"), Is.EqualTo($"{i}")));
            Assert.That(pause.TotalSeconds, Is.LessThan(1));
        }

        Cluster.RunFor(2000);
        Assert.That(idle.Call("RPUSH jobs a"), Is.EqualTo("1"));
        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
    }

    [Test]
    public void WithoutForwarding_ThePipelinesFollowTheLeader()
    {
        Restart("--raft.follower-proxy no");
        SimulatedClient client = Connect();
        for (int round = 0; round < 4; round++)
        {
            Cluster.Leader.Connect().Send("RAFT.TRANSFER_LEADER");
            for (int i = 0; i < 20; i++)
            {
                client.Send("INCR n", "GET other", "MULTI", "INCR n", "EXEC");
                Cluster.RunFor(1);
            }

            for (int n = 40 * round + 1; n < 40 * (round + 1); n += 2)
                Assert.That(Read(client, 5), Is.EqualTo(new[] { $"{n}", "nil", "OK", "QUEUED", $"[{n + 1}]" }));

            Cluster.RunFor(500);
        }
    }

    [TestCase("LOADING something")]
    [TestCase("TRYAGAIN")]
    [TestCase("CLUSTERDOWN No raft leader")]
    [TestCase("MOVED 1 10.0.0.1:6379")]
    public void AScriptsOwnError_ReachesTheClient(string error)
    {
        SimulatedClient client = Connect();
        TimeSpan time = TimeOf(() => Assert.That(
            client.Call($"EVAL \"redis.call('INCR', 'n') return {{err = '{error}'}}\" 0"), Is.EqualTo($"-{error}")));
        Assert.That(time.TotalSeconds, Is.LessThan(0.1));
        Assert.That(client.Pipeline($"EVAL \"redis.call('INCR', 'n') return {{err = '{error}'}}\" 0", "GET n"),
            Is.EqualTo([$"-{error}", "2"]));
    }

    [Test]
    public void TheRepliesToItsTokens_AreReleased_AlsoAfterTheClientHasLeft()
    {
        Cluster.Leader.Call("ACL SETUSER app on >secret ~* +@write +@blocking +multi +exec");
        Cluster.Leader.Call("ACL SETUSER admin on nopass ~* +@all");
        SimulatedClient admin = Cluster.Leader.Connect();
        admin.Pipeline("AUTH admin x", "ACL SETUSER default resetpass >unknown");
        string empty = StoredBytes(admin);

        SimulatedClient leaving = Connect("AUTH app secret");
        leaving.Send("INCR n", "MULTI", "INCR n", "EXEC");
        leaving.Dispose();
        Connect("AUTH app secret").Send("INCR n", "BLPOP jobs 0");
        Cluster.RunFor(1000);
        Assert.That(admin.Call("GET n"), Is.EqualTo("3"));
        Assert.That(StoredBytes(admin), Is.EqualTo(empty));

        SimulatedClient own = Connect("AUTH app secret", "RAFT.ONCE mine INCR n");
        Cluster.RunFor(1000);
        Assert.That(own.Call("RAFT.ONCE mine INCR n"), Is.EqualTo("4"));
    }

    [Test]
    public void ALoginThatWasRefusedOnce_ReleasesTokensLater()
    {
        Restart("--requirepass nodes");
        SimulatedClient admin = Cluster.Leader.Connect();
        Assert.That(admin.Pipeline("AUTH nodes", "ACL SETUSER app on >secret ~* +@all"), Is.All.EqualTo("OK"));
        string empty = StoredBytes(admin);
        SimulatedClient client = Connect("AUTH app secret");
        admin.Call("ACL SETUSER app off");
        client.Call("INCR n");
        Cluster.RunFor(2000);
        Assert.That(Proxy.Log, Has.Some.StartWith("Cannot release tokens"));

        admin.Call("ACL SETUSER app on");
        Cluster.RunFor(6000);
        Assert.That(StoredBytes(admin), Is.EqualTo(empty));
    }

    private static string StoredBytes(SimulatedClient client) => client.Call("INFO memory").Split("\r\n")
        .Single(line => line.StartsWith("used_memory_once_answers:", StringComparison.Ordinal));
}
