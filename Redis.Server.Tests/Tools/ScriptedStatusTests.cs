using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Tools;

/// <summary>What the subcommand status concludes from the replies that a test gives it.</summary>
internal sealed class ScriptedStatusTests : FreshSimulation
{
    private const string Syncs = "raft_fsync_count";
    private const string SyncTime = "raft_fsync_recent_microseconds";

    [SetUp]
    public void CreateNetwork() => Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0 });

    [TestCase(9_000_000, $"{Syncs}:1 {SyncTime}:9000001", ExpectedResult = ExitCode.CommandFailed)]
    [TestCase(9_000_000, $"{Syncs}:2 {SyncTime}:9000001", ExpectedResult = ExitCode.Success)]
    [TestCase(9_000_000, $"{Syncs}:1 {SyncTime}:9000000", ExpectedResult = ExitCode.Success)]
    [TestCase(9_000_000, "-ERR", ExpectedResult = ExitCode.Success)]
    [TestCase(1000, $"{Syncs}:1 {SyncTime}:2000", ExpectedResult = ExitCode.Success)]
    public int CanStop_IsRefusedOnlyWhileALongSyncGoesOn(int earlierTime, string laterReply)
    {
        using ScriptedNode second = Member(2), third = Member(3), seed = Member(1, second, third);
        using HealthViews views = new(Cluster);
        third.Script("INFO", $"{Syncs}:1 {SyncTime}:{earlierTime}|{laterReply}");

        return views.Status(seed.Machine, "--can-stop").ExitCode;
    }

    [TestCase("")]
    [TestCase("+must not be stopped: 1 of the 2 other voters are ready, and a majority is 2")]
    public void CanStop_DecidesAlone_UnlessTheNodeBlamesADisk(string verdict)
    {
        using ScriptedNode second = Member(2), third = Member(3), seed = Member(1, second, third);
        using HealthViews views = new(Cluster);
        seed.Script("CANSTOP", verdict);

        Assert.That(views.Status(seed.Machine, "--can-stop").Text, Does.Contain("can be stopped: 2 of the 2"));
    }

    [Test]
    public void TheSource_IsShownAsTheLeaderSeesIt()
    {
        using ScriptedNode leader = Member(2), seed = Member(1, leader);
        using HealthViews views = new(Cluster);
        leader.Script("INFO", "raft_role:leader raft_source:current");
        seed.Script("INFO", "raft_source:outdated");

        Assert.That(views.Status(seed.Machine).Text, Does.Contain("source current").And.Not.Contain("outdated"));
    }

    [Test]
    [LongInGate]
    public void ANodeWithoutACluster_IsNotWarnedOfAMissingLeader()
    {
        using ScriptedNode seed = Member(1);
        using HealthViews views = new(Cluster);
        seed.Script("INFO", "raft_state:uninitialized raft_num_nodes:0");

        Assert.That(views.Status(seed.Machine).Text, Does.Contain("not a member").And.Not.Contain("WARNING"));
    }

    [Test]
    public void AReleaseThatReportsNoClock_HasNoClockOffset() =>
        Assert.That(new Redis.Server.Tools.RaftInfo("raft_state:up").ClockAhead, Is.Null);

    /// <summary>A ready voter, whose peers have the ids from 2. Its script adds fields to its INFO.</summary>
    private ScriptedNode Member(int id, params ScriptedNode[] peers) => new(Cluster, (request, fields) =>
    {
        if (request[0] != "INFO")
            return request[0] == "RAFT.HEALTH" ? "+follower ready" : "-ERR unknown command";

        IEnumerable<string> members = peers.Select((peer, i) =>
            $"raft_node{i}:id={i + 2},voting=yes,addr={peer.Machine.Host},port={SimulatedNode.Port}");
        string info = $"raft_state:up raft_dbid:a raft_node_id:{id} raft_is_voting:yes {string.Join(' ', members)} "
            + fields;
        return $"${info.Length}\r\n{info.Replace(' ', '\n')}";
    });
}
