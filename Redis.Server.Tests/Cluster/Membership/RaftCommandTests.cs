using NUnit.Framework;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>RedisRaft's commands as its users and their scripts know them: arity, error texts, replies.</summary>
internal sealed class RaftCommandTests : FreshSimulation
{
    private const string UnknownRole =
        "ERR the only role that may follow the address is LEARNER. Without a role, the node becomes a voter";

    [TestCase("RAFT.CLUSTER", "ERR wrong number of arguments for 'raft.cluster' command")]
    [TestCase("RAFT.CLUSTER INIT", "ERR Already cluster member")]
    [TestCase("RAFT.CLUSTER JOIN 127.0.0.1:1", "ERR Already cluster member")]
    [TestCase("RAFT.CLUSTER JOIN", "ERR wrong number of arguments for 'raft.cluster' command")]
    [TestCase("RAFT.CLUSTER LEAVE", "ERR RAFT.CLUSTER supports INIT / JOIN only")]
    [TestCase("RAFT.NODE", "ERR wrong number of arguments for 'raft.node' command")]
    [TestCase("RAFT.NODE LIST", "ERR RAFT.NODE supports ADD / REMOVE only")]
    [TestCase("RAFT.NODE ADD 9", "ERR wrong number of arguments for 'raft.node' command")]
    [TestCase("RAFT.NODE ADD x 127.0.0.1:1", "ERR invalid node id")]
    [TestCase("RAFT.NODE ADD -1 127.0.0.1:1", "ERR invalid node id")]
    [TestCase("RAFT.NODE ADD 9 nowhere", "ERR invalid node address")]
    [TestCase("RAFT.NODE ADD 2 127.0.0.1:1", "ERR node id has already been used in this cluster")]
    [TestCase("RAFT.NODE ADD 9 127.0.0.1:1 VOTER", UnknownRole)]
    [TestCase("RAFT.NODE ADD 9 127.0.0.1:1 WITNESS", UnknownRole)]
    [TestCase("RAFT.NODE ADD 9 127.0.0.1:1 AS LEARNER", UnknownRole)]
    [TestCase("RAFT.NODE REMOVE", "ERR wrong number of arguments for 'raft.node' command")]
    [TestCase("RAFT.NODE REMOVE x", "ERR invalid node id")]
    [TestCase("RAFT.NODE REMOVE 0", "ERR invalid node id")]
    [TestCase("RAFT.NODE REMOVE 99", "ERR node id does not exist")]
    [TestCase("RAFT.TRANSFER_LEADER 2 3", "ERR wrong number of arguments for 'raft.transfer_leader' command")]
    [TestCase("RAFT.TRANSFER_LEADER x", "ERR invalid node id")]
    [TestCase("RAFT.TRANSFER_LEADER 1", "ERR invalid node id")]
    [TestCase("RAFT.TRANSFER_LEADER 99", "ERR invalid node id")]
    [TestCase("RAFT.TIMEOUT_NOW 1", "ERR wrong number of arguments for 'raft.timeout_now' command")]
    [TestCase("RAFT.NODESHUTDOWN", "ERR wrong number of arguments for 'raft.nodeshutdown' command")]
    [TestCase("RAFT.NODESHUTDOWN 99", "ERR invalid node id")]
    [TestCase("RAFT", "ERR wrong number of arguments for 'raft' command")]
    [TestCase("RAFT NONSENSE", "ERR unknown command 'NONSENSE'")]
    [TestCase("RAFT.DEBUG", "ERR wrong number of arguments for 'raft.debug' command")]
    [TestCase("RAFT.DEBUG NONSENSE", "ERR invalid debug subcommand")]
    [TestCase("RAFT.DEBUG EXEC", "ERR wrong number of arguments for 'raft.debug' command")]
    [TestCase("RAFT.DEBUG COMPACT sometime", "ERR invalid compact async value")]
    [TestCase("RAFT.DEBUG NODECFG", "ERR wrong number of arguments for 'raft.debug' command")]
    [TestCase("RAFT.DEBUG NODECFG x +voting", "ERR invalid node id")]
    [TestCase("RAFT.DEBUG NODECFG 99 +voting", "ERR node does not exist")]
    [TestCase("RAFT.DEBUG NODECFG 2 +flying", "ERR invalid nodecfg option")]
    [TestCase("RAFT.DEBUG SENDSNAPSHOT", "ERR wrong number of arguments for 'raft.debug' command")]
    [TestCase("RAFT.DEBUG SENDSNAPSHOT x", "ERR invalid node id")]
    [TestCase("RAFT.DEBUG SENDSNAPSHOT 99", "ERR node does not exist")]
    [TestCase("RAFT.DEBUG DISABLE_APPLY x",
        "ERR CONFIG SET failed (possibly related to argument 'raft.log-disable-apply') - argument must be 'yes' or 'no'")]
    [TestCase("RAFT.DEBUG COMMANDSPEC nonsense", "ERR no such command")]
    [TestCase("RAFT.CONFIG GET", "ERR Unknown RAFT.CONFIG subcommand or wrong number of arguments")]
    [TestCase("RAFT.CONFIG SET nonsense 1",
        "ERR Unknown option or number of arguments for CONFIG SET - 'raft.nonsense'")]
    [TestCase("RAFT.SHARDGROUP", "ERR wrong number of arguments for 'raft.shardgroup' command")]
    [TestCase("RAFT.SHARDGROUP GET", "ERR RedisRaft sharding not enabled")]
    [TestCase("RAFT.IMPORT 1 2 key value", "ERR not an importing slot")]
    [TestCase("RAFT.SCAN", "ERR wrong number of arguments for 'raft.scan' command")]
    [TestCase("RAFT.SCAN 0 0:16383", "ERR couldn't parse slots")]
    [TestCase("FAILOVER", "ERR not supported: ")]
    [TestCase("DEBUG SLEEP 0", "ERR not supported by RedisRaft: ")]
    [TestCase("CONFIG SET raft.id 5",
        "ERR CONFIG SET failed (possibly related to argument 'raft.id') - Configuration change is not allowed after init/join for this parameter")]
    public void Errors_UseRedisRaftsTexts(string line, string error)
    {
        SimulatedNode leader = Cluster.Leader;
        Assert.That(leader.Ask(line.Split(' ')), Does.StartWith($"-{error}"));
    }

