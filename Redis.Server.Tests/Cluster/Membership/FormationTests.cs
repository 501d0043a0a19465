using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>From a node on its own to a cluster: RAFT.CLUSTER INIT and JOIN, and INFO raft on the way.</summary>
[TestFixture]
[Category("Long")]
internal sealed class FormationTests() : FreshCluster(0)
{
    private const string ClusterId = "0123456789abcdef0123456789abcdef";

    [Test]
    public async Task BeforeInit_DataCommandsAreRefused_AndLocalOnesAnswered()
    {
        TestNode node = await Cluster.AddAsync();
        using TestClient client = await node.ConnectAsync();
        string[][] refused =
        [
            ["GET", "a"], ["SET", "a", "1"], ["CLUSTER", "SLOTS"], ["CLUSTER", "NODES"], ["CLUSTER", "MYID"],
            ["CLUSTER", "KEYSLOT", "a"],
            ["RAFT.NODE", "REMOVE", "1"], ["RAFT.NODE", "ADD", "2", "127.0.0.1:1"], ["RAFT.TRANSFER_LEADER"],
            ["RAFT.TIMEOUT_NOW"],
        ];
        foreach (string[] words in refused)
        {
            Assert.That(await client.AskAsync(words), Is.EqualTo("-NOCLUSTER No Raft Cluster"),
                string.Join(' ', words));
        }

        Assert.That(await client.AskAsync("PING"), Is.EqualTo("+PONG"));
        Assert.That(await client.AskAsync("ECHO", "hi"), Is.EqualTo("$hi"));
        Assert.That(await client.AskAsync("CLIENT", "ID"), Does.StartWith(":"));
        Assert.That(await client.AskAsync("CONFIG", "GET", "port"), Is.EqualTo($"[$port, ${node.Port}]"));
        Assert.That(await client.AskAsync("TIME"), Does.StartWith("[$"));
        Assert.That(await client.AskAsync("HELLO", "3"), Does.StartWith("%["));
    }

