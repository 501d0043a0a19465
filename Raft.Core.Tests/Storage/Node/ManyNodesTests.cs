using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Nodes share the threads of their process without stalling each other, and start with small files.</summary>
[NonParallelizable] // many nodes change the heartbeats of all others in the process
[Category("Threads")]
public sealed class ManyNodesTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task BlockedStateMachines_DoNotStallAnotherGroup()
    {
        Completion released = new();
        int blocked = 0;
        RaftTestCluster<byte[]>[] groups = await Task.WhenAll(Enumerable.Range(0, 13).Select(
            group => RaftTestCluster.StartAsync(1, _ => group == 0 ? new() : new ScriptedMachine { OnApply = Block })));
        try
        {
            Task calls = Task.WhenAll(groups.Skip(1).Select(group => group[0].ProposeAsync(new byte[1])));
            await TestCluster.UntilAsync(() => Volatile.Read(ref blocked) == groups.Length - 1);
            Assert.That(await groups[0][0].ProposeAsync(new byte[3]), Has.Length.EqualTo(3));
            Assert.That(calls.IsCompleted, Is.False);
        }
        finally
        {
            released.SetResult();
            await Task.WhenAll(groups.Select(group => group.DisposeAsync().AsTask()));
        }

        byte[] Block(LogEntry entry)
        {
            Interlocked.Increment(ref blocked);
            released.Task.Wait(3 * Limit);
            return [];
        }
    }

    [Test]
    public async Task AJob_MissesNoSignalAndNeverRunsConcurrently()
    {
        (int sent, int seen, int running, bool hasOverlapped) = (0, 0, 0, false);
        using SharedJob job = new(SharedThreads.StateMachines, () =>
        {
            hasOverlapped |= Interlocked.Increment(ref running) > 1;
            Volatile.Write(ref seen, Volatile.Read(ref sent));
            Interlocked.Decrement(ref running);
        });
        Parallel.For(0, 50_000, _ =>
        {
            Interlocked.Increment(ref sent);
            job.Signal();
        });

        await TestCluster.UntilAsync(() => Volatile.Read(ref seen) == sent);
        Assert.That(hasOverlapped, Is.False);
    }

    [Test]
    public async Task ALog_StartsSmallAndItsGrowingSegmentsSurviveARestart()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        DirectoryInfo directory = new(cluster.DirectoryOf(0));
        Assert.That(directory.EnumerateFiles().Sum(file => file.Length), Is.LessThan(300_000));

        byte[] entry = [.. TestCounters.Add(1, 1), .. new byte[980]];
        await Task.WhenAll(Enumerable.Range(0, 1500).Select(_ => cluster[0].ProposeAsync(entry)));
        await cluster.StopAsync(0);
        Assert.That(directory.GetFiles("raft.log.*"), Has.Length.EqualTo(3));
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ProposeAsync(entry), Is.EqualTo(1502));
    }

    [Test]
    [Category("Long")]
    public async Task ManyIdleGroups_SleepOnFewThreadsAndStillFailOver()
    {
        List<TestCluster> groups = [];
        try
        {
            while (3 * groups.Count <= IdleHeartbeats.FewNodes)
            {
                groups.Add(TestCluster.WithShortTimeout(3));
                await groups[^1].StartAsync(0, 1, 2);
                await groups[^1][0].ProposeAsync(TestCounters.Add(1, 1));
            }

            SharedThreads[] pools = [SharedThreads.Clocks, SharedThreads.Logs, SharedThreads.StateMachines];
            await TestCluster.UntilAsync(() => pools.Sum(pool => pool.ThreadCount) <= 8);
            foreach (TestCluster group in groups)
            {
                int leader = await group.LeaderAsync();
                RaftNode<long> follower = group[(leader + 1) % 3];
                await TestCluster.UntilAsync(() => follower.Member.Inspect(RaftSteps.IsQuiescent, false));
                await group.StopAsync(leader);
                Assert.That(await follower.ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2));
            }
        }
        finally
        {
            await Task.WhenAll(groups.Select(group => group.DisposeAsync().AsTask()));
        }
    }
}
