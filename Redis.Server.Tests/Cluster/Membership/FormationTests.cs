using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>From a node on its own to a cluster: RAFT.CLUSTER INIT and JOIN, and INFO raft on the way.</summary>
[TestFixture]
internal sealed class FormationTests : FreshSimulation
{
    private const string ClusterId = "0123456789abcdef0123456789abcdef";
    private const string Nobody = "10.0.0.9:6379";

    [Test]
    public void BeforeInit_DataCommandsAreRefused_AndLocalOnesAnswered()
    {
        SimulatedNode node = StartNodes(1)[0];
        using SimulatedClient client = node.Connect();
        string[][] refused =
        [
            ["GET", "a"], ["SET", "a", "1"], ["CLUSTER", "SLOTS"], ["CLUSTER", "NODES"], ["CLUSTER", "MYID"],
            ["CLUSTER", "KEYSLOT", "a"],
            ["RAFT.NODE", "REMOVE", "1"], ["RAFT.NODE", "ADD", "2", "127.0.0.1:1"], ["RAFT.TRANSFER_LEADER"],
            ["RAFT.TIMEOUT_NOW"],
        ];
        foreach (string[] words in refused)
        {
            Assert.That(client.Ask(words), Is.EqualTo("-NOCLUSTER No Raft Cluster"),
                string.Join(' ', words));
        }

        Assert.That(client.Ask("PING"), Is.EqualTo("+PONG"));
        Assert.That(client.Ask("ECHO", "hi"), Is.EqualTo("$hi"));
        Assert.That(client.Ask("CLIENT", "ID"), Does.StartWith(":"));
        Assert.That(client.Ask("CONFIG", "GET", "port"), Is.EqualTo($"[$port, ${SimulatedNode.Port}]"));
        Assert.That(client.Ask("TIME"), Does.StartWith("[$"));
        Assert.That(client.Ask("HELLO", "3"), Does.StartWith("%["));
    }

