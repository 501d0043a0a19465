using System.Threading.Channels;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Hosting;

/// <summary>Work that only the leader does, on nodes without a state machine.</summary>
public sealed class LeaderServiceTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task The_work_moves_with_the_leadership_and_ends_with_the_node()
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(3);
        Channel<(int Node, long Term, CancellationToken Ended)> runs =
            Channel.CreateUnbounded<(int, long, CancellationToken)>();
        Service[] services = [.. Enumerable.Range(0, 3).Select(node => new Service(
            cluster[node], (term, ended) => runs.Writer.WriteAsync((node, term, ended), ended).AsTask()))];
        await Task.WhenAll(services.Select(service => service.StartAsync(default)));

        var first = await runs.Reader.ReadAsync().AsTask().WaitAsync(Limit);
        Assert.That(cluster[first.Node].IsLeader && !first.Ended.IsCancellationRequested);
        await cluster[first.Node].HandOverAsync();
        var second = await runs.Reader.ReadAsync().AsTask().WaitAsync(Limit);
        await TestCluster.UntilAsync(() => first.Ended.IsCancellationRequested);
        Assert.That(second.Node, Is.Not.EqualTo(first.Node));
        Assert.That(second.Term, Is.GreaterThan(first.Term));

        await cluster.DisposeAsync();
        await Task.WhenAll(services.Select(service => service.ExecuteTask!)).WaitAsync(Limit);
        Assert.That(runs.Reader.Count, Is.Zero, "work that has returned is not repeated in the same term");
    }

    [Test]
    public async Task The_work_is_retried_after_an_unavailable_cluster_but_not_after_its_own_fault()
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(1);
        int runs = 0;
        using Service service = new(cluster[0], (_, _) => Task.FromException(
            ++runs == 1 ? new RaftUnavailableException("no majority") : new IOException("the work's own fault")));
        await service.StartAsync(default);
        Assert.That(() => service.ExecuteTask!.WaitAsync(Limit), Throws.InstanceOf<IOException>());
        Assert.That(runs, Is.EqualTo(2));
    }

    [Test]
    public async Task Stopping_the_service_cancels_the_work()
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(1);
        TaskCompletionSource begun = new();
        using Service service = new(cluster[0], (_, ended) =>
        {
            begun.SetResult();
            return Task.Delay(Timeout.Infinite, ended);
        });
        await service.StartAsync(default);
        await begun.Task.WaitAsync(Limit);
        await service.StopAsync(default).WaitAsync(Limit);
        Assert.That(service.ExecuteTask!.IsCompletedSuccessfully);
    }

    private static Task<RaftTestCluster<NoState>> StartAsync(int nodes) => RaftTestCluster.StartAsync(
        nodes, _ => new NoState(), options => options with { TimeProvider = new ManualTime() });

    private sealed class Service(IRaftNode<NoState> node, Func<long, CancellationToken, Task> work)
        : RaftLeaderService<NoState>(node)
    {
        protected override Task LeadAsync(long term, CancellationToken cancellationToken) =>
            work(term, cancellationToken);
    }
}
