using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Transactions that are in flight together behave as if each had waited for the one before.</summary>
internal sealed class PipelinedTransactionTests() : FreshSimulation("--raft.proxy-response-timeout 2000")
{
    private const int Timeout = 2000;

    private static readonly ClusterSettings Relaying = new() { Options = "--raft.follower-proxy yes" };

    [TestCase("MULTI; ECHO a; INCR n; EXEC; MULTI; INCR n; ECHO b; EXEC; MULTI; GET n; EXEC", "[a, 1] [2, b] [2]")]
    [TestCase("MULTI; GET n; ECHO a; EXEC; MULTI; INCR n; EXEC; GET n", "[nil, a] [1] 1")]
    [TestCase("MULTI; INCR n; EXEC; MULTI; INCR n; NOSUCH; EXEC; MULTI; INCR n; EXEC", "[1] -ERR -EXECABORT [2]")]
    [TestCase("INCR n; MULTI; SELECT 1; EXEC; INCR n; SELECT 0; GET n", "1 [OK] 1 1")]
    [TestCase("MULTI; INCR n; EXEC; SELECT 1; MULTI; INCR n; EXEC; INCR n", "[1] [1] 2")]
    [TestCase("ACL SETUSER u on >p; MULTI; AUTH u p; EXEC; INCR n", "[OK] -NOPERM")]
    [TestCase("MULTI; ACL SETUSER default -echo; EXEC; ECHO a", "[OK] -NOPERM")]
    [TestCase("MULTI; SELECT 1; INCR n; EXEC; INCR n; GET n", "[OK, 1] 2 2")]
    [TestCase("ACL SETUSER u on >p ~* +get; MULTI; AUTH u p; GET n; EXEC; ECHO a", "[OK, nil] -NOPERM")]
    [TestCase("MULTI; ACL SETUSER default -echo; INCR n; EXEC; ECHO a", "[OK, 1] -NOPERM")]
    [TestCase("WATCH n; INCR n; MULTI; INCR n; EXEC; GET n", "1 nil 1")]
    [TestCase("INCR n; WATCH n; GET n; MULTI; INCR n; EXEC; WATCH n; MULTI; INCR n; EXEC; INCR n", "1 1 [2] [3] 4")]
    [TestCase("WATCH n; UNWATCH; WATCH m; INCR n; MULTI; INCR n; EXEC", "1 [2]")]
    [TestCase("WATCH n; MULTI; DISCARD; WATCH m; WATCH k; INCR k; MULTI; GET n; RAFT EXEC", "1 nil")]
    [TestCase("WATCH n; RESET; INCR n; MULTI; INCR n; EXEC", "RESET 1 [2]")]
    [TestCase("INCR n; CLIENT REPLY skip; INCR n; CLIENT REPLY off; INCR n; CLIENT REPLY on; INCR n", "1 4")]
    public void APipeline_GetsTheRepliesOfRedis(string requests, string expected)
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Send(requests.Split("; "));
        Cluster.RunFor(200);