    [Test]
    public void OptionsThatAffectData_ApplyFromTheFirstCommand()
    {
        SimulatedNode node = StartNodes(
            1, "--set-max-intset-entries 1 --raft.periodic-interval 10000 --raft.election-timeout 20000")[0];
        using SimulatedClient client = node.Connect();
        Assert.That(client.Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(client.Ask("SADD", "set", "1", "2"), Is.EqualTo(":2"));
        Assert.That(client.Ask("OBJECT", "ENCODING", "set"), Is.EqualTo("$listpack"));
    }

    [Test]
    public void BeforeInit_InfoRaftShowsAnUninitializedNode()
    {
        SimulatedNode node = StartNodes(1)[0];
        RaftInfo info = node.Info();
        Dictionary<string, string> expected = new()
        {
            ["raft_dbid"] = "",
            ["raft_node_id"] = "0",
            ["raft_state"] = "uninitialized",
            ["raft_role"] = "(none)",
            ["raft_is_voting"] = "-",
            ["raft_voted_for"] = "-1",
            ["raft_leader_id"] = "-1",
        };
        string[] zeros =
        [
            "current_term", "num_nodes", "num_voting_nodes", "log_entries", "current_index", "commit_index",
            "last_applied_index",
            "file_size", "cache_memory_size", "cache_entries", "client_attached_entries", "fsync_count",
            "snapshot_last_idx", "num_sessions",
        ];
        foreach (string field in zeros)
            expected[$"raft_{field}"] = "0";
        Assert.Multiple(() =>
        {
            foreach ((string field, string value) in expected)
                Assert.That(info.Fields.GetValueOrDefault(field), Is.EqualTo(value), field);
        });
    }

    [Test]
    public void BeforeInit_TheConfiguredIdShows_AndInitTakesIt()
    {
        SimulatedNode node = StartNodes(1, "--raft.id 77")[0];
        Assert.That(node.Info().NodeId, Is.EqualTo(77));
        Assert.That(node.Ask("RAFT.CLUSTER", "INIT", ClusterId), Is.EqualTo($"+OK {ClusterId}"));
        RaftInfo info = node.Info();
        Assert.That((info.NodeId, info.Field("raft_dbid")), Is.EqualTo((77, ClusterId)));
        Assert.That(node.Ask("CONFIG", "SET", "raft.id", "78"),
            Does.Contain("Configuration change is not allowed after init/join for this parameter"));
    }

    [Test]
    public void Init_ValidatesItsArguments()
    {
        SimulatedNode node = StartNodes(1)[0];
        using SimulatedClient client = node.Connect();
        Assert.That(client.Ask("RAFT.CLUSTER", "INIT", "short"),
            Is.EqualTo("-ERR cluster id must be 32 characters"));
        foreach (string id in (string[])[$"my cluster{ClusterId[10..]}", $"{ClusterId[1..]}\n"])
        {
            Assert.That(client.Ask("RAFT.CLUSTER", "INIT", id),
                Is.EqualTo("-ERR cluster id must have no spaces or control characters"));
        }

        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN", "my host:6379"), Does.StartWith("-ERR invalid"));
        Assert.That(client.Ask("RAFT.CLUSTER", "INIT", ClusterId, "more"),
            Does.StartWith("-ERR wrong number of arguments"));
        Assert.That(client.Ask("RAFT.CLUSTER", "MERGE"),
            Does.StartWith("-ERR RAFT.CLUSTER supports INIT / JOIN only"));
        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN"), Does.StartWith("-ERR "));
        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN", "nowhere"), Does.StartWith("-ERR "));
        Assert.That(node.Info().IsUninitialized);

        string reply = client.Ask("RAFT.CLUSTER", "INIT");
        Assert.That(reply, Does.Match("^\\+OK [0-9a-f]{32}$"));
        Assert.That(client.Ask("RAFT.CLUSTER", "INIT"), Is.EqualTo("-ERR Already cluster member"));
        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN", "127.0.0.1:1"),
            Is.EqualTo("-ERR Already cluster member"));
        Assert.That(node.Info().Field("raft_dbid"), Is.EqualTo(reply[4..]));
    }

