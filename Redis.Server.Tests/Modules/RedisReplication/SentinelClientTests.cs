using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What the Sentinels of a former Redis see of the cluster, and what they may do to it.</summary>
internal sealed class SentinelClientTests() : FreshSimulation(Standalone)
{
    private const string Standalone = "--raft.standalone member";
    private const string SetName = "CLIENT SETNAME sentinel-0a1b2c3d-cmd";
    private const string OnlyOperators = "-ERR only an operator";

    [TestCase("+@all -client|setname", SetName)]
    [TestCase("+slaveof", SetName)]
    [TestCase("+@all", "RENAMED-CLIENT SETNAME sentinel-0a1b2c3d-cmd")]
    public void ASentinelThatCannotNameItsConnection_MayNotReplaceTheData(string rules, string setName)
    {
        Assert.That(Cluster[1].Call($"ACL SETUSER sentinel on >secret {rules}"), Is.EqualTo("OK"));
        using SimulatedClient sentinel = Cluster[2].Connect();

        string[] replies = sentinel.Pipeline("AUTH sentinel secret", setName, "SLAVEOF 10.9.9.9 6379");

        Assert.That(replies[1], Does.StartWith("-"));
        Assert.That(replies[2], Does.StartWith(OnlyOperators));
        Assert.That(Cluster[1].Call("SET k v"), Is.EqualTo("OK"));
    }

    [TestCase("PING")]
    [TestCase("CLIENT SETNAME sentinel-operator")]
    [TestCase("SET setname sentinel-0a1b2c3d-cmd")]
    [TestCase("PUBLISH __sentinel__:hello text")]
    public void AnyOtherClient_SeesStandaloneMasters_AndMayNameASource(string line)
    {
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            using SimulatedClient client = node.Connect();
            client.Call(line);
            Assert.That(Describe(client), Is.EqualTo("master"));
        }

