using NUnit.Framework;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>RAFT.NODE ADD and REMOVE.</summary>
internal sealed class MembershipTests : FreshSimulation
{
    [Test]
    public void LookingForAStoppedMember_AtTheOthersAddresses_CausesNoWarningAboutThem()
    {
        // The seeds are IP addresses and the members have names, so each seed seems to be a further address.
        Cluster = SimulatedCluster.Start(new ClusterSettings { UsesNames = true });
        string seeds = string.Join(',', Cluster.Nodes.Select(SimulatedTools.AddressOf));
        Cluster[2].Arguments = ["--raft.bootstrap", seeds];
        Cluster[2].Restart();
        Cluster.Converge();
        Cluster[3].Crash();
        Cluster.RunFor(10_000);

        Assert.That(Cluster.Nodes.SelectMany(node => node.Warnings), Has.None.Match(@"this node is \d, not"));
        Assert.That(Cluster[2].Warnings, Has.Some.Contains($"No connection to node 3 at {Cluster[3].Address}"));
    }

    [Test]
    public void Add_GivesAnIdAndTheClusterId()
    {
        SimulatedNode leader = Cluster.Leader;
        string clusterId = leader.Info().Field("raft_dbid");
        using SimulatedClient client = leader.Connect();
        Assert.That(client.Ask("RAFT.NODE", "ADD", "0", "10.0.0.8:6379"), Is.EqualTo($"[:4, ${clusterId}]"),
            "0 asks for an id");
        Assert.That(client.Ask("RAFT.NODE", "ADD", "9", "10.0.0.9:6379"), Is.EqualTo($"[:9, ${clusterId}]"));
        RaftInfo info = leader.Info();
        Assert.Multiple(() =>
        {
            Assert.That(info.Number("raft_num_nodes"), Is.EqualTo(5));
            Assert.That(info.Number("raft_num_voting_nodes"), Is.EqualTo(3), "what never answered is never promoted");
            Assert.That(info.Members.Count, Is.EqualTo(4));
        });
        Assert.That(client.Ask("RAFT.NODE", "REMOVE", "4"), Is.EqualTo("+OK"));
        Assert.That(client.Ask("RAFT.NODE", "ADD", "4", "10.0.0.8:6379"),
            Is.EqualTo("-ERR node id has already been used in this cluster"));
        Assert.That(client.Ask("RAFT.NODE", "ADD", "0", "10.0.0.8:6379"), Is.EqualTo($"[:10, ${clusterId}]"),
            "an id is never given twice");
    }

