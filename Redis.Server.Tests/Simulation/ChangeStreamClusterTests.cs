using System.Text;
using NUnit.Framework;
using Redis.Server.Tests.Modules.Sharding;

namespace Redis.Server.Tests.Simulation;

/// <summary>The stream of changes as clients and operators of a cluster see it.</summary>
internal sealed class ChangeStreamClusterTests() : FreshSimulation("--change-stream changes")
{
    private const string Sharding = "--raft.sharding yes --raft.follower-proxy yes";

    [Test]
    public void ConfigSet_AtAnyNode_RecordsTheNextWrite_WithOneReset([Values(1, 2)] int node)
    {
        Cluster = SimulatedCluster.Start();
        using SimulatedClient client = Cluster[node].Connect();
        client.Pipeline("CONFIG SET change-stream changes change-stream-events gn change-stream-keys \"a* b*\"",
            "SET a 1", "SET c 1", "DEL a c");

        Assert.That(Cluster.Nodes.Select(Events), Is.All.EqualTo("start, a new, a del"));
        Assert.That(Cluster[3].Info().Field("raft_change_stream"), Is.EqualTo("recording"));
        AssertAlike();
    }

    [Test]
    public void ANewCluster_RecordsItsFirstWrite()
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1, Options = "--change-stream changes" });
        Cluster[1].Start();
        Cluster.RunUntil(() => Cluster[1].IsLoaded && Cluster[1].IsLeader);
        Poll("a write", () => Cluster[1].Call("SET a 1") == "OK");

        Assert.That(Events(Cluster[1]), Is.EqualTo("start, a set"));
    }

    [Test]
    public void AllClassesBesideTheDefault_ReachTheOtherNodes()
    {
        Cluster[2].Call("CONFIG SET change-stream-events An");
        Cluster.Converge();

        Assert.That(Cluster[3].Call("CONFIG GET change-stream-events"), Is.EqualTo("[change-stream-events, An]"));
    }

    [Test]
    public void TheOption_IsRefused_ForAKeyOfAnotherType_OrANameThatIsNoText()
    {
        Cluster[2].Call("SET mine 1");

        Assert.That(Cluster[2].Call("CONFIG SET change-stream mine"), Does.Contain("a value that is not a stream"));
        Assert.That(Cluster[2].Call("CONFIG SET change-stream \"\\xff\""), Does.Contain("must be UTF-8 text"));
        Assert.That(Cluster[2].Call("CONFIG GET change-stream"), Is.EqualTo("[change-stream, changes]"));
    }

    [Test]
    public void AGroupThatAllowsSharding_RecordsUnderEveryLeader([Values] bool isConfigured)
    {
        string options = isConfigured ? $"{Sharding} --change-stream changes" : Sharding;
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = options });
        if (!isConfigured)
            Assert.That(Cluster[2].Call("CONFIG SET change-stream changes"), Is.EqualTo("OK"));

        for (int restarts = 0; restarts < 2; restarts++)
        {
            Cluster.Leader.Restart();
            Cluster.RunFor(5000);
            Assert.That(Cluster[2].Call("SET a 1"), Is.EqualTo("OK"));
        }

        Assert.That(Cluster.Nodes.Select(Events), Is.All.EqualTo("start, a set, a set"));
    }

    [Test]
    [LongInGate]
    public void AGroupWithAPartOfTheSlots_RefusesTheOption_AlsoWithoutTheOptionsOfSharding()
    {
        using SimulatedShards shards = new(new ClusterSettings { Nodes = 1 }, "0:8191", "8192:16383");
        shards.LinkAll();
        SimulatedNode node = shards[0].Nodes[0];
        node.Arguments = ["--raft.sharding", "no"];
        node.Restart();
        shards.Cluster.RunFor(3000);

        Assert.That(node.Call("CONFIG GET raft.sharding"), Is.EqualTo("[raft.sharding, no]"));
        Assert.That(node.Call("CONFIG SET change-stream changes"), Does.Contain("is for a single group"));
    }

    [Test]
    public void ABlockedReader_GetsTheEventsOfAServedPop_AndOfAnExpiry()
    {
        using SimulatedClient worker = Cluster[2].Connect(), reader = Cluster[3].Connect();
        reader.Call("XGROUP CREATE changes g $");
        worker.Send("BLPOP jobs 0");
        reader.Send("XREADGROUP GROUP g c BLOCK 0 STREAMS changes >");
        WaitForBlocked(Cluster[2], 1);
        WaitForBlocked(Cluster[3], 1);
        Cluster[1].Call("RPUSH jobs x");
        Assert.That(Describe(reader.ReadReply().Elements[0].Elements[1]),
            Is.EqualTo("jobs rpush, jobs lpop, jobs del"));

        Cluster[1].Call("SET timer x PX 300");
        reader.Send("XREAD BLOCK 0 STREAMS changes $");
        Assert.That(Describe(reader.ReadReply().Elements[0].Elements[1]), Is.EqualTo("timer expired"));
    }

    // # stands for the id of the last event.
    [TestCase(1, "XREAD BLOCK 1000 STREAMS changes #")]
    [TestCase(2, "XREAD BLOCK 0 STREAMS other changes $ #")]
    [TestCase(1, "XREADGROUP GROUP g c BLOCK 0 STREAMS changes >")]
    [TestCase(2, "XREADGROUP GROUP g c BLOCK 1000 NOACK STREAMS changes >")]
    [TestCase(2, "RAFT.ONCE # XREADGROUP GROUP g c BLOCK 0 STREAMS changes >")]
    public void AReader_WhoseOwnEntryExpiresAKey_GetsThatEvent(int node, string read)
    {
        using SimulatedClient reader = Cluster[node].Connect();
        reader.Pipeline("CONFIG SET change-stream-events x", "XGROUP CREATE changes g $");

        // Most of these reads arrive after the key's expiry, and before the tick that would remove it.
        for (int round = 0; round < 5; round++)
        {
            reader.Send("XREVRANGE changes + - COUNT 1");
            string last = reader.ReadReply().Elements[0].Elements[0].AsString;
            reader.Call($"SET k{round} v PX 1");
            Cluster.RunFor(round);
            reader.Send(read.Replace("#", last, StringComparison.Ordinal), "PING");

            Assert.That(Describe(reader.ReadReply().Elements[0].Elements[1]), Is.EqualTo($"k{round} expired"));
            Assert.That(reader.Read(), Is.EqualTo("PONG"));
        }

        WaitForBlocked(Cluster[node], 0);
    }

    [Test]
    public void AGroupRead_WhoseOwnEntryEvictsAKey_GetsThatEvent([Values(1, 2)] int node)
    {
        const string Fill = "for i = 1, 5000 do redis.call('setrange', i, 2000, 'x') end";
        Cluster = new SimulatedCluster(new ClusterSettings { Options = "--change-stream changes" });
        foreach (SimulatedNode member in Cluster.Nodes)
            member.Memory = 8 * Swarm.LittleData;

        Cluster.Form();
        using SimulatedClient reader = Cluster[node].Connect();
        reader.Pipeline("CONFIG SET maxmemory 200kb maxmemory-policy allkeys-random change-stream-events e",
            "XGROUP CREATE changes g $");
        reader.Send($"EVAL \"{Fill}\" 0", "XREADGROUP GROUP g c BLOCK 1000 STREAMS changes >");

        Assert.That(reader.Read(), Does.Contain("OOM"));
        Assert.That(Describe(reader.ReadReply().Elements[0].Elements[1]), Does.EndWith(" evicted"));
    }

    [Test]
    public void AfterAFlush_ABlockedReaderGetsTheReset_AndAGroupAnError()
    {
        using SimulatedClient reader = Cluster[2].Connect(), member = Cluster[2].Connect();
        member.Call("XGROUP CREATE changes g $");
        member.Send("XREADGROUP GROUP g c BLOCK 0 STREAMS changes >");
        reader.Send("XREAD BLOCK 0 STREAMS changes $");
        WaitForBlocked(Cluster[2], 2);
        Cluster[1].Call("FLUSHALL");

        Assert.That(Describe(reader.ReadReply().Elements[0].Elements[1]), Is.EqualTo("flush"));
        Assert.That(member.Read(), Does.Contain("NOGROUP"));
    }

    [Test]
    public void WatchAndClientSideCaching_SeeAnXadd()
    {
        using SimulatedClient watcher = Cluster[2].Connect(), cache = Cluster[3].Connect();
        watcher.Call("WATCH changes");
        cache.Pipeline("HELLO 3", "CLIENT TRACKING ON", "XLEN changes");
        Cluster[1].Call("SET a 1");

        Assert.That(watcher.Pipeline("MULTI", "SET b 1", "EXEC")[^1], Is.EqualTo("nil"));
        Assert.That(cache.Read(), Does.Contain("invalidate").And.Contain("changes"));
    }

    [Test]
    public void AUser_NeedsNoRightToTheStreamToWrite_ButToReadIt()
    {
        Cluster[1].Call("ACL SETUSER app on nopass ~app:* +@all");
        using SimulatedClient client = Cluster[2].Connect();
        client.Pipeline("AUTH app x", "SET app:1 x");

        Assert.That(client.Call("XRANGE changes - +"), Does.Contain("NOPERM"));
        Assert.That(Events(Cluster[3]), Is.EqualTo("start, app:1 set"));
    }

    [Test]
    public void ThroughSnapshotsAFailoverAndRestarts_TheIdsContinueOnAllNodes()
    {
        Cluster[3].Crash();
        Cluster[1].Call("SET a 1");
        Cluster[1].Call("DEL changes");
        Cluster[1].Compact();
        Cluster[2].Compact();
        Cluster[3].Start();
        Cluster.Converge();
        Cluster[1].Crash();
        Poll("a write", () => Cluster[3].Call("SET b 1") == "OK");
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Restart();

        Cluster.Converge();
        Cluster[1].Call("SET c 1");
        Assert.That(Cluster.Nodes.Select(Events), Is.All.EqualTo("stream, b set, c set"));
        Assert.That(Cluster[3].Call("XREVRANGE changes + - COUNT 1"), Does.Match(@"^\[\[\d+-5,"));
        AssertAlike();
    }

    [Test]
    public void ARestore_NeedsNoReplaceForTheStreamAlone_AndIsAReset()
    {
        using SimulatedClient client = Cluster[1].Connect();
        string id = client.Call("RAFT.RESTORE BEGIN");
        string file = Encoding.Latin1.GetString(Swarm.CreateRedisFile(Features.None));
        client.Send(new Request("RAFT.RESTORE", "PIECE", id, "0", file));
        _ = client.Read();

        Assert.That(client.Call($"RAFT.RESTORE END {id}"), Does.Not.Contain("ERR"));
        Assert.That((Events(Cluster[2]), client.Call("GET imported")), Is.EqualTo(("copy", "1000")));
    }

    [Test]
    public void AFullCache_TakesAllWrites_AndRecordsEachEviction()
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Call("CONFIG SET maxmemory 200kb maxmemory-policy allkeys-random");
        string[] replies =
            client.Pipeline([.. Enumerable.Range(0, 400).Select(i => $"SET k{i} {new string('v', 1000)}")]);
        Cluster.RunFor(500);

        string[] events = Events(Cluster[3]).Split(", ");
        Assert.That(replies, Is.All.EqualTo("OK"));
        Assert.That(events.Count(one => one.EndsWith(" set", StringComparison.Ordinal)), Is.EqualTo(400));
        Assert.That(client.Call("DBSIZE"), Is.EqualTo(
            $"{401 - events.Count(one => one.EndsWith(" evicted", StringComparison.Ordinal))}").And.Not.EqualTo("401"));
        AssertAlike();
    }

    private static string Events(SimulatedNode node)
    {
        using SimulatedClient client = node.Connect();
        client.Send("XRANGE changes - +");
        return Describe(client.ReadReply());
    }

    /// <summary>The key and name of each event, or the cause of a reset.</summary>
    private static string Describe(Reply entries) => string.Join(", ", entries.Elements
        .Select(entry => entry.Elements[1].Elements)
        .Select(words => words.Length > 6 ? words[7].AsString : $"{words[3].AsString} {words[5].AsString}"));
}
