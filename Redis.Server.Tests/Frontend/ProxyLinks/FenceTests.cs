using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Protocol;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.ProxyLinks;

/// <summary>How a proxy learns which node it has reached, and which of its writes have run.</summary>
internal sealed class FenceTests : LinkSimulation
{
    private const string OfAnother = "-ERR the token belongs to another request";
    private const string NoRation = "-OOM no space to fence a request that is no write of its user";

    private long StoredBytes => Cluster.Leader.Server.Context.Databases.StoredReplies.CountedBytes;

    [Test]
    public void TheGreeting_NamesVersionAndCluster_EvenBeforeALogin()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--requirepass secret" });
        string id = Cluster.Leader.Server.Host.Self.ClusterId;

        Assert.That(ProxyProtocol.GroupVersion, Is.EqualTo(GroupVersion.Fences));
        Assert.That(Cluster.Leader.Connect().Pipeline("RAFT.PROXY 2", Fence("t", "INCR n"))
            .Select(reply => reply[reply.IndexOf(' ', StringComparison.Ordinal)..]), Is.EqualTo(
            [$" locked {GroupVersion.Newest} {id} - leader ready", " Authentication required."]));
    }

    [Test]
    public void ARecoveredCluster_NamesItsOrigin_AlsoAfterARestart()
    {
        SimulatedNode survivor = Cluster[2];
        string lost = survivor.Server.Host.Self.ClusterId;
        Cluster[1].Crash();
        Cluster[3].Crash();
        Assert.That(survivor.Recover().ExitCode, Is.Zero);
        survivor.Start();
        Cluster.RunUntil(() => survivor.IsLoaded && survivor.IsLeader);
        Cluster.ComparesStatesAtEnd = false;

        string[] words = survivor.Call("RAFT.PROXY 2").Split(' ');
        Assert.That(words[3], Is.Not.EqualTo(lost));
        Assert.That(words[4], Is.EqualTo(lost));
    }

    [Test]
    public void AFence_TellsWhetherItsRequestHasRun_AndStopsALateCopy()
    {
        SimulatedClient old = Link(Cluster[2], "RAFT.ONCE a INCR n");
        SimulatedClient next = Link(Cluster[3]);

        Assert.That(next.Pipeline(Fence("b", "INCR n"), Fence("a", "INCR n"), Fence("b", "INCR n")),
            Is.EqualTo(["0", "1", "0"]));
        Assert.That(old.Call("RAFT.ONCE b INCR n"), Is.EqualTo(OfAnother));
        Assert.That(next.Pipeline("RAFT.ONCE a INCR n", "GET n"), Is.EqualTo(["1", "1"]));
        AssertAlike();
    }

    [Test]
    public void AFence_EndsABlockedPop_WhichThenTakesNothing()
    {
        Link(Cluster[2]).Send("RAFT.ONCE t BLPOP jobs 0");
        WaitForBlocked(Cluster[2], 1);

        Assert.That(Link(Cluster[3]).Pipeline(Fence("t", "BLPOP jobs 0"), "RPUSH jobs a", "LLEN jobs"),
            Is.EqualTo(["0", "1", "1"]));
    }

    [Test]
    public void AFence_NeedsNoPermission_AndPassesAPauseOfWrites()
    {
        Cluster.Leader.Call("ACL SETUSER app on nopass");
        SimulatedClient link = Link(Cluster[3], "CLIENT PAUSE 100000 WRITE", "AUTH app x");
        Cluster.Leader.Call("ACL SETUSER other on");

        Assert.That(link.Pipeline(Fence("a", "SET k v"), Fence("b", "NOSUCH k"), Fence("c", "GET", "DEL k")),
            Is.All.EqualTo("0"));
    }

    [Test]
    public void AboveMaxmemory_OnlyARequestThatItsUserMayLog_IsFenced()
    {
        SimulatedClient link = Link(Cluster[3], "ACL SETUSER app on nopass %R~* ~own +@read +eval +set",
            "CONFIG SET maxmemory 1", "AUTH app x");

        Assert.That(link.Pipeline(Fence("a", "SET own v"), Fence("b", "EVAL return 0"),
            Fence("c", "GET k", "SET own v"), Fence("d", "SET k v")), Is.EqualTo(["0", "0", "0", NoRation]));
    }

    [TestCase("SET k v")]
    [TestCase("GET k")]
    [TestCase("NOSUCH")]
    [TestCase("RAFT.RELEASE t")]
    [TestCase("RAFT.ONCE t GET k")]
    [TestCase("RAFT.FENCE t g 1 GET")]
    public void TheFencesOfAUserWhoMayNotWrite_TakeLittleMemory_OnEveryNode(string request)
    {
        SimulatedClient link = Link(Cluster[3], "ACL SETUSER app on nopass ~* +@read", "CONFIG SET maxmemory 1mb",
            "CONFIG SET once-retention 20", "AUTH app x");

        string[] replies = link.Pipeline([.. Enumerable.Range(0, 100).Select(i => Fence($"t{i}", request))]);
        Cluster[2].Compact();
        Cluster[2].Restart();

        Assert.That(replies.Distinct(), Is.EqualTo(["0", NoRation]));
        Assert.That(link.Pipeline(Fence("t0", request), Fence("u", request)), Is.EqualTo(["0", NoRation]));
        Assert.That(StoredBytes, Is.InRange(4000, 4096));
        Assert.That(Cluster.Leader.Call(Fence("w", "SET k v")), Is.EqualTo("0"));
        AssertAlike();
        Cluster.RunFor(21_000);
        Assert.That(link.Call(Fence("u", request)), Is.EqualTo("0"));
    }

    [Test]
    public void AUserWhoHasLostItsRight_LearnsWhatHasRun_AndStopsTheRest()
    {
        SimulatedClient old = Link(Cluster[2], "ACL SETUSER app on nopass ~* +incr", "AUTH app x",
            "RAFT.ONCE a INCR n");
        SimulatedClient next = Link(Cluster[3], "ACL SETUSER app -incr", "AUTH app x");

        Assert.That(next.Pipeline(Fence("b", "INCR n"), Fence("a", "INCR n")), Is.EqualTo(["0", "1"]));
        Cluster[2].Call("ACL SETUSER app +incr");
        Assert.That(old.Call("RAFT.ONCE b INCR n"), Is.EqualTo(OfAnother));
    }

    [Test]
    public void ARelease_WhichNeedsNoPermission_StoresNoToken()
    {
        SimulatedClient link = Link(Cluster[1], "RAFT.ONCE a INCR n", "ACL SETUSER app on nopass", "AUTH app x");

        Assert.That(link.Call("RAFT.ONCE b RAFT.RELEASE a"), Is.EqualTo("OK"));
        Assert.That(StoredBytes, Is.Zero);
    }

    [TestCase("RAFT.FENCE t g 2 GET")]
    [TestCase("RAFT.FENCE t g 0")]
    [TestCase("RAFT.FENCE \"\" g 1 FLUSHALL")]
    public void AMalformedFence_IsAnError(string fence) =>
        Assert.That(Cluster.Leader.Call(fence), Is.EqualTo("-ERR syntax error"));

    [Test]
    public void AFenceThatCannotBeRecorded_Fails()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = 8 << 20 });
        MemoryBudget budget = Cluster[1].Server.Context.Budget;
        SimulatedClient link = Link(Cluster[1]);
        link.Call("EVAL \"for i = 1, 99999 do redis.call('RPUSH', 'filler', string.rep('x', 500)) end\" 0");
        string[] tokens = [.. Enumerable.Range(0, 1000).Select(i => $"{i}".PadLeft(250, 't'))];

        string[] replies = link.Pipeline([.. tokens.Select(token => Fence(token, "DEL k"))]);

        Assert.That((replies[0], budget.HasSpaceForWrite), Is.EqualTo(("0", false)));
        Assert.That(replies[^1], Does.StartWith("-OOM"));
        Assert.That(link.Call("DEL filler"), Is.EqualTo("1"));
        Assert.That(link.Call($"RAFT.ONCE {tokens[^1]} DEL k"), Is.EqualTo("0"));
    }

    [Test]
    public void AnEarlierGroupVersion_RunsNoFence()
    {
        SimulatedClient link = Link(Cluster[1]);
        Cluster.ApplyAsOf(GroupVersion.Fences - 1);

        Assert.That(link.Call(Fence("t", "INCR n")), Does.StartWith("-ERR"));
        Assert.That(link.Call("RAFT.ONCE t INCR n"), Is.EqualTo("1"));
    }

    [Test]
    public void ATransactionWithLocalCommands_HasAToken_AndAllNodesStoreTheSameReply([Values(2, 3)] int protocol)
    {
        string[] transaction =
            ["MULTI", "RAFT.ONCE t", "TIME", "CLIENT GETNAME", "INCR n", "ECHO e", "OBJECT IDLETIME n", "EXEC"];
        SimulatedClient old = Link(Cluster[2], $"HELLO {protocol}", "CLIENT SETNAME me", "WATCH n");
        SimulatedClient next = Link(Cluster[3], $"HELLO {protocol}");

        string first = old.Pipeline(transaction)[^1];
        string again = next.Pipeline(transaction)[^1];

        const string lost = "-ERR it was done, but its reply was lost with its node";
        Assert.That(first, Does.Match(@"^\[OK, \[\d+, \d+\], me, 1, e, 0\]$"));
        Assert.That(again, Is.EqualTo(first.Replace("me, 1, e, 0", $"{lost}, 1, e, {lost}", StringComparison.Ordinal)));
        Assert.That(Cluster.Leader.Connect().Pipeline(transaction)[^1], Does.Contain("cannot have a token"));
        AssertAlike();
    }

    /// <summary>Members of an earlier release would each store their own reply. They refuse the wrapper.</summary>
    [Test]
    public void ATransactionWithLocalCommands_RunsInAnotherGroup_OnlyOnceThatIsUpgraded(
        [Values("CLIENT GETNAME", "OBJECT IDLETIME k")] string local)
    {
        ClusterSettings settings = new() { Nodes = 2, Options = "--raft.follower-proxy yes" };
        using SimulatedShards shards = new(settings, "0:4999", "5000:16383");
        shards.LinkAll();
        SetVersionOfOtherGroup(GroupVersion.Fences - 1);
        SimulatedClient link = Link(shards[0].Leader!, "CLIENT SETNAME me");
        string[] transaction = ["MULTI", "RAFT.ONCE t", "INCR k", local, "EXEC"];

        Assert.That(link.Pipeline(transaction)[^1], Does.StartWith("-ERR"));
        Assert.That(shards[1].Leader!.Server.Context.Databases.StoredReplies.Count, Is.Zero);
        SetVersionOfOtherGroup(GroupVersion.Newest);
        Assert.That(link.Pipeline(transaction)[^1], Does.Match(@"^\[OK, 1, (me|0)\]$"));

        void SetVersionOfOtherGroup(int version)
        {
            shards.Cluster.RunFor(100); // the entries in flight are applied by the present rules
            foreach (SimulatedNode node in shards[1].Nodes)
                node.Server.Context.Version = version;
        }
    }

    [Test]
    public void AStoppingNode_EndsEveryUsedLink_OnceItHasAnswered([Values(1, 2)] int id)
    {
        SimulatedNode node = Cluster[id];
        SimulatedClient probe = Link(node), writer = Link(node), paused = Link(node), watcher = Link(node, "WATCH k");
        SimulatedClient blocked = Link(node), subscriber = Link(node, "SUBSCRIBE c");
        blocked.Send("RAFT.ONCE b BLPOP jobs 0");
        WaitForBlocked(node, 1);
        long before = node.LastIndex;
        writer.Send("RAFT.ONCE w INCR n");
        Cluster.RunUntil(() => Cluster[1].LastIndex > before);

        node.Stop();
        Cluster.RunFor(1);
        paused.Send("RAFT.ONCE p INCR n");
        SimulatedClient[] used = [writer, paused, watcher, blocked, subscriber];
        Cluster.RunUntil(() => used.All(link => link.IsClosed), TimeSpan.FromMilliseconds(40));

        Assert.That(new[] { probe.Read(), paused.Read() }, Is.All.EqualTo("[stopping]"), "links that were unused");
        Assert.That(probe.Call("RAFT.PROXY 2"), Does.EndWith(" stopping"));
        Assert.That((writer.Read(), paused.Available, blocked.Available), Is.EqualTo(("1", 0, 0)));
        Cluster.RunUntil(() => !node.IsUp);
        Assert.That(Link(Cluster[3]).Pipeline(Fence("p", "INCR n"), Fence("b", "BLPOP jobs 0")), Is.All.EqualTo("0"));
    }

    [TestCase("owner", "return redis.call('GET', 'public')", "a")]
    [TestCase("owner", "return redis.call('GET', 'secret')", "b")]
    [TestCase("guest", "return redis.call('GET', 'secret')", "a")]
    public void AScriptThatOnlyReads_GetsNoReplyThatIsStoredForAnotherRequest(string user, string script, string arg)
    {
        const string first = "RAFT.ONCE t EVAL \"return redis.call('GET', 'secret')\" 0 a";
        SimulatedClient link = Link(Cluster[2], "ACL SETUSER owner on nopass ~* +@all",
            "ACL SETUSER guest on nopass ~public +@all", "SET secret hidden", "AUTH owner x", first,
            "DEL secret", $"EVAL \"{script}\" 0");
        Assert.That(link.Call(first), Is.EqualTo("hidden"));

        link.Call($"AUTH {user} x");
        Assert.That(link.Call($"RAFT.ONCE t EVAL \"{script}\" 0 {arg}"), Is.EqualTo("nil").Or.Contain("permission"));
    }

    [Test]
    public void TheLastIdOfAStream_NeedsThePermissionToReadIt()
    {
        SimulatedClient link = Link(Cluster[2], "XADD s 5-1 f v", "XDEL s 5-1", "SET string v",
            "ACL SETUSER reader on nopass ~s +xread", "ACL SETUSER writer on nopass ~* +xadd");

        Assert.That(link.Pipeline("RAFT.LASTID s", "RAFT.LASTID none", "RAFT.LASTID string"),
            Is.EqualTo(["5-1", "0-0", "0-0"]));
        Assert.That(link.Pipeline("AUTH reader x", "RAFT.LASTID s", "RAFT.LASTID t", "AUTH writer x", "RAFT.LASTID s")
            .Select(reply => reply.Split(' ')[0]), Is.EqualTo(["OK", "5-1", "-NOPERM", "OK", "-NOPERM"]));
    }
}