    [Test]
    public void AJoinThatReachesNoNode_Fails_AndMayBeRetried()
    {
        IReadOnlyList<SimulatedNode> nodes = StartNodes(2, "--raft.join-timeout 300");
        using SimulatedClient client = nodes[1].Connect();
        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN", Nobody),
            Does.StartWith("-ERR failed to connect to cluster for join"));
        Assert.That(nodes[1].Info().IsUninitialized);
        Assert.That(client.Ask("CONFIG", "SET", "raft.join-timeout", "30000"), Is.EqualTo("+OK"));
        Assert.That(nodes[0].Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(client.Ask("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        Cluster.RunUntil(() => nodes.All(node => node.Voters == nodes.Count));
        Assert.That(nodes[1].Info().State, Is.EqualTo("up"));
    }

    [Test]
    public void AJoinWhoseClientHasLeft_IsCancelled()
    {
        SimulatedNode node = StartNodes(1)[0];
        using (SimulatedClient client = node.Connect())
        {
            client.Send(new Request("RAFT.CLUSTER", "JOIN", Nobody));
            Poll("the node to join", () => node.Info().State == "joining");
        }

        Poll(
            "the node to begin a cluster", () => node.Ask("RAFT.CLUSTER", "INIT") is ['+', ..]);
    }

    [Test]
    public void WhileJoining_DataIsRefusedAsJoining()
    {
        IReadOnlyList<SimulatedNode> nodes = StartNodes(2);
        using SimulatedClient joining = nodes[1].Connect();
        joining.Send(new Request("RAFT.CLUSTER", "JOIN", nodes[0].Address));
        Poll("the node to be joining",
            () => nodes[1].Info().State == "joining");
        Assert.That(nodes[1].Ask("GET", "a"), Is.EqualTo("-NOCLUSTER No Raft Cluster (joining now)"));

        Assert.That(nodes[0].Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(ReplyText.Of(joining.ReadReply()), Is.EqualTo("+OK"),
            "the join goes through once there is a cluster");
        Cluster.RunUntil(() => nodes.All(node => node.Voters == nodes.Count));
    }

    [Test]
    public void ANodeJoinsThroughAnyMember_AndSkipsDeadAddresses()
    {
        IReadOnlyList<SimulatedNode> nodes = StartNodes(3);
        Assert.That(nodes[0].Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(nodes[1].Ask("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        Poll("node 2 to know its leader", () => nodes[1].Info().LeaderId == 1);
        Assert.That(nodes[2].Ask("RAFT.CLUSTER", "JOIN", Nobody, nodes[1].Address), Is.EqualTo("+OK"),
            "a follower points to the leader");
        Cluster.RunUntil(() => nodes.All(node => node.Voters == nodes.Count));
        Assert.That(nodes[0].Info().Number("raft_num_voting_nodes"), Is.EqualTo(3));
    }

    [Test]
    public void TheLogGrowsWithEachOperation()
    {
        IReadOnlyList<SimulatedNode> nodes = StartNodes(3);
        Assert.That(nodes[0].Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(AppliedIndex(nodes[0]), Is.EqualTo(3),
            "own membership, the leader's first entry, and the group's version");
        Assert.That(nodes[0].Ask("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(AppliedIndex(nodes[0]), Is.EqualTo(4));
        Assert.That(nodes[1].Ask("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        Poll("node 2 to be promoted",
            () => nodes[0].Info().Number("raft_num_voting_nodes") == 2);
        Assert.That(AppliedIndex(nodes[0]), Is.EqualTo(6), "added, then promoted");
        Assert.That(nodes[2].Ask("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        Assert.That(AppliedIndex(nodes[0]), Is.EqualTo(8));
        Assert.That(nodes[0].Ask("RAFT.NODE", "REMOVE", "3"), Is.EqualTo("+OK"));
        Assert.That(AppliedIndex(nodes[0]), Is.EqualTo(9));
        RaftInfo info = nodes[0].Info();
        Assert.Multiple(() =>
        {
            Assert.That(info.Number("raft_num_nodes"), Is.EqualTo(2));
            Assert.That(info.Number("raft_log_entries"), Is.EqualTo(9));
            Assert.That(info.Number("raft_commit_index"), Is.EqualTo(9));
            Assert.That(info.Role, Is.EqualTo("leader"));
            Assert.That(info.Number("raft_voted_for"), Is.EqualTo(1));
            Assert.That(info.Number("raft_file_size"), Is.GreaterThan(0));
            Assert.That(info.Number("raft_fsync_count"), Is.GreaterThan(0));
            Assert.That(info.Field("raft_node1"),
                Does.Match($"^id=2,state=connected,voting=yes,addr={nodes[1].Host},port={SimulatedNode.Port},last_conn_secs=\\d+,conn_errors=\\d+,conn_oks=[1-9]\\d*,version={GroupVersion.Newest}$"));
        });
    }

    private IReadOnlyList<SimulatedNode> StartNodes(int count, string options = "")
    {
        Cluster = new SimulatedCluster(
            new ClusterSettings { Nodes = count, Formation = Formation.ByHand, Options = $"--raft.id 0 {options}" });
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Start();

        Cluster.RunFor(10);
        return Cluster.Nodes;
    }

    /// <summary>Waits long enough for any needless entry to appear.</summary>
    private long AppliedIndex(SimulatedNode leader)
    {
        Cluster.RunFor(1000);
        Assert.That(leader.AppliedIndex, Is.EqualTo(leader.LastIndex));
        return leader.AppliedIndex;
    }
}
