using NUnit.Framework;

namespace Redis.Server.Tests.Cluster;

/// <summary>raft.remove-dead-after.</summary>
[TestFixture]
[Category("Long")]
internal sealed class DeadMemberTests
{
    [Test]
    public async Task ADeadMember_IsRemoved_OnceAReplacementIsAVoter()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, "--raft.remove-dead-after", "600");
        TestNode dead = await cluster.FollowerAsync();
        long id = (await dead.InfoAsync()).NodeId;
        dead.Process.Kill();
        await Task.Delay(TimeSpan.FromSeconds(2)); // must not change, however long the wait
        TestNode leader = await cluster.LeaderAsync();
        Assert.That((await leader.InfoAsync()).Number("raft_num_nodes"), Is.EqualTo(3), "nobody has replaced it");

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
