using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>RAFT.NODE ADD and REMOVE.</summary>
[Category("Long")]
internal sealed class MembershipTests() : FreshCluster(3)
{
    [Test]
    public async Task Add_GivesAnIdAndTheClusterId()
    {
        TestNode leader = await Cluster.LeaderAsync();
        string clusterId = (await leader.InfoAsync()).Field("raft_dbid");
        using TestClient client = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("RAFT.NODE", "ADD", "0", "127.0.0.1:1"), Is.EqualTo($"[:4, ${clusterId}]"),
            "0 asks for an id");
        Assert.That(await client.AskAsync("RAFT.NODE", "ADD", "9", "127.0.0.1:2"), Is.EqualTo($"[:9, ${clusterId}]"));
        RaftInfo info = await leader.InfoAsync();
        Assert.Multiple(() =>
        {
            Assert.That(info.Number("raft_num_nodes"), Is.EqualTo(5));
            Assert.That(info.Number("raft_num_voting_nodes"), Is.EqualTo(3), "what never answered is never promoted");
            Assert.That(info.Members.Count, Is.EqualTo(4));
        });
        Assert.That(await client.AskAsync("RAFT.NODE", "REMOVE", "4"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("RAFT.NODE", "ADD", "4", "127.0.0.1:1"),
            Is.EqualTo("-ERR node id has already been used in this cluster"));
        Assert.That(await client.AskAsync("RAFT.NODE", "ADD", "0", "127.0.0.1:1"), Is.EqualTo($"[:10, ${clusterId}]"),
            "an id is never given twice");
    }

    /// <summary>
    /// The leader or the node may die between the membership change and the reply. The node retries, and must not leave
    /// an orphaned member behind.
    /// </summary>
    [Test]
    public async Task ANodeThatMissedTheReplyToItsJoin_GetsTheSameIdOnRetry()
    {
        TestNode leader = await Cluster.LeaderAsync();
        string clusterId = (await leader.InfoAsync()).Field("raft_dbid");
        foreach ((string wanted, long given) in new[] { ("0", 4L), ("9", 9L) })
        {
            TestNode node = await Cluster.AddAsync("--raft.id", wanted);
            string instance = (await node.AskAsync("RAFT.NODE", "INSTANCE"))[1..];
            Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", wanted, node.Address, instance),
                Is.EqualTo($"[:{given}, ${clusterId}]"));
            node.Process.Kill();
            node.Start();
            await node.ReadyAsync();
            Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
            Assert.That((await node.InfoAsync()).NodeId, Is.EqualTo(given));
        }

