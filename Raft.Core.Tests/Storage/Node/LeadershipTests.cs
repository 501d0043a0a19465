using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The leadership API of a node.</summary>
[Category("Long")]
public sealed class LeadershipTests
{
    [Test]
    public async Task TransferredLeadership_HasAHigherTerm()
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
    public async Task Leadership_BeginsWhenTheWritesOfTheFormerLeaderAreApplied([Values] bool isDeposedFirst)
    {
        ScriptedMachine[] machines = [new(), new(), new()];
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            3, node => machines[node % 3], TestCluster.Patient);
        using ManualResetEventSlim mayApply = new();
        int old = await cluster.LeaderAsync();
        RaftNode<byte[]> next = cluster[(old + 1) % 3];
        bool hasApplied = false;
        machines[(old + 1) % 3].OnApply = _ =>
        {
            hasApplied = mayApply.Wait(TimeSpan.FromSeconds(30));
            return [];
        };
        await cluster[old].ProposeAsync(new byte[] { 1 });
        Task<RaftLeadership> leading = next.LeadAsync();
        await cluster[old].HandOverToAsync(next.NodeId);
        await cluster[old].ProposeAsync(new byte[] { 2 }); // the new leader commits, but does not apply
        if (isDeposedFirst)
        {
            await cluster[old].HandOverToAsync(cluster[old].NodeId);
            await TestCluster.UntilAsync(() => !next.Member.Leadership.Leadership.IsCompleted); // it has noticed
        }

        Assert.That(leading.IsCompleted, Is.False);
        mayApply.Set();
        await cluster[old].HandOverToAsync(next.NodeId);
        RaftLeadership leadership = await leading.WaitAsync(TimeSpan.FromSeconds(30));
        Assert.That(hasApplied);
        Assert.That(leadership.Term, Is.EqualTo(next.Status!.Term));
        Assert.That(next.LeadAsync().IsCompletedSuccessfully, "it waits only once in a term");
    }

    [Test]
    public async Task Leadership_EndsWhenTheNodeStops()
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
    public async Task ASingleNode_CannotTransferLeadership()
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