    [Test]
    public async Task OptionsThatAffectData_ApplyFromTheFirstCommand()
    {
        TestNode node = await Cluster.AddAsync("--set-max-intset-entries", "1", "--raft.periodic-interval", "10000",
            "--raft.election-timeout", "20000");
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await client.AskAsync("SADD", "set", "1", "2"), Is.EqualTo(":2"));
        Assert.That(await client.AskAsync("OBJECT", "ENCODING", "set"), Is.EqualTo("$listpack"));
    }

    [Test]
    public async Task BeforeInit_InfoRaftShowsAnUninitializedNode()
    {
        TestNode node = await Cluster.AddAsync();
        RaftInfo info = await node.InfoAsync();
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
    public async Task BeforeInit_TheConfiguredIdShows_AndInitTakesIt()
    {
        TestNode node = (await Cluster.AddAsync(1, "--raft.id", "77"))[0];
        Assert.That((await node.InfoAsync()).NodeId, Is.EqualTo(77));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT", ClusterId), Is.EqualTo($"+OK {ClusterId}"));
        RaftInfo info = await node.InfoAsync();
        Assert.That((info.NodeId, info.Field("raft_dbid")), Is.EqualTo((77, ClusterId)));
        Assert.That(await node.AskAsync("CONFIG", "SET", "raft.id", "78"),
            Does.Contain("Configuration change is not allowed after init/join for this parameter"));
    }

    [Test]
    public async Task Init_ValidatesItsArguments()
    {
        TestNode node = await Cluster.AddAsync();
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT", "short"),
            Is.EqualTo("-ERR cluster id must be 32 characters"));
        foreach (string id in (string[])[$"my cluster{ClusterId[10..]}", $"{ClusterId[1..]}\n"])
        {
            Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT", id),
                Is.EqualTo("-ERR cluster id must have no spaces or control characters"));
        }

        Assert.That(await client.AskAsync("RAFT.CLUSTER", "JOIN", "my host:6379"), Does.StartWith("-ERR invalid"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT", ClusterId, "more"),
            Does.StartWith("-ERR wrong number of arguments"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "MERGE"),
            Does.StartWith("-ERR RAFT.CLUSTER supports INIT / JOIN only"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "JOIN"), Does.StartWith("-ERR "));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "JOIN", "nowhere"), Does.StartWith("-ERR "));
        Assert.That((await node.InfoAsync()).IsUninitialized);

        string reply = await client.AskAsync("RAFT.CLUSTER", "INIT");
        Assert.That(reply, Does.Match("^\\+OK [0-9a-f]{32}$"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "INIT"), Is.EqualTo("-ERR Already cluster member"));
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "JOIN", "127.0.0.1:1"),
            Is.EqualTo("-ERR Already cluster member"));
        Assert.That((await node.InfoAsync()).Field("raft_dbid"), Is.EqualTo(reply[4..]));
    }

    [Test]
    public async Task AJoinThatReachesNoNode_Fails_AndMayBeRetried()
    {
        IReadOnlyList<TestNode> nodes = await Cluster.AddAsync(2, "--raft.join-timeout", "300");
        using TestClient client = await nodes[1].ConnectAsync();
        string nobody = $"127.0.0.1:{LoopbackPorts.Next()}";
        Assert.That(await client.AskAsync("RAFT.CLUSTER", "JOIN", nobody),
            Does.StartWith("-ERR failed to connect to cluster for join"));
        Assert.That((await nodes[1].InfoAsync()).IsUninitialized);
        Assert.That(await client.AskAsync("CONFIG", "SET", "raft.join-timeout", "30000"), Is.EqualTo("+OK"));
        await Cluster.FormAsync();
        Assert.That((await nodes[1].InfoAsync()).State, Is.EqualTo("up"));
    }

    [Test]
    public async Task AJoinByANameThatDoesNotExist_FailsAtOnce()
    {
        TestNode node = await Cluster.AddAsync();
        long began = Environment.TickCount64;
        Assert.That(
            await node.AskAsync("RAFT.CLUSTER", "JOIN", "no-such-node.invalid:6379"),
            Does.StartWith("-ERR failed to connect to cluster for join").And.Contain("the name cannot be resolved"));
        Assert.That(Environment.TickCount64 - began, Is.LessThan(20_000), "raft.join-timeout is 120 s");
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
    }

    /// <summary>For example from a script that did not wait for the first reply.</summary>
    [Test]
    public async Task OfConcurrentInits_OnlyOneSucceeds()
    {
        TestNode node = await Cluster.AddAsync();
        TestClient[] clients = await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => node.ConnectAsync()));
        string[] replies = await Task.WhenAll(clients.Select(client => client.AskAsync("RAFT.CLUSTER", "INIT")));
        foreach (TestClient client in clients)
            client.Dispose();
        string[] begun = [.. replies.Where(reply => reply.StartsWith("+OK ", StringComparison.Ordinal))];
        Assert.That(begun, Has.Length.EqualTo(1), string.Join('\n', replies));
        Assert.That(replies.Except(begun), Is.SubsetOf(new[]
        {
            "-NOCLUSTER No Raft Cluster (joining now)", "-ERR Already cluster member",
        }));
        node.Process.Kill();
        node.Start();
        await Cluster.LeaderAsync();
        Assert.That((await node.InfoAsync()).Field("raft_dbid"), Is.EqualTo(begun[0]["+OK ".Length..]));
    }

    [Test]
    public async Task AJoinWhoseClientHasLeft_IsCancelled()
    {
        TestNode node = await Cluster.AddAsync();
        using (TestClient client = await node.ConnectAsync())
        {
            string nobody = $"127.0.0.1:{LoopbackPorts.Next()}";
            await client.SendAsync(TestClient.Encode(new Request("RAFT.CLUSTER", "JOIN", nobody)));
            await Eventually.TrueAsync("the node to join", async () => (await node.InfoAsync()).State == "joining");
        }

        await Eventually.TrueAsync(
            "the node to begin a cluster", async () => await node.AskAsync("RAFT.CLUSTER", "INIT") is ['+', ..]);
    }

    [Test]
    public async Task WhileJoining_DataIsRefusedAsJoining()
    {
        IReadOnlyList<TestNode> nodes = await Cluster.AddAsync(2);
        using TestClient joining = await nodes[1].ConnectAsync();
        await joining.SendAsync(TestClient.Encode(new Request("RAFT.CLUSTER", "JOIN", nodes[0].Address)));
        await Eventually.TrueAsync("the node to be joining",
            async () => (await nodes[1].InfoAsync()).State == "joining");
        Assert.That(await nodes[1].AskAsync("GET", "a"), Is.EqualTo("-NOCLUSTER No Raft Cluster (joining now)"));

        Assert.That(await nodes[0].AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(ReplyText.Of(await joining.ReadAsync()), Is.EqualTo("+OK"),
            "the join goes through once there is a cluster");
        await Cluster.SettledAsync();
    }

    [Test]
    public async Task ANodeJoinsThroughAnyMember_AndSkipsDeadAddresses()
    {
        IReadOnlyList<TestNode> nodes = await Cluster.AddAsync(3);
        Assert.That(await nodes[0].AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(await nodes[1].AskAsync("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("node 2 to know its leader", async () => (await nodes[1].InfoAsync()).LeaderId == 1);
        string nobody = $"127.0.0.1:{LoopbackPorts.Next()}";
        Assert.That(await nodes[2].AskAsync("RAFT.CLUSTER", "JOIN", nobody, nodes[1].Address), Is.EqualTo("+OK"),
            "a follower points to the leader");
        await Cluster.SettledAsync();
        Assert.That((await nodes[0].InfoAsync()).Number("raft_num_voting_nodes"), Is.EqualTo(3));
    }

    [Test]
    public async Task TheLogGrowsWithEachOperation()
    {
        IReadOnlyList<TestNode> nodes = await Cluster.AddAsync(3, TestCluster.Steady);
        Assert.That(await nodes[0].AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(await AppliedIndexAsync(nodes[0]), Is.EqualTo(3),
            "own membership, the leader's first entry, and the group's version");
        Assert.That(await nodes[0].AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await AppliedIndexAsync(nodes[0]), Is.EqualTo(4));
        Assert.That(await nodes[1].AskAsync("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("node 2 to be promoted",
            async () => (await nodes[0].InfoAsync()).Number("raft_num_voting_nodes") == 2);
        Assert.That(await AppliedIndexAsync(nodes[0]), Is.EqualTo(6), "added, then promoted");
        Assert.That(await nodes[2].AskAsync("RAFT.CLUSTER", "JOIN", nodes[0].Address), Is.EqualTo("+OK"));
        Assert.That(await Cluster.IndexAsync(), Is.EqualTo(8));
        Assert.That(await nodes[0].AskAsync("RAFT.NODE", "REMOVE", "3"), Is.EqualTo("+OK"));
        Assert.That(await AppliedIndexAsync(nodes[0]), Is.EqualTo(9));
        RaftInfo info = await nodes[0].InfoAsync();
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
                Does.Match($"^id=2,state=connected,voting=yes,addr=127.0.0.1,port={nodes[1].Port},last_conn_secs=\\d+,conn_errors=\\d+,conn_oks=[1-9]\\d*,version={GroupVersion.Newest}$"));
        });
    }

    private static async Task<long> AppliedIndexAsync(TestNode leader)
    {
        RaftInfo info = await Eventually.GetAsync("the leader to have applied its log", async () =>
            await leader.InfoAsync() is { IsLeader: true } info
                && info.Number("raft_last_applied_index") == info.Number("raft_current_index") ? info : null);
        return info.Number("raft_current_index");
    }
}
