using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.ProxyLinks;

/// <summary>Reads and watches that a proxy continues at another node.</summary>
internal sealed class AsOfLinkTests : LinkSimulation
{
    private const string Lost = "-ASOFLOST this node does not know that earlier state";
    private const string Refused = "-ASOFWRITE an earlier state cannot be changed";

    [Test]
    public void AResentPipeline_GetsItsFirstReplies_AndLogsNoRead([Values(1, 3)] int id)
    {
        Link(Cluster[2], "SELECT 2", "SET data mine", "SET lock me", "RAFT.ONCE a DEL lock", "SET data theirs",
            "RAFT.ONCE b APPEND data !");
        SimulatedClient next = Link(Cluster[id], "SELECT 2");
        long before = SettledIndex();

        Assert.That(
            next.Pipeline("RAFT.ASOF a", "GET data", "EVAL \"return redis.call('GET', 'lock')\" 0",
                "MULTI", "GET data", "EXISTS lock", "EXEC", "SET data refused", "MULTI", "DEL data", "EXEC",
                "BLPOP jobs 0", "RAFT.ONCE a DEL lock", "RAFT.ASOF b", "GET data", "RAFT.ASOF c", "GET data",
                "RAFT.ASOF", "GET data"),
            Is.EqualTo(["OK", "mine", "me", "OK", "QUEUED", "QUEUED", "[mine, 1]", Refused, "OK", "QUEUED", Refused,
                Refused, "1", "OK", "theirs", "OK", Lost, "OK", "theirs!"]));
        Assert.That(SettledIndex(), Is.EqualTo(before + 1));
    }

    [Test]
    public void AnOldValue_NeedsThePresentPermission()
    {
        Link(Cluster[2], "ACL SETUSER app on nopass ~* +@all", "AUTH app x", "SET secret v",
            "RAFT.ONCE t DEL secret", "ACL SETUSER app resetkeys ~public");

        Assert.That(Link(Cluster[3], "AUTH app x", "RAFT.ASOF t")
            .Pipeline("GET secret", "WATCH secret", "EVAL \"return redis.call('GET', 'secret')\" 0"),
            Is.All.StartWith("-").And.All.Contain("permission"));
    }

    [TestCase("app ~more", Lost)]
    [TestCase("app allkeys", Lost)]
    [TestCase("app ~read", Lost)]
    [TestCase("app &more", Lost)]
    [TestCase("app +hget", Lost)]
    [TestCase("app +select|2", Lost)]
    [TestCase("app (~more +get)", Lost)]
    [TestCase("app nopass", Lost)]
    [TestCase("app off;app on", Lost)]
    [TestCase("app -get;app +get", Lost)]
    [TestCase("app >new;app <old", "v")]
    [TestCase("app -del resetchannels", "v")]
    [TestCase("app resetkeys %R~k", "v")]
    [TestCase("app reset on >new ~k &c +get +select|1", "v")]
    [TestCase("other on nopass ~* +@all", "v")]
    public void ThePast_IsLost_OnlyToAUserWhoHasGainedARight(string changes, string expected)
    {
        Link(Cluster[2], "SET k v", "ACL SETUSER app on >old >new ~k %R~read &c +get +del +select|1", "AUTH app old",
            "RAFT.ONCE t DEL k");
        Link(Cluster[1], [.. changes.Split(';').Select(change => $"ACL SETUSER {change}")]);

        Assert.That(Link(Cluster[3], "AUTH app new", "RAFT.ASOF t").Call("GET k"), Is.EqualTo(expected));
    }

    [Test]
    public void AUser_ReadsThePast_OnlyByItsOwnTokens_SinceItWasCreated()
    {
        const string create = "ACL SETUSER app on nopass ~* +@all";
        Link(Cluster[2], create, "AUTH app x", "SET k 1", "RAFT.ONCE former INCR k");
        Link(Cluster[2], "ACL DELUSER app", create, "RAFT.ONCE foreign INCR k", "AUTH app x", "RAFT.ONCE own INCR k");

        Assert.That(Link(Cluster[3], "AUTH app x")
            .Pipeline("RAFT.ASOF former", "GET k", "RAFT.ASOF foreign", "GET k", "RAFT.ASOF own", "GET k"),
            Is.EqualTo(["OK", Lost, "OK", Lost, "OK", "3"]));
    }

