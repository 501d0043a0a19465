using NUnit.Framework;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>Changes of members and of the group's version, on simulated nodes.</summary>
public sealed class SimulatedMembershipTests
{
    [Test]
    public void AVoterIsNotRemovedIfTheRestWouldBeNoMajority()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[3].Crash();

        Assert.That(cluster[1].Call("RAFT.NODE REMOVE 2"), Does.StartWith("-").And.Contain("no majority"));
        Assert.That(cluster[1].Call("RAFT.NODE REMOVE 3"), Is.EqualTo("OK"));
    }

    [TestCase(0, Description = "The copy is still looking for the original")]
    [TestCase(200, Description = "The copy has stopped when the leader has found the original")]
    public void ACopyOfAFollower_DoesNotTakeItsAddress(int leadersDelay)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedNode copy = cluster.AddNode();
        cluster[3].Crash();
        copy.CopyDisk(cluster[3]);
        copy.MayFailOnDisk = true;
        cluster[3].Start();
        cluster.RunFor(1000);
        cluster.Network.Delay(copy.Id, 3, TimeSpan.FromMilliseconds(200));
        cluster.Network.Delay(1, 3, TimeSpan.FromMilliseconds(leadersDelay));

        copy.Start();
        cluster.RunUntil(() => !copy.IsUp);
        cluster.RunFor(3000);

        Assert.That(cluster[1].Server.Host.Consensus.Read((server, _) => server.Configuration.Find(3)!.Address, ""),
            Is.EqualTo(cluster[3].Address));
        Assert.That(cluster[1].Warnings, Has.Some.Contains("has a copy of its data directory"));
    }

    [Test]
    public void AUserFromBeforeAJoin_IsDeletedWithTheGroupsUserOfThatName()
    {
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 2, Formation = Formation.ByHand });
        SimulatedNode joiner = cluster[2];
        cluster[1].Start();
        joiner.Start();
        cluster.RunFor(100);
        Assert.That(cluster[1].Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
        cluster.RunFor(1000);
        Assert.That(cluster[1].Call("ACL SETUSER ann on >pw ~* +@all"), Is.EqualTo("OK"));
        Assert.That(joiner.Connect().Pipeline("ACL SETUSER ann on >pw ~* +@all", "ACL SETUSER bob on >pw +@all",
            $"RAFT.CLUSTER JOIN {cluster[1].Address}"), Is.All.EqualTo("OK"));
        cluster.RunUntil(() => joiner.Voters == 2);

        Assert.That(cluster[1].Call("ACL DELUSER ann"), Is.EqualTo("1"));

        Assert.That(joiner.Call("AUTH ann pw"), Does.StartWith("-WRONGPASS"));
        Assert.That(joiner.Call("AUTH bob pw"), Is.EqualTo("OK"));
    }

    [TestCase(0, 4)]
    [TestCase(20_000, 3)]
    [LongInGate(DefaultCases = 1)]
    public void AReplacedMemberIsRemovedOnlyAfterTheConfiguredTime(int removeAfter, int votersInTheEnd)
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = $"--raft.remove-dead-after {removeAfter}" });
        cluster[3].Crash();
        cluster.RunFor(2000);
        cluster.AddNode().Start();
        cluster.RunFor(10_000);
        Assert.That(cluster[1].Voters, Is.EqualTo(4));

        cluster.RunFor(15_000);

        Assert.That(cluster[1].Voters, Is.EqualTo(votersInTheEnd));
    }

    [TestCase("--requirepass a", "--requirepass a --raft.cluster-password n")]
    [TestCase("--requirepass a --raft.cluster-password m", "--requirepass a --raft.cluster-password n")]
    [TestCase("--requirepass a --raft.cluster-password n", "--requirepass b --raft.cluster-password n")]
    [TestCase("--raft.cluster-password n", "--requirepass a --raft.cluster-password n")]
    [LongInGate(DefaultCases = 1)]
    public void ARollingRestart_AddsOrChangesOnePassword(string before, string after)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = before });
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.Options = after;
            node.Restart();
            cluster.RunFor(5000);
            Assert.That(cluster.Nodes.Select(one => one.Call("RAFT.HEALTH")), Has.All.EndsWith(" ready"));
        }
    }

    [Test]
    public void AMemberDoesNotShutDownAsRemoved()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();

        Assert.That(cluster[2].Call("RAFT.NODESHUTDOWN 2"), Does.StartWith("-").And.Contain("is a member"));
    }

    [Test]
    public void TheGroupVersionRisesOnlyOnceEveryMemberHasNamedItsOwn()
    {
        const int previous = GroupVersion.Newest - 1;
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { VersionLimit = previous });
        Assert.That(cluster[1].Call("RAFT.NODE ADD 9 10.0.0.4:6379"), Does.Not.StartWith("-"));
        cluster.AddNode(); // never started
        cluster.VersionLimit = GroupVersion.Newest;
        cluster.RunFor(3000);
        Assert.That(cluster.Leader.Server.Context.Version, Is.EqualTo(previous));

        Assert.That(cluster.Leader.Call("RAFT.NODE REMOVE 9"), Is.EqualTo("OK"));

        cluster.RunUntil(() => cluster[3].Server.Context.Version == GroupVersion.Newest);
    }

    /// <summary>A node that has started from a snapshot of release 0.2.0 has not counted earlier changes.</summary>
    [Test]
    public void AllNodesCountChangesOfUsersFromTheRiseOfTheVersion()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("ACL SETUSER ann on");
        cluster.Converge();
        ReplicatedUsers.Of(cluster[2].Server.Context).Revision = 0;
        cluster.ApplyAsOf(GroupVersion.ProposalIds);

        cluster[1].Post(() => cluster[1].Server.Host.Consensus.ProposeAsLeader(
            [EntryPayload.Version, GroupVersion.OrderedRights], _ => { }));
        cluster.RunFor(500);

        Assert.That(cluster.Nodes.Select(node => ReplicatedUsers.Of(node.Server.Context).Revision), Has.All.Zero);
    }

    [Test]
    public void ASnapshotOfANewerGroupVersionIsRefused()
    {
        RdbExtras extras = [];
        GroupVersionPart part = new(new CommandContext
        {
            Table = new CommandTable(ReplicatedCommands.Rows),
            Version = GroupVersion.Newest + 1,
        });
        part.Save(extras);

        Assert.That(() => part.Restore(extras), Throws.TypeOf<FormatException>().With.Message.Contains("newer"));
    }

    [Test]
    public void ASnapshot_RestoresItsOwnGroupVersion([Range(GroupVersion.Oldest, GroupVersion.Newest)] int version)
    {
        RdbExtras extras = [];
        CommandContext context = new()
        {
            Table = new CommandTable(ReplicatedCommands.Rows),
            Version = version,
        };
        GroupVersionPart part = new(context);
        part.Save(extras);
        context.Version = 0;

        part.Restore(extras);

        Assert.That(context.Version, Is.EqualTo(version));
    }

    [Test]
    public void AnOlderGroupVersion_SurvivesTheLoadingAndInstallingOfSnapshots()
    {
        const int version = GroupVersion.Newest - 1;
        using SimulatedCluster cluster = new(new ClusterSettings()) { VersionLimit = version };
        cluster.Form();
        cluster[3].Crash();
        cluster[1].Call("SET k v");
        cluster[1].Compact();
        cluster[2].Compact();

        cluster[2].Restart();
        cluster[3].Start();
        cluster.Converge();

        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Version), Has.All.EqualTo(version));
    }
}
