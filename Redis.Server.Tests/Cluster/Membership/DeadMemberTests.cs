using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>raft.remove-dead-after.</summary>
[TestFixture]
internal sealed class DeadMemberTests
{
    [Test]
    public void ADeadMember_Stays_WhileNobodyReplacesIt()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.remove-dead-after 600" });
        cluster[3].Crash();

        cluster.RunFor(20_000);

        Assert.That(cluster.Leader.Voters, Is.EqualTo(3));
    }

    [Test]
    [Category("Long")]
    public async Task ADeadMember_IsRemoved_OnceAReplacementIsAVoter()
    {
        using TestCluster cluster =
            await TestCluster.FormAsync(3, [.. TestCluster.Steady, "--raft.remove-dead-after", "600"]);
        TestNode dead = await cluster.FollowerAsync();
        long id = (await dead.InfoAsync()).NodeId;
        dead.Process.Kill();
        TestNode leader = await cluster.LeaderAsync();

        TestNode fourth = await cluster.AddAsync();
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", leader.Address), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("the dead node to be removed", async () =>
            (await leader.InfoAsync()).Number("raft_num_nodes") == 3
                && leader.Output.Contains($"Node {id} was removed from the cluster: it has been gone",
                    StringComparison.Ordinal));
        await cluster.SettledAsync();
        cluster.ReportIfFailed();
    }
}