    [Test]
    public void AConfiguredUser_ReadsNothingFromBeforeItsNodeStarted()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--user app on nopass ~* +@all" });
        Link(Cluster[2], "AUTH app x", "SET k 1", "RAFT.ONCE a INCR k", "AUTH default x", "RAFT.ONCE b INCR k");
        Cluster.Converge();
        Cluster[3].Restart();
        Cluster.RunFor(3000);
        Link(Cluster[2], "AUTH app x", "RAFT.ONCE c INCR k");

        Assert.That(Link(Cluster[3]).Pipeline("RAFT.ASOF b", "GET k", "AUTH app x", "RAFT.ASOF a", "GET k",
            "RAFT.ASOF c", "GET k"), Is.EqualTo(["OK", "2", "OK", "OK", Lost, "OK", "3"]));
    }

    [TestCase("SET other v", true)]
    [TestCase("SET k rival NX", true)]
    [TestCase("LPUSH k wrong", true)]
    [TestCase("SET k v", false)]
    [TestCase("MSET k v other v", false)]
    [TestCase("EXPIRE k 100", false)]
    [TestCase("DEL k", false)]
    [TestCase("SET absent v", false)]
    [TestCase("FLUSHALL", false)]
    public void ACarriedWatch_IsBrokenByWhatBreaksAnyWatch(string between, bool runs)
    {
        SimulatedClient next = Link(Cluster[3]);
        string position = PositionOf(Link(Cluster[2], "SET k v").Call("WATCH k absent"));
        Cluster.Leader.Call(between);

        Assert.That(Carry(next, position, "k absent"), Is.EqualTo(runs ? "[OK, 1]" : "nil"));
        Assert.That(next.Call(Fence("t", "INCR n")), Is.EqualTo(runs ? "1" : "0"));
        AssertAlike();
    }

    [Test]
    public void ACarriedWatch_IsBrokenByExpiry([Values] bool isJournalOn, [Values(50, 50_000)] int life)
    {
        string position = PositionOf(Link(Cluster[2], $"SET k v PX {life}").Call("WATCH k"));
        Cluster.RunFor(10);
        if (isJournalOn)
            Cluster.Leader.Call("RAFT.ONCE on DEL none");

        Cluster.RunFor(500);
        Assert.That(Carry(Link(Cluster[3]), position, "k"), Is.EqualTo(life < 500 ? "nil" : "[OK, 1]"));
    }

    [Test]
    public void ANodeThatCannotKnow_BreaksTheWatch([Values("unrecorded", "restarted", "foreign")] string cause)
    {
        string position = PositionOf(Link(Cluster[2]).Call("WATCH k"));
        Cluster.Leader.Call(cause == "unrecorded" ? "SET k v" : "RAFT.ONCE a DEL b");
        if (cause == "restarted")
        {
            Cluster.Converge();
            Cluster[3].Compact();
            Cluster[3].Restart();
            Cluster.RunFor(3000);
        }

        Assert.That(Carry(Link(Cluster[3]), cause == "foreign" ? $"1{position[8..]}" : position, "k"),
            Is.EqualTo("nil"));
    }

    [Test]
    public void AChangeThatHasLeftAFullJournal_StillBreaksTheWatch()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { HasSmallestHistory = true });
        SimulatedClient old = Link(Cluster[2], "RAFT.ONCE a SET k 1");
        string before = PositionOf(old.Call("WATCH k"));
        Link(Cluster[1], "SET k 2", $"EVAL \"{Workload.FillingScript}\" 2 a b");
        string after = PositionOf(old.Call("WATCH k"));

        Assert.That(Carry(Link(Cluster[3]), before, "k"), Is.EqualTo("nil"));
        Assert.That(Carry(Link(Cluster[3]), after, "k", token: "u"), Is.EqualTo("[OK, 1]"));
    }

    [Test]
    public void AnExecThatOnlyReads_IsJudgedAsOfItsPlace([Values] bool wasBroken)
    {
        SimulatedClient next = Link(Cluster[3]);
        SimulatedClient old = Link(Cluster[2], "SET k 1");
        string position = PositionOf(old.Call("WATCH k"));
        old.Pipeline(wasBroken ? "SET k 2" : "PING", "RAFT.ONCE t INCR k");

        Assert.That(next.Pipeline($"RAFT.ASOF AT {position}", "WATCH k", "RAFT.ASOF t", "MULTI", "GET k", "EXEC")[^1],
            Is.EqualTo(wasBroken ? "nil" : "[1]"));
    }

    [Test]
    public void AWatchBeforeAWrite_BeginsBeforeThatWrite([Values("k", "other")] string written)
    {
        Link(Cluster[2], "RAFT.ONCE a SET k 1", $"RAFT.ONCE b SET {written} 2");
        SimulatedClient next = Link(Cluster[3], "RAFT.ASOF b");
        string position = PositionOf(next.Call("WATCH k"));

        Assert.That(next.Pipeline("RAFT.ASOF", "MULTI", "GET k", "EXEC")[^1],
            Is.EqualTo(written == "k" ? "nil" : "[1]"));
        Assert.That(Carry(Link(Cluster[1]), position, "k"), Is.EqualTo(written == "k" ? "nil" : "[OK, 1]"));
    }

    /// <summary>The key b is in the first group, and k in the second.</summary>
    [Test]
    public void WithSeveralGroups_FencesReadsAndWatches_GoWhereTheirKeysAre()
    {
        const int SlotOfK = 7629;
        using SimulatedShards shards =
            new(new ClusterSettings { Nodes = 1, Options = "--raft.follower-proxy yes" }, "0:4999", "5000:16383");
        shards.LinkAll();
        (string first, string second) = (shards[0].Id, shards[1].Id);
        SimulatedClient old = Link(shards[1].Leader!, "SET k old", "SET b old", "RAFT.ONCE t SET k new",
            "RAFT.ONCE u ACL SETUSER app on");
        string position = PositionOf(old.Call("WATCH {k}w"));
        SimulatedClient next = Link(shards[0].Leader!);

        Assert.That(next.Call("RAFT.PROXY 2"), Does.Contain($" {first},{second} - "));
        Assert.That(
            next.Pipeline(Fence("v", "PING", "DEL k"), Fence("t", "SET k new"), FenceIn(first, "w", "PUBLISH c m"),
                FenceIn(second, "x", "PUBLISH c m"), "RAFT.ASOF t", "GET k", "GET b", "RAFT.ASOF"),
            Is.EqualTo(["0", "1", "0", "-UNFENCED the request was sent to another shard group",
                "OK", "old", Lost, "OK"]));
        Assert.That(old.Pipeline("UNWATCH", Fence("u", "ACL SETUSER app on"), Fence("y", "FUNCTION FLUSH"))[1..],
            Is.EqualTo(["1", "0"]));
        Assert.That(old.Call("RAFT.ONCE y FUNCTION FLUSH"), Does.Contain("another request"));
        Assert.That(Carry(next, position, "{k}w", counter: "{k}n", token: "e"), Is.EqualTo("[OK, 1]"));

        Assert.That(shards.Reshard([SlotOfK], to: 0), shards.ToolFailure);
        Assert.That(next.Pipeline(Fence("t", "SET k new"), "RAFT.ONCE v DEL k", "RAFT.ASOF t", "GET k", "RAFT.ASOF"),
            Is.EqualTo(["1", "-ERR the token belongs to another request", "OK", Lost, "OK"]));
        Assert.That(Carry(next, position, "{k}w", counter: "{k}n", token: "f"), Is.EqualTo("nil"));
    }

    /// <summary>Returns the reply to the EXEC of a transaction that depends on the watch.</summary>
    private static string Carry(
        SimulatedClient link, string position, string keys, string counter = "n", string token = "t")
    {
        string[] replies = link.Pipeline($"RAFT.ASOF AT {position}", $"WATCH {keys}", "RAFT.ASOF",
            "MULTI", $"RAFT.ONCE {token}", $"INCR {counter}", "EXEC");
        Assert.That(replies[1], Does.StartWith("OK "));
        return replies[^1];
    }
}