    /// <summary>
    /// The leader or the node may die between the membership change and the reply. The node retries, and must not leave
    /// an orphaned member behind.
    /// </summary>
    [Test]
    public void ANodeThatMissedTheReplyToItsJoin_GetsTheSameIdOnRetry()
    {
        SimulatedNode leader = Cluster.Leader;
        string clusterId = leader.Info().Field("raft_dbid");
        foreach ((string wanted, long given) in new[] { ("0", 4L), ("9", 9L) })
        {
            SimulatedNode node = StartNode($"--raft.id {wanted}");
            string instance = node.Ask("RAFT.NODE", "INSTANCE")[1..];
            Assert.That(leader.Ask("RAFT.NODE", "ADD", wanted, node.Address, instance),
                Is.EqualTo($"[:{given}, ${clusterId}]"));
            node.Crash();
            node.Start();
            Cluster.RunFor(10);
            Assert.That(node.Ask("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
            Assert.That(node.Info().NodeId, Is.EqualTo(given));
        }

        Cluster.RunUntil(() => leader.Voters == 5);
        Assert.That(leader.Info().Number("raft_num_nodes"), Is.EqualTo(5));
    }

    [Test]
    public void ALearner_ReplacesTheLeader()
    {
        SimulatedNode leader = Cluster.Leader;
        string id = $"{leader.Info().NodeId}";
        SimulatedNode node = StartNode();
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "0", node.Address, "LEARNER"), Does.StartWith("[:4, "));
        Assert.That(node.Ask("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        Assert.That(leader.Ask("SET", "kept", "1"), Is.EqualTo("+OK"));
        Poll("the learner to have its place and the data", () =>
            node.Info() is { NodeId: 4, IsLearner: true }
                && node.Ask("RAFT.DEBUG", "EXEC", "GET", "kept") == "$1");
        Assert.That(leader.Ask("RAFT.NODE", "REPLACE", id, id), Does.StartWith("-ERR "));
        Assert.That(leader.Ask("RAFT.NODE", "REPLACE", id, "4"), Is.EqualTo("+OK"));
        Poll("the others to go on with it", () =>
            node.Info() is { IsVoting: true, LeaderId: > 0 } info && $"{info.LeaderId}" != id
                && info.Number("raft_num_nodes") == 3 && info.Number("raft_num_voting_nodes") == 3);
    }

    [Test]
    public void InvalidRequests_AreReported()
    {
        using SimulatedClient leader = Cluster.Leader.Connect();
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "2", "10.0.0.8:6379"),
            Is.EqualTo("-ERR node id has already been used in this cluster"));
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "-1", "10.0.0.8:6379"), Does.StartWith("-ERR "));
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "x", "10.0.0.8:6379"), Does.StartWith("-ERR "));
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "7", "nowhere"), Does.StartWith("-ERR "));
        Assert.That(leader.Ask("RAFT.NODE", "REMOVE", "8"), Is.EqualTo("-ERR node id does not exist"));
        Assert.That(leader.Ask("RAFT.NODE", "REMOVE", "x"), Does.StartWith("-ERR "));
        Assert.That(leader.Ask("RAFT.NODE", "LIST", "1"),
            Does.StartWith("-ERR RAFT.NODE supports ADD / REMOVE only"));
        Assert.That(leader.Ask("RAFT.NODE", "ADD", "7"), Does.StartWith("-ERR "));

        SimulatedNode follower = Cluster.Followers[0];
        SimulatedNode moved = Cluster.Leader;
        Assert.That(follower.Ask("RAFT.NODE", "REMOVE", "2"), Is.EqualTo($"-MOVED 0 {moved.Address}"));
    }

    [Test]
    public void AMemberThatTheMajorityNeeds_IsRemovedByForceOnly()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        long[] ids = [others[0].Info().NodeId, others[1].Info().NodeId];
        Assert.That(leader.Ask("CONFIG", "SET", "raft.election-timeout", "20000"), Is.EqualTo("+OK"));
        others[1].Crash();
        string refusal = $"-ERR without node {ids[0]} there would be no majority: "
            + $"of 2 voting members {ids[1]} would not answer.";
        Poll("the leader to miss a node", () =>
            leader.Info().Members.Any(member => member.State == "disconnected"));
        Assert.That(
            leader.Ask("RAFT.NODE", "REMOVE", $"{ids[0]}"),
            Does.StartWith(refusal).And.EndWith($"RAFT.NODE REMOVE {ids[0]} FORCE"));
        Assert.That(leader.Ask("RAFT.DEBUG", "NODECFG", $"{ids[0]}", "-voting"), Does.StartWith(refusal));
        Assert.That(leader.Ask("SET", "a", "1"), Is.EqualTo("+OK"));

        using SimulatedClient client = leader.Connect();
        client.Send($"RAFT.NODE REMOVE {ids[0]} FORCE");
        Cluster.RunFor(100);
        others[1].Start();
        Assert.That(client.Read(), Is.EqualTo("OK"), "once there is a majority to agree on it");
    }

    /// <summary>Its connections hang, like those of a machine that lost power.</summary>
    [Test]
    public void AMemberThatJustStoppedResponding_DoesNotCountTowardsTheMajority()
    {
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode[] others = [.. Cluster.Nodes.Where(node => node != leader)];
        long id = others[0].Info().NodeId;
        others[1].Pause();
        string refusal = leader.Ask("RAFT.NODE", "REMOVE", $"{id}");
        others[1].Pause(false);
        Assert.That(refusal, Does.StartWith($"-ERR without node {id} there would be no majority"));
    }

    [Test]
    public void AMember_DoesNotLeaveOnAnUnconfirmedRemoval()
    {
        SimulatedNode follower = Cluster.Followers[0];
        long id = follower.Info().NodeId;
        string refusal = follower.Ask("RAFT.NODESHUTDOWN", $"{id}");
        Assert.That(refusal, Does.StartWith($"-ERR node {id} is a member"));
        SimulatedNode alone = StartNode();
        Assert.That(alone.Ask("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK "));
        Assert.That(alone.Ask("RAFT.NODESHUTDOWN", "1"), Does.StartWith("-ERR node 1 is the only member"));
        Assert.That(alone.Ask("RAFT.NODE", "REMOVE", "1"), Does.StartWith("-ERR node 1 is the last member"));
        Assert.That(alone.Ask("SET", "a", "1"), Is.EqualTo("+OK"));
    }

    [Test]
    public void AMember_DoesNotTakeSilenceForItsRemoval()
    {
        Cluster[1].Crash();
        Cluster[3].Crash();

        Assert.That(Cluster[2].Call("RAFT.NODESHUTDOWN 2"), Does.StartWith("-ERR node 2 is a member"));
        Assert.That(Cluster[2] is { IsRemoved: false, IsUp: true }, Is.True);
    }

    [TestCase("ROLE 2 LEARNER")]
    [TestCase("ROLE 1 LEARNER")]
    [TestCase("REMOVE 1")]
    public void NoVoteThatTheMajorityNeeds_IsTakenAway(string change)
    {
        Cluster[3].Crash();

        Assert.That(Cluster[1].Call($"RAFT.NODE {change}"), Does.StartWith("-").And.Contain("no majority"));
        Assert.That((Cluster[1].Voters, Cluster[1].Call("SET k v")), Is.EqualTo((3, "OK")));
    }

    [Test]
    public void ALearner_DoesNotCountTowardsTheRemainingMajority()
    {
        SimulatedNode learner = StartNode();
        Cluster[1].Call($"RAFT.NODE ADD 0 {learner.Address} LEARNER");
        Assert.That(learner.Call($"RAFT.CLUSTER JOIN {Cluster[1].Address}"), Is.EqualTo("OK"));
        Cluster.RunFor(1000);
        Cluster[3].Crash();

        Assert.That(Cluster[1].Call("RAFT.NODE REMOVE 2"), Does.StartWith("-").And.Contain("no majority"));
    }

    [TestCase("ADD 9 10.0.0.9:6379")]
    [TestCase("REMOVE 3 FORCE")]
    public void AChangeThatTheNextLeaderOverwrites_IsNotAcknowledged(string change)
    {
        using SimulatedClient client = Cluster[1].Connect();
        long last = SettledIndex();
        Cluster.Network.Partition(1);
        client.Send($"RAFT.NODE {change}");
        Cluster.RunUntil(() => Cluster[1].LastIndex > last);
        Cluster.RunUntil(() => Cluster[2].IsLeader || Cluster[3].IsLeader);
        Cluster.Network.Heal();
        Cluster.Converge();

        Assert.That(client.Read(), Does.StartWith("-"));
        Assert.That(Cluster[1].Info().Number("raft_num_nodes"), Is.EqualTo(3));
    }

    /// <summary>With the voter's id, it could vote a second time in a term.</summary>
    [Test]
    public void AnEmptyNodeAtAVotersAddress_DoesNotGetItsId([Values(0, 3)] int wanted)
    {
        SimulatedNode node = Cluster[3];
        node.ReplaceDisk();
        (node.Options, node.Arguments) = ($"--raft.id {wanted}", ["--raft.bootstrap", ""]);
        node.Start();
        Cluster.RunFor(2000);

        string instance = node.Call("RAFT.NODE INSTANCE");
        Assert.That(Cluster[1].Ask("RAFT.NODE", "ADD", $"{wanted}", node.Address, instance),
            Does.StartWith(wanted == 0 ? "[:4, " : "-ERR node id has already been used"));
    }

    [Test]
    public void AMembersAddress_CanOnlyBeChangedToWhereItRuns()
    {
        SimulatedNode leader = Cluster.Leader, other = Cluster.Followers[0];
        long id = other.Info().NodeId;
        Assert.That(
            leader.Ask("RAFT.NODE", "MOVE", $"{id}", leader.Address),
            Does.StartWith($"-ERR address {leader.Address} does not lead to node {id}: "));
        Assert.That(leader.Ask("RAFT.NODE", "MOVE", $"{id}", other.Address), Is.EqualTo("+OK"));
        string refusal = leader.Ask("RAFT.NODE", "MOVE", "99", other.Address);
        Assert.That(refusal, Is.EqualTo("-ERR node id does not exist"));
    }

    /// <summary>The previous configuration is then known only from a snapshot, not from a log entry.</summary>
    [Test]
    public void ARemovedNode_Exits_EvenIfItsJoinWasCompactedOutOfTheLog()
    {
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Ask("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            node.Crash();
        }

        foreach (SimulatedNode node in Cluster.Nodes)
            node.Start();
        Cluster.Converge();
        SimulatedNode follower = Cluster.Followers[0];
        SimulatedNode leader = Cluster.Leader;
        Assert.That(leader.Ask("RAFT.NODE", "REMOVE", $"{follower.Info().NodeId}"),
            Is.EqualTo("+OK"));
        Cluster.RunUntil(() => follower is { IsRemoved: true, IsUp: false });
    }

    /// <summary>Starts a node that does not join by itself.</summary>
    private SimulatedNode StartNode(string options = "")
    {
        SimulatedNode node = Cluster.AddNode();
        (node.Options, node.Arguments) = (options, ["--raft.bootstrap", ""]);
        node.Start();
        Cluster.RunFor(10);
        return node;
    }
}
