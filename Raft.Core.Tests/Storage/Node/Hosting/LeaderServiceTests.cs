using System.Threading.Channels;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Membership;

namespace Raft.Core.Tests.Storage.Node.Hosting;

/// <summary>Work that only the leader does, on nodes without a state machine.</summary>
[Category("Threads")]
public sealed class LeaderServiceTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task TheWork_MovesWithTheLeadership_AndEndsWithTheNode()
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(3);
        Channel<(int Node, long Term, CancellationToken Ended)> runs =
            Channel.CreateUnbounded<(int, long, CancellationToken)>();
        Service[] services = [.. Enumerable.Range(0, 3).Select(node => new Service(
            cluster[node], (term, ended) => runs.Writer.WriteAsync((node, term, ended), ended).AsTask()))];
        await Task.WhenAll(services.Select(service => service.StartAsync(default)));

        var first = await runs.Reader.ReadAsync().AsTask().WaitAsync(Limit);
        Assert.That(services[first.Node].Node.IsLeader && !first.Ended.IsCancellationRequested);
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
    public async Task TheWork_IsRetriedAfterAnUnavailableCluster_ButNotAfterItsOwnFault()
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
    public async Task StoppingTheService_CancelsTheWork()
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

    [Test]
    public async Task APlannedChangeOfTheLeader_WaitsForTheWork(
        [Values("hand over", "take over", "demote", "leave", "stop")] string change)
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(3);
        int first = await cluster.LeaderAsync();
        (RaftNode<NoState> leader, RaftNode<NoState> other) = (cluster[first], cluster[(first + 1) % 3]);
        (Completion begun, Completion<bool> hasLedToTheEnd) = (new(), new());
        using Service service = new(leader, async (_, ended) =>
        {
            begun.SetResult();
            await Task.Delay(Timeout.Infinite, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await leader.ReadAsync(() => 0, CancellationToken.None);
            hasLedToTheEnd.SetResult(leader.IsLeader);
        });
        await service.StartAsync(default);
        await begun.Task.WaitAsync(Limit);

        Task changing = change switch
        {
            "hand over" => leader.HandOverAsync(),
            "take over" => other.HandOverToAsync(other.NodeId),
            "demote" => other.ChangeRoleAsync(leader.NodeId, MemberRole.Learner),
            "leave" => leader.LeaveAsync(),
            _ => cluster.StopAsync(first),
        };
        await changing.WaitAsync(Limit);
        Assert.That(await hasLedToTheEnd.Task.WaitAsync(Limit));
        Assert.That(leader.IsLeader, Is.False);
    }

    [Test]
    public async Task WorkThatHandsOver_DoesNotWaitForItself()
    {
        await using RaftTestCluster<NoState> cluster = await StartAsync(3);
        RaftNode<NoState> leader = cluster[await cluster.LeaderAsync()];
        using Service service = new(leader, (_, _) => leader.HandOverAsync(CancellationToken.None));
        await service.StartAsync(default);
        await TestCluster.UntilAsync(() => !leader.IsLeader);
    }

    [Test]
    public async Task APause_AbandonsWorkThatDoesNotEnd_AndHoldsBackNewWork()
    {
        using LogLines log = new();
        using CancellationTokenSource stuck = new(), next = new();
        LeaderWork work = new(TimeSpan.FromMilliseconds(1), log.CreateLogger(""));
        _ = work.RunAsync(() => new Completion().Task, stuck);
        await work.PauseAsync().WaitAsync(Limit);
        await log.SeenAsync("may overlap");

        Task held = work.RunAsync(() => Task.CompletedTask, next);
        Assert.That((stuck.IsCancellationRequested, held.IsCompleted), Is.EqualTo((true, false)));
        work.Resume();
        await held.WaitAsync(Limit);
    }

    private static Task<RaftTestCluster<NoState>> StartAsync(int nodes) =>
        RaftTestCluster.StartAsync(nodes, _ => new NoState(), TestCluster.Patient);

    private sealed class Service(IRaftNode<NoState> node, Func<long, CancellationToken, Task> work)
        : RaftLeaderService<NoState>(node)
    {
        public IRaftNode<NoState> Node => LocalNode; // a name that existing services use

        protected override Task LeadAsync(long term, CancellationToken cancellationToken) =>
            work(term, cancellationToken);
    }
}