        Assert.That(Results(client), Is.EqualTo(expected));
        Assert.That(Cluster[2].Server.Context.Databases.Watchers, Is.Zero);
    }

    [TestCase("SCRIPT FLUSH")]
    [TestCase("MULTI; SCRIPT FLUSH; EXEC")]
    [TestCase("MULTI; SCRIPT FLUSH; INCR n; EXEC")]
    public void AScriptThatReads_IsCachedAgainAfterAFlush(string flush)
    {
        using SimulatedClient client = Cluster[2].Connect();
        string digest = client.Call("SCRIPT LOAD 'return 7'");

        Assert.That(client.Pipeline($"{flush}; EVAL 'return 7' 0; EVALSHA {digest} 0".Split("; "))[^1],
            Is.EqualTo("7"));
    }

    [TestCase("MULTI; GET large; INCR n; EXEC")]
    [TestCase("MULTI; GET large; EXEC; INCR n")]
    public void WithLargeReplies_TheyWaitForASlowReader(string requests)
    {
        const int Count = 100;
        using SimulatedClient client = Cluster[2].Connect();
        client.Pipeline("HELLO 2", "CONFIG SET client-output-buffer-limit 'normal 45mb 0 0'");
        client.Call("SETRANGE large 600000 x");
        int replies = 0;
        client.Received = _ => replies++;

        client.PauseReading();
        client.Send(Enumerable.Repeat(requests.Split("; "), Count).SelectMany(lines => lines));
        Cluster.RunFor(500);
        client.PauseReading(isPaused: false);
        Cluster.RunUntil(() => client.IsClosed || replies == 4 * Count);

        Assert.That((client.IsClosed, Cluster[1].Call("GET n")), Is.EqualTo((false, $"{Count}")));
    }

    [Test]
    public void AnAnsweredTransaction_IsNotShownInClientInfo() =>
        Assert.That(Cluster[1].Connect().Pipeline("MULTI", "INCR n", "EXEC", "CLIENT INFO")[^1],
            Does.Contain("flags=N").And.Contain("multi=-1"));

    [Test]
    public void ClientCaching_ConcernsOnlyTheNextRequest()
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Pipeline("HELLO 3", "CLIENT TRACKING on OPTIN");
        client.Send(("GET a; CLIENT CACHING yes; GET b; GET c; CLIENT CACHING yes; MULTI; GET d; EXEC; "
            + "INCR a; INCR b; INCR c; INCR d").Split("; "));
        Cluster.RunFor(200);

        Assert.That(Results(client), Is.EqualTo("nil nil nil [nil] 1 1 [invalidate, [b]] 1 1 [invalidate, [d]]"));
    }

    /// <summary>The first watched EXEC of a cluster needs two entries if another one precedes it.</summary>
    [Test]
    public void TheSecondAttemptOfAnExec_IsNotOvertaken([Range(1, 2)] int node)
    {
        using SimulatedClient client = Cluster[node].Connect();
        client.Call("WATCH n");
        long before = SettledIndex();
        client.Send("SET other v", "MULTI", "INCR n", "EXEC", "GET n", "MULTI", "INCR n", "EXEC");
        Cluster.RunFor(200);

        Assert.That((Results(client), SettledIndex() - before), Is.EqualTo(("[1] 1 [2]", 4)));
    }

    /// <summary>The reply to a new password is delayed, and is recognized by the time of its entry.</summary>
    [Test]
    public void TransactionsInTheMillisecondOfANewPassword_AreAnswered()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Nodes = 1,
            NetworkLatency = TimeSpan.FromMicroseconds(1),
            ThreadLatency = TimeSpan.FromMicroseconds(1),
        });
        using SimulatedClient client = Cluster[1].Connect(), administrator = Cluster[1].Connect();
        Cluster.RunFor(20);
        administrator.Send("ACL SETUSER default >secret");
        Cluster.RunFor(TimeSpan.FromMicroseconds(10));
        client.Send("MULTI", "INCR n", "EXEC", "MULTI", "INCR n", "EXEC");
        Cluster.RunFor(200);

        Assert.That(Results(client), Is.EqualTo("[1] [2]"));
    }

    [Test]
    public void AnElection_KeepsTheirOrder([Range(1, 2)] int node)
    {
        using SimulatedClient client = Cluster[node].Connect();
        for (int i = 0; i < 20; i++)
        {
            client.Send("MULTI", "INCR n", "EXEC", "MULTI", "GET n", "EXEC");
            Cluster.RunFor(TimeSpan.FromMicroseconds(200));
            if (i == 10)
                Cluster.Network.Isolate(1);
        }

        Cluster.RunUntil(() => Cluster.CurrentLeader is { Id: not 1 });
        Cluster.Network.Heal();
        Cluster.RunFor(Timeout);

        Assert.That(Results(client), Is.EqualTo(string.Join(' ', Enumerable.Range(1, 20).Select(n => $"[{n}] [{n}]"))));
    }

    [Test]
    public void InAnOutage_NoTransactionGetsAnError(
        [Range(1, 2)] int node, [Values("GET k", "SET k v")] string plain, [Values] bool isLong)
    {
        using SimulatedClient client = Cluster[node].Connect();
        Cluster.Network.Isolate(node);
        client.Send("MULTI", "GET n", "EXEC", "MULTI", "GET n", "EXEC", plain);
        Cluster.RunFor(20);
        client.Send("MULTI", "INCR n", "EXEC", "MULTI", "GET n", "EXEC", "PING");
        Cluster.RunFor(isLong ? 4 * Timeout : Timeout * 3 / 2);
        Cluster.Network.Heal();
        Cluster.RunFor(Timeout);

        Assert.That(Results(client), isLong ? Is.Empty : Does.StartWith("[nil] [nil] ").And.EndWith(" [1] [1] PONG"));
        Assert.That(client.IsClosed, Is.EqualTo(isLong));
    }

    [Test]
    public void InALongOutage_APopAfterATransactionKeepsItsJob([Values("GET n", "INCR n")] string queued)
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Call("RPUSH q job");
        Cluster.Network.Cut(1, 2);
        Cluster.Network.Cut(3, 2);
        client.Send("MULTI", queued, "EXEC", "SET k v", "LPOP q");
        Cluster.RunFor(4 * Timeout);
        Assert.That(Cluster[1].Call("LLEN q"), Is.EqualTo("0"));
        Cluster.Network.Heal();
        Cluster.RunFor(2 * Timeout);

        Assert.That(Results(client), Does.EndWith("job"));
    }

    /// <summary>The node cannot know yet that the reply has to wait for another group.</summary>
    [Test]
    public void AScriptThatIsLoadedWhileGroupsAreLinked_KeepsItsPlace()
    {
        using SimulatedShards shards = new(Relaying, "0:16383", "");

        Assert.That(SendBeforeApplying(shards, shards.LinkAll, "SCRIPT LOAD 'return 1'; INCR n; WAIT 5 1000"),
            Is.EqualTo("-TIMEOUT 1 2"));
    }

    [TestCase("MULTI; INCR n; ECHO a; EXEC; PING", "[1, a] PONG")]
    [TestCase("WATCH n; GET n; MULTI; INCR n; EXEC; GET n", "nil [1] 1")]
    [TestCase("MULTI; INCR n; EXEC; MULTI; INCR n; EXEC", "-MOVED [1]")]
    public void WhenItsSlotHasJustMoved_ATransactionFollowsUnlessItCouldBeOvertaken(string requests, string expected)
    {
        using SimulatedShards shards = new(Relaying, "1:16383", "0:0");
        shards.LinkAll();
        int slot = Redis.Server.Engine.Formats.KeySlot.Of("n"u8);

        Assert.That(SendBeforeApplying(shards, () => Assert.That(shards.Reshard([slot], to: 1)), requests),
            Is.EqualTo(expected));
    }

    /// <summary>Sends requests to a follower that has yet to apply a change.</summary>
    private static string SendBeforeApplying(SimulatedShards shards, Action change, string requests)
    {
        using SimulatedClient client = shards.Cluster[2].Connect();
        shards.Cluster.RunFor(200);
        client.Node.Server.Host.ApplyLoop.ApplyDelay = TimeSpan.FromSeconds(3);
        change();
        client.Node.Server.Host.ApplyLoop.ApplyDelay = TimeSpan.Zero;
        client.Send(requests.Split("; "));
        shards.Cluster.RunFor(5000);
        return Results(client);
    }

    /// <summary>The replies that have arrived, without OK and QUEUED, and with only the code of an error.</summary>
    private static string Results(SimulatedClient client) => string.Join(' ', client.ReadReplies(client.Available)
        .Select(SimulatedClient.Format)
        .Where(reply => reply is not ("OK" or "QUEUED"))
        .Select(reply => reply[0] == '-' ? reply.Split(' ')[0] : reply));
}
