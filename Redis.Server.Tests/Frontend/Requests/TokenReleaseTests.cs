using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>RAFT.RELEASE, on whole nodes.</summary>
internal sealed class TokenReleaseTests
{
    private static readonly ClusterSettings OneNode = new() { Nodes = 1 };

    [Test]
    public void ARelease_FreesOnlyItsTokens_OnAllNodes_AlsoAfterASnapshot()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient client = cluster[2].Connect();
        client.Call("RAFT.ONCE kept INCR n");
        long ofOne = CountedBytes(cluster[2]);
        client.Pipeline("RAFT.ONCE a INCR n", "MULTI", "RAFT.ONCE b", "INCR n", "EXEC", "RAFT.ONCE c INCR n");

        Assert.That(client.Call("RAFT.RELEASE a a kep kept2 \"\""), Is.EqualTo("OK"));
        cluster.Converge();
        cluster[3].Compact();
        cluster[3].Restart();
        Assert.That(client.Call("RAFT.RELEASE a b c"), Is.EqualTo("OK"));
        cluster.Converge();

        Assert.That(cluster.Nodes.Select(CountedBytes), Is.All.EqualTo(ofOne));
        Assert.That(cluster[3].Call("INFO memory"),
            Does.Match($@"used_memory_once_answers:{ofOne}\D").And.Match(@"number_of_once_answers:1\D"));
        Assert.That(cluster[3].Connect().Pipeline("RAFT.ONCE kept INCR n", "RAFT.ONCE a INCR n"),
            Is.EqualTo(["1", "5"]));
    }

    [Test]
    public void AWaitingCommand_KeepsItsToken_AndItsReplyCanBeReleasedOnArrival()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient worker = cluster[2].Connect();
        worker.Send("RAFT.ONCE t BLPOP jobs 0");
        cluster.RunFor(50);

        cluster[3].Connect().Pipeline("RAFT.RELEASE t", "RPUSH jobs a b");

        Assert.That(worker.Read(), Is.EqualTo("[jobs, a]"));
        Assert.That(CountedBytes(cluster[2]), Is.Positive);
        Assert.That((worker.Call("RAFT.RELEASE t"), CountedBytes(cluster[2])), Is.EqualTo(("OK", 0)));
    }

    [Test]
    public void ALateCopyThatANodeHasForwarded_DoesNotRunAfterTheRelease()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        using SimulatedClient client = cluster[2].Connect();

        // Node 2 does not learn that its write has committed, and so forwards it again on a new connection.
        cluster.Network.Hold(1, 2);
        client.Send("RAFT.ONCE t INCR n");
        cluster.RunFor(50);
        Assert.That(cluster[1].Connect().Pipeline("GET n", "RAFT.RELEASE t"), Is.EqualTo(["1", "OK"]));
        cluster.Network.Reset(1, 2);
        cluster[1].Call("RAFT.TRANSFER_LEADER 3");
        cluster.Network.Heal();

        Assert.That(client.Read(), Is.EqualTo("1"));
        cluster.Converge();
        Assert.That((client.Call("GET n"), CountedBytes(cluster[2])), Is.EqualTo(("1", 0)));
    }

    [Test]
    public void TokensAndReleases_NeedALogin_ButNoPermission()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(OneNode);
        Assert.That(cluster[1].Connect().Pipeline(
                "ACL SETUSER app on >pw ~n -@all +incr +multi +exec", "ACL SETUSER default resetpass >secret"),
            Is.All.EqualTo("OK"));

        Assert.That(cluster[1].Connect().Pipeline("RAFT.RELEASE a", "AUTH app pw", "RAFT.ONCE a INCR n",
                "MULTI", "RAFT.ONCE b", "INCR n", "EXEC", "RAFT.RELEASE a b"),
            Is.EqualTo(["-NOAUTH Authentication required.", "OK", "1", "OK", "QUEUED", "QUEUED", "[OK, 2]", "OK"]));
        Assert.That(CountedBytes(cluster[1]), Is.Zero);
    }

    [TestCase("RAFT.RELEASE", "wrong number of arguments")]
    [TestCase("MULTI;RAFT.RELEASE t;EXEC", "not allowed inside a transaction")]
    [TestCase("EVAL \"return redis.call('RAFT.RELEASE', 't')\" 0", "not allowed from script")]
    public void AMisplacedRelease_IsRefused(string lines, string refusal)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(OneNode);
        cluster[1].Call("RAFT.ONCE t INCR n");

        Assert.That(cluster[1].Connect().Pipeline(lines.Split(';')), Has.Some.Contain(refusal));
        Assert.That(cluster[1].Call("RAFT.ONCE t INCR n"), Is.EqualTo("1"));
    }

    [TestCase("CLIENT PAUSE 60000 WRITE")]
    [TestCase("REPLICAOF 10.9.9.9 6379")]
    public void ReleasesAndReadsWithAToken_AreServed_WhileWritesAreNot(string command)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(OneNode);
        cluster[1].Call("RAFT.ONCE t INCR n");
        Assert.That(cluster[1].Call(command), Is.EqualTo("OK"));
        TimeSpan began = cluster.Now;

        Assert.That(cluster[1].Connect().Pipeline("RAFT.RELEASE t", "RAFT.ONCE u GET n"), Is.EqualTo(["OK", "1"]));
        Assert.That(cluster.Now - began, Is.LessThan(TimeSpan.FromSeconds(1)));
        Assert.That(CountedBytes(cluster[1]), Is.Zero);
    }

    [Test]
    public void NoObserver_SeesARelease()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(OneNode with { Options = "--slowlog-log-slower-than 0" });
        using SimulatedClient monitor = cluster[1].Connect();
        monitor.Call("MONITOR");

        cluster[1].Connect().Pipeline("RAFT.RELEASE secret", "SET k v");

        Assert.That(monitor.Read(), Does.Contain("SET"));
        Assert.That(cluster[1].Call("SLOWLOG GET"), Does.Contain("SET").And.Not.Contain("secret"));
    }

    [Test]
    public void TheCommand_Exists_ExceptInOlderLogs([Values] bool isUpgraded)
    {
        using SimulatedCluster cluster = new(OneNode);
        cluster.Form();
        cluster.ApplyAsOf(GroupVersion.ReleasedTokens - (isUpgraded ? 0 : 1));
        cluster[1].Call("RAFT.ONCE t INCR n");

        Assert.That(cluster[1].Connect().Pipeline(
                "RAFT.RELEASE t", "ACL SETUSER u +raft.release", "ACL SETUSER u +RAFT.RELEASE|t"),
            Is.All.StartWith(isUpgraded ? "OK" : "-ERR"));
        Assert.That(cluster[1].Call("RAFT.ONCE t INCR n"), Is.EqualTo(isUpgraded ? "2" : "1"));
        Assert.That(cluster[1].Call("EVAL \"return redis.call('COMMAND', 'LIST')\" 0").Contains("raft.release",
            StringComparison.Ordinal), Is.EqualTo(isUpgraded));
        Assert.That(cluster[1].Call("ACL LIST"), Does.Not.Contain("release").IgnoreCase);
    }

    [TestCase("-@all +@slow -@dangerous")]
    [TestCase("+@all -@slow +keys")]
    [TestCase("-@all +@read +@write +@connection +@scripting +@pubsub +@admin +@transaction")]
    public void ThePermissionsThatNodesCompare_AreThoseOfEarlierReleases(string rules)
    {
        CommandTable table = new(Node.Commands), earlier = table.Before(GroupVersion.ReleasedTokens);

        Assert.That(Describe(table), Is.EqualTo(Describe(earlier)));

        string Describe(CommandTable known) => AclText.Permissions(new AclRules(known, false).Parse(rules), known);
    }

    private static long CountedBytes(SimulatedNode node) => node.Server.Context.Databases.StoredReplies.CountedBytes;
}