        string[] replies = Cluster[2].Connect().Pipeline(line, "MULTI", "SLAVEOF 10.9.9.9 6379", "EXEC");
        Assert.That(replies[^1], Is.EqualTo("[OK]"));
    }

    [Test]
    public void ASentinel_SeesAllMembers_ByTheirIpAddresses([Values] bool usesNames)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = Standalone, UsesNames = usesNames });
        Assert.That(Views(Sentinels(master: null)), Is.EqualTo(["master 2 3", "slave 1", "slave 1"]));
        Assert.That(Views(Sentinels(master: 2)), Is.EqualTo(["slave 2", "master 1 3", "slave 2"]));
    }

    [Test]
    public void BehindNat_ASentinelSeesOnlyAnnouncedAddresses([Values("member", "no")] string standalone)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = $"--raft.standalone {standalone}" });
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Call($"CONFIG SET replica-announce-ip 10.0.0.10{node.Id} replica-announce-port 700{node.Id}");

        SimulatedClient[] sentinels = Sentinels(master: null);
        Assert.That(Views(sentinels).First(), Is.EqualTo("master"));
        Cluster.RunFor(100);

        Assert.That(Views(sentinels), Is.EqualTo(["master 102 103", "slave 101", "slave 101"]));
        Assert.That(sentinels[0].Call("INFO"), Does.Contain("ip=10.0.0.102,port=7002,"));
        Assert.That(sentinels[1].Call("INFO"), Does.Contain("master_port:7001\r\n"));
        Assert.That(Cluster[1].Connect().Call("INFO replication"), Does.Not.Contain("10.0.0.10"));
    }

    [Test]
    public void AMember_IsRecognizedByTheAddressThatItAnnouncesNow()
    {
        SimulatedClient[] sentinels = Sentinels(master: 2);
        Assert.That(Views(sentinels), Is.EqualTo(["slave 2", "master 1 3", "slave 2"]));
        Cluster[2].Call("CONFIG SET replica-announce-ip 10.0.0.102");

        foreach (SimulatedClient sentinel in sentinels)
            Hello(sentinel, master: 102);

        Poll("the new address", () => Views(sentinels).SequenceEqual(["slave 102", "master 1 3", "slave 102"]));
        Assert.That(sentinels[2].Call("SLAVEOF 10.0.0.102 6379"), Does.StartWith(OnlyOperators));
        Assert.That(Cluster[3].Warnings, Has.None.Contains("Sentinel"));
    }

    [Test]
    public void AFencedCluster_ReplacesNoDataOfAnotherHistory([Values(1, 2)] int node)
    {
        string foreign = new('f', 40);
        string own = Sync(foreign).Split(' ')[1];

        Assert.That(Cluster[1].Call("REPLICAOF migrate-back 0"), Is.EqualTo("OK"));

        Assert.That(Sync(foreign), Does.StartWith("-NOMASTERLINK"));
        Assert.That(Sync(own), Does.StartWith("FULLRESYNC"));
        Assert.That(Sync("?"), Does.StartWith("FULLRESYNC"));

        string Sync(string id)
        {
            using SimulatedClient replica = Cluster[node].Connect();
            return replica.Call($"PSYNC {id} 1");
        }
    }

    [Test]
    public void AnElection_ChangesNothingForASentinel_WhileItsMasterServes()
    {
        SimulatedClient[] sentinels = Sentinels(master: 1);

        Cluster[1].Call("RAFT.TRANSFER_LEADER 3");
        Cluster.RunUntil(() => Cluster[3].IsLeader);
        Cluster.Converge();

        Assert.That(Views(sentinels), Is.EqualTo(["master 2 3", "slave 1", "slave 1"]));
    }

    [Test]
    public void AfterTheDeathOfItsMaster_ASentinelCanPromoteAnyMember([Values] bool choosesLeader)
    {
        SimulatedClient[] sentinels = Sentinels(master: 1);
        Cluster[1].Crash();
        Cluster.RunUntil(() => Cluster.CurrentLeader is not null);
        Cluster.RunFor(1000);
        int leader = Cluster.Leader.Id, follower = 5 - leader;
        (int chosen, int other) = choosesLeader ? (leader, follower) : (follower, leader);

        Assert.That(sentinels[chosen - 1].Pipeline("MULTI", "SLAVEOF NO ONE", "EXEC")[2], Is.EqualTo("[OK]"));
        Hello(sentinels[chosen - 1], master: 1);
        Assert.That(Describe(sentinels[chosen - 1]), Is.EqualTo($"master {other}"));

        Assert.That(sentinels[other - 1].Call($"SLAVEOF 10.0.0.{chosen} 6379"), Does.StartWith(OnlyOperators));
        Assert.That(Describe(sentinels[other - 1]), Is.EqualTo($"slave {chosen}"));
        Assert.That(Cluster[other].Warnings, Has.None.Contains("Sentinel"));
    }

    [Test]
    public void APromotedMember_IsAReplicaAgain_OnceItsSentinelHasChosenAnother()
    {
        SimulatedClient[] sentinels = Sentinels(master: 1);
        sentinels[1].Call("SLAVEOF NO ONE");
        Cluster.RunUntil(() => Cluster[2].IsLeader);
        sentinels[1].Call("SLAVEOF 10.0.0.3 6379");
        Assert.That(Describe(sentinels[1]), Is.EqualTo("slave 3"));
    }

    [Test]
    public void AMasterThatIsCutOff_ReportsThatItIsNone()
    {
        SimulatedClient[] sentinels = Sentinels(master: 2);
        Cluster.Network.Partition(2);
        Poll("another role", () => Describe(sentinels[1]).StartsWith("slave", StringComparison.Ordinal));
    }

    [Test]
    public void TheCluster_NeverPosesAsAReplicaOfARedis() =>
        Assert.That(Views(Sentinels(master: 99)), Is.EqualTo(["master 2 3", "slave 1", "slave 1"]));

    [Test]
    public void UnderReplicaOf_ASentinelSeesTheSource()
    {
        SimulatedClient[] sentinels = Sentinels(master: 1);
        Cluster[1].Call("REPLICAOF 10.0.0.99 6379");
        Cluster.Converge();
        Assert.That(Views(sentinels), Is.EqualTo(["slave 99", "slave 1", "slave 1"]));
    }

    [Test]
    public void AHelloMessage_PassesAPauseOfWrites_WithoutChangingTheOffset([Values(1, 2)] int node)
    {
        SimulatedClient replica = Cluster[1].Connect(), subscriber = Cluster[node].Connect();
        Assert.That(replica.Call("PSYNC ? -1"), Does.StartWith("FULLRESYNC"));
        replica.Dispose();
        subscriber.Call("SUBSCRIBE __sentinel__:hello");
        SimulatedClient sentinel = Sentinels(master: null)[node - 1];
        Assert.That(Cluster[1].Call("CLIENT PAUSE 3600000 WRITE"), Is.EqualTo("OK"));
        Cluster.RunFor(500);
        string offset = Offset();

        Assert.That(sentinel.Pipeline("PUBLISH __sentinel__:hello text", "PING"), Is.EqualTo(["1", "PONG"]));

        Assert.That(subscriber.Read(), Is.EqualTo("[message, __sentinel__:hello, text]"));
        Cluster.RunFor(500);
        Assert.That(Offset(), Is.EqualTo(offset));

        string Offset() => Cluster[1].Call("INFO replication").Split("\r\n")
            .Single(line => line.StartsWith("master_repl_offset:", StringComparison.Ordinal));
    }

    [TestCase("PING", "WRITE", "PUBLISH __sentinel__:hello text")]
    [TestCase(SetName, "WRITE", "PUBLISH news text")]
    [TestCase(SetName, "WRITE", "SET __sentinel__:hello text")]
    [TestCase(SetName, "ALL", "PUBLISH __sentinel__:hello text")]
    public void AnyOtherRequest_WaitsForTheEndOfAPause(string first, string kind, string line)
    {
        SimulatedClient client = Cluster[2].Connect();
        client.Call(first);
        Assert.That(Cluster[1].Call($"CLIENT PAUSE 3600000 {kind}"), Is.EqualTo("OK"));

        client.Send(line);
        Cluster.RunFor(1000);

        Assert.That(client.Available, Is.Zero);
        Cluster[1].Call("CLIENT UNPAUSE");
        Assert.That(client.Read(), Does.Not.StartWith("-"));
    }

    [Test]
    public void ALoginThatARestartedNodeCouldNotJudge_LosesItsConnection_OnceItCouldSucceed(
        [Values("AUTH watcher secret", "HELLO 2 AUTH watcher secret")] string login)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--requirepass admin" });
        Cluster[1].Connect().Pipeline("AUTH admin", "ACL SETUSER watcher on >secret +@all");
        Cluster.Converge();
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Crash();

        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].IsLoaded);
        SimulatedClient early = Cluster[3].Connect(), retrying = Cluster[3].Connect();
        Assert.That(early.Call(login), Does.StartWith("-LOADING"));
        Assert.That(early.Call("PING"), Does.StartWith("-NOAUTH"));
        Assert.That(retrying.Call(login), Does.StartWith("-LOADING"));
        Cluster[1].Start();
        Poll("the login", () => !retrying.Call(login).StartsWith('-'));

        early.Send("PING");

        Cluster.RunUntil(() => early.IsClosed);
        Assert.That(retrying.Call("GET k"), Does.StartWith("-NOPERM"));
        Assert.That(retrying.Call("PING"), Is.EqualTo("PONG"));
    }

    [Test]
    public void ASentinelWhoseLoginHasFailed_LosesItsConnection_UnlikeOtherClients()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--requirepass admin" });
        SimulatedClient sentinel = Cluster[2].Connect(), other = Cluster[2].Connect();

        sentinel.Send("AUTH watcher secret", SetName, "PING");

        Cluster.RunUntil(() => sentinel.IsClosed);
        Assert.That(other.Pipeline("AUTH watcher secret", "PING", "AUTH admin")[2], Is.EqualTo("OK"));
    }

    private static IEnumerable<string> Views(SimulatedClient[] sentinels) => [.. sentinels.Select(Describe)];

    /// <summary>The role in INFO, and the last number of the IP address of the master or of each replica.</summary>
    private static string Describe(SimulatedClient client)
    {
        string[] lines = client.Call("INFO").Split("\r\n");
        string role = lines.Single(line => line.StartsWith("role:", StringComparison.Ordinal))["role:".Length..];
        IEnumerable<string> hosts = lines
            .Where(line => line.StartsWith("master_host:", StringComparison.Ordinal)
                || line.Contains(":ip=", StringComparison.Ordinal))
            .Select(line => line.Split(',')[0].Split("10.0.0.")[^1]);
        return string.Join(' ', [role, .. hosts.Order(StringComparer.Ordinal)]);
    }

    private static void Hello(SimulatedClient sentinel, int master) => sentinel.Call(
        $"PUBLISH __sentinel__:hello 10.9.9.1,26379,{new string('a', 40)},1,mymaster,10.0.0.{master},6379,1");

    /// <summary>A Sentinel's connections to all nodes, on which it has named a master, if one is given.</summary>
    private SimulatedClient[] Sentinels(int? master)
    {
        SimulatedClient[] connections = [.. Cluster.Nodes.Select(node => node.Connect())];
        foreach (SimulatedClient connection in connections)
        {
            connection.Call(SetName);
            if (master is { } id)
                Hello(connection, id);
        }

        return connections;
    }
}