        await Cluster.SettledAsync(); // all of them vote
        Assert.That((await leader.InfoAsync()).Number("raft_num_nodes"), Is.EqualTo(5));
    }

    [Test]
    public async Task ALearner_ReplacesTheLeader()
    {
        TestNode leader = await Cluster.LeaderAsync();
        string id = $"{(await leader.InfoAsync()).NodeId}";
        TestNode node = await Cluster.AddAsync();
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "0", node.Address, "LEARNER"), Does.StartWith("[:4, "));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("SET", "kept", "1"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the learner to have its place and the data", async () =>
            await node.InfoAsync() is { NodeId: 4, IsLearner: true }
                && await node.AskAsync("RAFT.DEBUG", "EXEC", "GET", "kept") == "$1");
        Assert.That(await leader.AskAsync("RAFT.NODE", "REPLACE", id, id), Does.StartWith("-ERR "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "REPLACE", id, "4"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the others to go on with it", async () =>
            await node.InfoAsync() is { IsVoting: true, LeaderId: > 0 } info && $"{info.LeaderId}" != id
                && info.Number("raft_num_nodes") == 3 && info.Number("raft_num_voting_nodes") == 3);
    }

    [Test]
    public async Task InvalidRequests_AreReported()
    {
        using TestClient leader = await (await Cluster.LeaderAsync()).ConnectAsync();
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "2", "127.0.0.1:1"),
            Is.EqualTo("-ERR node id has already been used in this cluster"));
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "-1", "127.0.0.1:1"), Does.StartWith("-ERR "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "x", "127.0.0.1:1"), Does.StartWith("-ERR "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "7", "nowhere"), Does.StartWith("-ERR "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", "8"), Is.EqualTo("-ERR node id does not exist"));
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", "x"), Does.StartWith("-ERR "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "LIST", "1"),
            Does.StartWith("-ERR RAFT.NODE supports ADD / REMOVE only"));
        Assert.That(await leader.AskAsync("RAFT.NODE", "ADD", "7"), Does.StartWith("-ERR "));

        TestNode follower = await Cluster.FollowerAsync();
        TestNode moved = await Cluster.LeaderAsync();
        Assert.That(await follower.AskAsync("RAFT.NODE", "REMOVE", "2"), Is.EqualTo($"-MOVED 0 {moved.Address}"));
    }

    [Test]
    public async Task AMemberThatTheMajorityNeeds_IsRemovedByForceOnly()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        long[] ids = [(await others[0].InfoAsync()).NodeId, (await others[1].InfoAsync()).NodeId];
        Assert.That(await leader.AskAsync("CONFIG", "SET", "raft.election-timeout", "20000"), Is.EqualTo("+OK"));
        others[1].Process.Kill();
        string refusal = $"-ERR without node {ids[0]} there would be no majority: "
            + $"of 2 voting members {ids[1]} would not answer.";
        await Eventually.TrueAsync("the leader to miss a node", async () =>
            (await leader.InfoAsync()).Members.Any(member => member.State == "disconnected"));
        Assert.That(
            await leader.AskAsync("RAFT.NODE", "REMOVE", $"{ids[0]}"),
            Does.StartWith(refusal).And.EndWith($"RAFT.NODE REMOVE {ids[0]} FORCE"));
        Assert.That(await leader.AskAsync("RAFT.DEBUG", "NODECFG", $"{ids[0]}", "-voting"), Does.StartWith(refusal));
        Assert.That(await leader.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));

        Task<string> forced = leader.AskAsync("RAFT.NODE", "REMOVE", $"{ids[0]}", "FORCE");
        others[1].Start();
        Assert.That(await forced, Is.EqualTo("+OK"), "once there is a majority to agree on it");
    }

    /// <summary>Its connections hang, like those of a machine that lost power.</summary>
    [Test]
    public async Task AMemberThatJustStoppedResponding_DoesNotCountTowardsTheMajority()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        long id = (await others[0].InfoAsync()).NodeId;
        others[1].Process.Stop();
        string refusal = await leader.AskAsync("RAFT.NODE", "REMOVE", $"{id}");
        others[1].Process.Continue();
        Assert.That(refusal, Does.StartWith($"-ERR without node {id} there would be no majority"));
    }

    [Test]
    public async Task AMember_DoesNotLeaveOnAnUnconfirmedRemoval()
    {
        TestNode follower = await Cluster.FollowerAsync();
        long id = (await follower.InfoAsync()).NodeId;
        string refusal = await follower.AskAsync("RAFT.NODESHUTDOWN", $"{id}");
        Assert.That(refusal, Does.StartWith($"-ERR node {id} is a member"));
        TestNode alone = await Cluster.AddAsync();
        Assert.That(await alone.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(await alone.AskAsync("RAFT.NODESHUTDOWN", "1"), Does.StartWith("-ERR node 1 is the only member"));
        Assert.That(await alone.AskAsync("RAFT.NODE", "REMOVE", "1"), Does.StartWith("-ERR node 1 is the last member"));
        Assert.That(await alone.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
    }

    [Test]
    public async Task AMembersAddress_CanOnlyBeChangedToWhereItRuns()
    {
        TestNode leader = await Cluster.LeaderAsync(), other = await Cluster.FollowerAsync();
        long id = (await other.InfoAsync()).NodeId;
        Assert.That(
            await leader.AskAsync("RAFT.NODE", "MOVE", $"{id}", leader.Address),
            Does.StartWith($"-ERR address {leader.Address} does not lead to node {id}: "));
        Assert.That(await leader.AskAsync("RAFT.NODE", "MOVE", $"{id}", other.Address), Is.EqualTo("+OK"));
        string refusal = await leader.AskAsync("RAFT.NODE", "MOVE", "99", other.Address);
        Assert.That(refusal, Is.EqualTo("-ERR node id does not exist"));
    }

    [Test]
    public async Task ANodeThatWasDownWhenItWasRemoved_LearnsItFromTheOthers()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode removed = await Cluster.FollowerAsync();
        long id = (await removed.InfoAsync()).NodeId;
        removed.Process.Kill();
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", $"{id}"), Is.EqualTo("+OK"));
        removed.Start();
        Assert.That(await removed.Process.ExitAsync(), Is.Zero, removed.Output);
        Assert.That(Directory.GetFiles(Path.Combine(removed.Directory, $"removed-node-{id}"), "raft.meta"),
            Has.Length.EqualTo(1), "its files are put aside");
        Assert.That(Directory.GetFiles(removed.Directory).Select(Path.GetFileName), Is.EqualTo(new[] { "raft.lock" }));
        removed.Start();
        await removed.ReadyAsync();
        Assert.That((await removed.InfoAsync()).IsUninitialized, "and stays dead");
    }

    [Test]
    public async Task AClusterShrinksToOne_LeaderIncluded_AndGrowsAgain()
    {
        TestNode first = await Cluster.LeaderAsync();
        Assert.That(await first.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        long id = (await first.InfoAsync()).NodeId;
        Assert.That(await first.AskAsync("RAFT.NODE", "REMOVE", $"{id}"), Is.EqualTo("+OK"));
        Assert.That(await first.Process.ExitAsync(), Is.Zero, "a leader that removed itself ends, too");

        TestNode second = await Cluster.LeaderAsync();
        RaftInfo left = await second.InfoAsync();
        Assert.That(left.Number("raft_num_nodes"), Is.EqualTo(2));
        Assert.That(await second.AskAsync("RAFT.NODE", "REMOVE", $"{left.Members[0].Id}"), Is.EqualTo("+OK"));
        Assert.That(await Cluster.Nodes.Single(node => node != first && node != second).Process.ExitAsync(), Is.Zero);
        Assert.That(await second.AskAsync("GET", "kept"), Is.EqualTo("$yes"), "one node is a majority of one");
        Assert.That(await second.AskAsync("SET", "kept", "again"), Is.EqualTo("+OK"));

        TestNode added = await Cluster.AddAsync();
        Assert.That(await added.AskAsync("RAFT.CLUSTER", "JOIN", second.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        RaftInfo grown = await added.InfoAsync();
        Assert.That((grown.NodeId, grown.Number("raft_num_voting_nodes")), Is.EqualTo((4L, 2L)));
    }

    /// <summary>The previous configuration is then known only from a snapshot, not from a log entry.</summary>
    [Test]
    public async Task ARemovedNode_Exits_EvenIfItsJoinWasCompactedOutOfTheLog()
    {
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            node.Process.Kill();
        }

        foreach (TestNode node in Cluster.Nodes)
            node.Start();
        await Cluster.SettledAsync();
        TestNode follower = await Cluster.FollowerAsync();
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("RAFT.NODE", "REMOVE", $"{(await follower.InfoAsync()).NodeId}"),
            Is.EqualTo("+OK"));
        Assert.That(await follower.Process.ExitAsync(), Is.Zero);
    }
}
