using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The leadership API of a node.</summary>
[Category("Long")]
public sealed class LeadershipTests
{
    [Test]
    public async Task Transferred_leadership_has_a_higher_term()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        int first = await cluster.LeaderAsync();
        RaftLeadership leadership = await cluster[first].LeadAsync();
        Assert.That(leadership.Ended.IsCancellationRequested, Is.False);

        Task<RaftLeadership>[] others = [cluster[(first + 1) % 3].LeadAsync(), cluster[(first + 2) % 3].LeadAsync()];
        await cluster[first].HandOverAsync();
        Assert.That((await (await Task.WhenAny(others))).Term, Is.GreaterThan(leadership.Term));
        Assert.That(leadership.Ended.IsCancellationRequested);
    }

    [Test]
    public async Task Leadership_ends_when_the_node_stops()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        RaftNode<long> node = cluster[0];
        RaftLeadership leadership = await node.LeadAsync();
        await cluster.StopAsync(0);
        Assert.That(leadership.Ended.IsCancellationRequested);
        Assert.That(node.IsLeader, Is.False);
        Assert.That(() => node.LeadAsync(), Throws.InstanceOf<ObjectDisposedException>());
    }

    [Test]
    public async Task A_single_node_cannot_transfer_leadership()
    {
        await using TestCluster cluster = new(1);
        cluster.Options = cluster.Options with { Timeout = TimeSpan.FromMilliseconds(200) };
        await cluster.StartAsync(0);
        await cluster[0].LeadAsync();
        Assert.That(() => cluster[0].HandOverAsync(),
            Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("no other member took over"));
        Assert.That(cluster[0].IsLeader);
    }
}