    [Test]
    public void Follower_RefusesLeaderOnlyCommands()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = follower.Connect();
        string moved = $"-MOVED 0 {leader.Address}";
        foreach (string line in new[] { "RAFT.NODE ADD 9 127.0.0.1:1",
            "RAFT.NODE REMOVE 1", $"RAFT.DEBUG NODECFG {leader.Id} -voting" })
        {
            Assert.That(client.Ask(line.Split(' ')), Is.EqualTo(moved), line);
        }

        Assert.That(client.Ask("RAFT.TRANSFER_LEADER"), Is.EqualTo("-ERR not leader"));
    }

    [Test]
    public void Debug_WorksOnEveryNode()
    {
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            using SimulatedClient client = node.Connect();
            Assert.That(client.Ask("RAFT.DEBUG", "USED_NODE_IDS"), Is.EqualTo("[:1, :2, :3]"));
            Assert.That(client.Ask("raft.debug", "exec", "exists", "nothing"), Is.EqualTo(":0"));
            Assert.That(client.Ask("RAFT.DEBUG", "COMMANDSPEC", "get"), Is.EqualTo(":2"));
            Assert.That(client.Ask("RAFT.DEBUG", "COMMANDSPEC", "SET"), Is.EqualTo(":4"));
            Assert.That(client.Ask("RAFT.DEBUG", "DELAY_APPLY", "1000"), Is.EqualTo("+OK"));
            Assert.That(client.Ask("CONFIG", "GET", "raft.log-delay-apply"),
                Is.EqualTo("[$raft.log-delay-apply, $1000]"));
            Assert.That(client.Ask("RAFT.DEBUG", "DELAY_APPLY", "0"), Is.EqualTo("+OK"));
            Assert.That(client.Ask("RAFT.DEBUG", "DISABLE_APPLY", "0"), Is.EqualTo("+OK"));
            Assert.That(client.Ask("RAFT.CONFIG", "GET", "request-timeout"),
                Is.EqualTo("[$request-timeout, $200]"));
            Assert.That(client.Ask("RAFT.CONFIG", "SET", "raft.request-timeout", "201"), Is.EqualTo("+OK"));
            Assert.That(client.Ask("CONFIG", "GET", "raft.request-timeout"),
                Is.EqualTo("[$raft.request-timeout, $201]"));
            Assert.That(client.Ask("RAFT.CONFIG", "SET", "request-timeout", "200"), Is.EqualTo("+OK"));
        }
    }

    [Test]
    public void AVoter_CanBeDemotedAndPromoted()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        string id = $"{follower.Id}";
        Assert.That(leader.Ask("RAFT.DEBUG", "NODECFG", id, "-voting"), Is.EqualTo("+OK"));
        Assert.That(leader.Info().Number("raft_num_voting_nodes"), Is.EqualTo(2));
        Assert.That(leader.Ask("RAFT.DEBUG", "NODECFG", id), Does.StartWith($"$id={id} voting=0 "));
        Assert.That(leader.Info().Members.Single(member => member.Id == id).IsVoting, Is.False);
        Assert.That(leader.Ask("SET", "without", "vote"), Is.EqualTo("+OK"));
        Poll("the follower to know, and to follow on", () =>
            follower.Info() is { } info && info.Field("raft_is_voting") == "no"
                && follower.Ask("RAFT.DEBUG", "EXEC", "GET", "without") == "$vote");
        Assert.That(leader.Ask("RAFT.DEBUG", "NODECFG", id, "+voting"), Is.EqualTo("+OK"));
        Poll("its vote to count", () => leader.Info().Number("raft_num_voting_nodes") == 3);
    }

    [Test]
    public void ALearner_HasAllDataAndNoVote_WhoeverLeads()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode learner = Cluster.Followers[0];
        string id = $"{learner.Id}";
        Assert.That(leader.Ask("RAFT.NODE", "ROLE", id, "king"), Is.EqualTo("-ERR syntax error"));
        Assert.That(leader.Ask("RAFT.NODE", "ROLE", "99", "LEARNER"), Is.EqualTo("-ERR node id does not exist"));
        Assert.That(leader.Ask("RAFT.NODE", "ROLE", id, "LEARNER"), Is.EqualTo("+OK"));
        Assert.That(leader.Ask("RAFT.DEBUG", "NODECFG", id, "+voting"), Does.StartWith("-ERR the node is a learner"));
        string other = $"{leader.Info().Members.Single(member => member.IsVoting).Id}";
        Assert.That(leader.Ask("RAFT.TRANSFER_LEADER", other), Is.EqualTo("+OK"));
        leader = Cluster.Leader;
        Assert.That(leader.Ask("SET", "for", "learners"), Is.EqualTo("+OK"));
        Poll("the learner to know, and to follow on", () =>
            learner.Info() is { IsLearner: true, IsVoting: false }
                && learner.Ask("RAFT.DEBUG", "EXEC", "GET", "for") == "$learners");
        Assert.That(leader.Ask("RAFT.NODE", "ROLE", id, "VOTER"), Is.EqualTo("+OK"));
        Poll("its vote to count", () => leader.Info().Number("raft_num_voting_nodes") == 3);
    }

    [Test]
    public void ASnapshot_IsSentOnDemand()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        string id = $"{follower.Id}";
        Assert.That(leader.Ask("RAFT.DEBUG", "SENDSNAPSHOT", $"{leader.Id}"),
            Is.EqualTo("-ERR cannot send snapshot itself"));
        Assert.That(leader.Ask("SET", "kept", "1"), Is.EqualTo("+OK"));
        Assert.That(leader.Ask("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(leader.Info().Number("raft_log_entries"), Is.Zero);
        long received = follower.Info().Number("raft_snapshotreq_received");
        Assert.That(leader.Ask("RAFT.DEBUG", "SENDSNAPSHOT", id), Is.EqualTo("+OK"));
        Poll("the follower to be offered it",
            () => follower.Info().Number("raft_snapshotreq_received") > received);
        Assert.That(leader.Ask("SET", "kept", "2"), Is.EqualTo("+OK"));
        Poll("the follower to go on with the log",
            () => follower.Ask("RAFT.DEBUG", "EXEC", "GET", "kept") == "$2");
        Assert.That(leader.Ask("RAFT.DEBUG", "COMPACT", "1"), Is.EqualTo("+OK"), "does not wait");
    }

    [Test]
    public void Info_HasRedisRaftsSectionsAndFields()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        string text = client.Query("INFO", "raft").AsString;
        string[] sections = ["version", "general", "log", "snapshot", "clients", "stats"];
        Assert.That(text.Split("\r\n").Where(line => line.StartsWith('#')),
            Is.EqualTo(sections.Select(name => $"# raft_{name}")));
        RaftInfo info = new(text);
        string[] fields =
        [
            "version", "git_sha1", "dbid", "node_id", "state", "role", "is_voting", "voted_for", "leader_id",
            "current_term", "num_nodes", "num_voting_nodes",
            "node1", "node2", "log_entries", "current_index", "commit_index", "last_applied_index", "file_size",
            "cache_memory_size", "cache_entries",
            "client_attached_entries", "fsync_count", "fsync_max_microseconds", "fsync_avg_microseconds",
            "snapshot_filename", "snapshot_last_idx",
            "snapshot_last_term", "snapshot_size", "snapshot_time_secs", "snapshots_created", "snapshots_received",
            "snapshot_in_progress",
            "snapshot_in_progress_last_idx", "snapshot_in_progress_last_term", "proxy_reqs", "proxy_failed_reqs",
            "proxy_failed_responses",
            "proxy_outstanding_reqs", "appendreq_received", "appendreq_with_entry_received", "snapshotreq_received",
            "exec_throttled", "num_sessions", "migrated_keys", "migration_lock_max_microseconds",
        ];
        Assert.That(fields.Where(field => !info.Fields.ContainsKey($"raft_{field}")), Is.Empty);
        Assert.That((info.State, info.Role, info.Field("raft_is_voting"), info.Field("raft_snapshot_in_progress")),
            Is.EqualTo(("up", "leader", "yes", "no")));
    }

    [Test]
    public void WatchingClients_CountAsSessions()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient first = leader.Connect();
        using SimulatedClient second = leader.Connect();
        Assert.That(first.Ask("WATCH", "a", "b"), Is.EqualTo("+OK"));
        Assert.That(second.Ask("WATCH", "a"), Is.EqualTo("+OK"));
        Assert.That(second.Ask("WATCH", "c"), Is.EqualTo("+OK"));
        Assert.That(leader.Info().Number("raft_num_sessions"), Is.EqualTo(2));
        Assert.That(first.Ask("UNWATCH"), Is.EqualTo("+OK"));
        Assert.That(leader.Info().Number("raft_num_sessions"), Is.EqualTo(1));
        second.Dispose();
        Poll("its session to end with the client",
            () => leader.Info().Number("raft_num_sessions") == 0);
    }

    [Test]
    public void Raft_RunsACommandThroughTheLog()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        long before = SettledIndex();
        Assert.That(client.Ask("RAFT", "SET", "through", "log"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("RAFT", "GET", "through"), Is.EqualTo("$log"));
        Assert.That(SettledIndex(), Is.EqualTo(before + 1));
        Reply[] replies = client.Exchange(
            [new("MULTI"), new("RAFT.NODE", "REMOVE", "2"), new("SET", "through", "2"), new("EXEC")]);
        Assert.That(replies.Select(ReplyText.Of),
            Is.EqualTo(new[] { "+OK", "-ERR Command not allowed inside a transaction", "+QUEUED",
                "-EXECABORT Transaction discarded because of previous errors." }));
    }
}
