using System.IO.Pipelines;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A node that is disposed of finishes its calls in flight, as long as that is possible.</summary>
public sealed class NodeStopTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task Calls_in_flight_get_their_results([Values] bool isLeader, [Values] bool hasTokens)
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        RaftNode<long> node = cluster[(await cluster.LeaderAsync() + (isLeader ? 0 : 1)) % 3];
        Task<long>[] proposals = [.. Enumerable.Range(0, 600).Select(_ => hasTokens
            ? node.ProposeAsync(TestCounters.Add(1, 1), Guid.NewGuid(), default)
            : node.ProposeAsync(TestCounters.Add(1, 1)))];
        Task<int> read = node.ReadAsync(() => 7);

        await node.DisposeAsync().AsTask().WaitAsync(Limit);

        Assert.That(await Task.WhenAll(proposals), Is.EqualTo(Enumerable.Range(1, 600)));
        Assert.That(await read, Is.EqualTo(7));
    }

    [Test]
    public async Task A_call_that_races_with_the_stop_either_succeeds_or_does_nothing()
    {
        TestCounters[] counters = new TestCounters[3];
        await using RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(3, node => counters[node] = new TestCounters(), Frozen);
        int leader = await cluster.LeaderAsync();
        RaftNode<long> follower = cluster[(leader + 1) % 3];
        long succeeded = 0;
        Task callers = Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Task.Run(CallAsync)));
        await TestCluster.UntilAsync(() => Interlocked.Read(ref succeeded) > 200);

        await follower.DisposeAsync().AsTask().WaitAsync(Limit);
        await callers.WaitAsync(Limit);

        Assert.That(await cluster[leader].ReadAsync(() => counters[leader][1]), Is.EqualTo(succeeded));

        async Task CallAsync()
        {
            try
            {
                while (true)
                {
                    await follower.ProposeAsync(TestCounters.Add(1, 1));
                    Interlocked.Increment(ref succeeded);
                }
            }
            catch (Exception exception) when (
                exception is ObjectDisposedException or RaftUnavailableException { IsTransient: false })
            {
                // Nothing was done.
            }
        }
    }

    [Test]
    public async Task While_calls_finish_new_ones_are_refused_and_the_leadership_has_ended()
    {
        using ManualResetEventSlim released = new();
        ScriptedMachine machine = new() { OnApply = _ => released.Wait(Limit) ? [1] : [] };
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(1, _ => machine, Frozen);
        RaftNode<byte[]> node = cluster[0];
        RaftLeadership leadership = await node.LeadAsync();
        IAsyncEnumerable<AppliedEntry<byte[]>> watch = node.Watch();
        Task<byte[]> proposal = node.ProposeAsync(new byte[1]);

        Task[] stops = [node.DisposeAsync().AsTask(), node.DisposeAsync().AsTask()];
        await TestCluster.UntilAsync(() => leadership.Ended.IsCancellationRequested);
        Assert.That(() => node.ReadLocalAsync(() => 0), Throws.InstanceOf<ObjectDisposedException>());
        Assert.That(stops.Append(node.Completion).Any(task => task.IsCompleted), Is.False);
        released.Set();

        await Task.WhenAll(stops).WaitAsync(Limit);
        Assert.That(await proposal, Is.EqualTo(new byte[] { 1 }));
        Assert.That((await watch.FirstAsync()).Result, Is.EqualTo(new byte[] { 1 }));
    }

    [Test]
    public async Task A_backup_in_flight_is_completed([Values] bool captures)
    {
        ScriptedMachine machine = new() { Captures = captures, OnSave = stream => stream.Write(new byte[3_000_000]) };
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(1, _ => machine, Frozen);
        Pipe slow = new();
        Task backup = cluster[0].BackupAsync(slow.Writer.AsStream());
        slow.Reader.AdvanceTo((await slow.Reader.ReadAsync()).Buffer.Start);

        Task stop = cluster.StopAsync(0);
        Task reading = slow.Reader.CopyToAsync(Stream.Null);

        await Task.WhenAll(backup, stop).WaitAsync(Limit);
        await slow.Writer.CompleteAsync();
        Assert.That(() => reading, Throws.Nothing);
    }

    [Test]
    public async Task A_change_of_members_in_flight_is_completed()
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        int leader = await cluster.LeaderAsync();
        await cluster[leader].ProposeAsync(TestCounters.Add(1, 1)); // so the last membership change is committed
        Task change = cluster[(leader + 1) % 3].ChangeRoleAsync(cluster[(leader + 2) % 3].NodeId, MemberRole.Learner);

        await cluster.StopAsync((leader + 1) % 3).WaitAsync(Limit);

        Assert.That(() => change, Throws.Nothing);
    }

    [Test]
    public async Task A_node_without_a_majority_does_not_wait([Values] bool isLeader)
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        int isolated = (await cluster.LeaderAsync() + (isLeader ? 0 : 1)) % 3;
        cluster.Isolate(isolated);
        Task proposal = cluster[isolated].ProposeAsync(TestCounters.Add(1, 1));

        await cluster.StopAsync(isolated).WaitAsync(Limit);

        Assert.That(() => proposal,
            Throws.InstanceOf<RaftOutcomeUnknownException>().Or.InstanceOf<RaftUnavailableException>());
    }

    [Test]
    public async Task A_stop_does_not_wait_for_the_nodes_own_reads()
    {
        await using RaftTestCluster<long> cluster = await StartAsync();
        int leader = await cluster.LeaderAsync(), follower = (leader + 1) % 3;
        cluster.Isolate(leader);
        Task read = cluster[follower].CatchUpAsync();

        await cluster.StopAsync(follower).WaitAsync(Limit);

        Assert.That(() => read, Throws.InstanceOf<OperationCanceledException>());
    }

    private static Task<RaftTestCluster<long>> StartAsync() =>
        RaftTestCluster.StartAsync(3, _ => new TestCounters(), Frozen);

    /// <summary>Nothing times out and no leader changes, so only the end of the calls can end a wait.</summary>
    private static RaftNodeOptions Frozen(RaftNodeOptions options) =>
        new ManualTime().Configure(options) with { Timeout = TimeSpan.FromHours(1) };
}
