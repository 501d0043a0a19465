using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Batching, pooling and the shared deadline timer change no call's order, result or outcome.</summary>
[NonParallelizable] // a test that listens to the meter makes every call allocate
[Category("Threads")]
public sealed class SubmissionQueueTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public async Task EachCaller_GetsItsOwnResult_AlthoughOthersCancel()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        await Task.WhenAll(Enumerable.Range(0, 12).Select(caller => Task.Run(async () =>
        {
            RaftNode<long> node = cluster[caller % 3];
            for (int round = 1; round <= 50; round++)
            {
                using CancellationTokenSource source = new();
                Task<long> racing = node.ProposeAsync(TestCounters.Add(100, 1), source.Token);
                Task cancelling = Task.Run(source.Cancel);
                Assert.That(await node.ProposeAsync(TestCounters.Add(caller, caller)), Is.EqualTo(round * caller));
                await cancelling;
                await ((Task)racing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                Assert.That(racing.IsFaulted, Is.False);
            }
        }))).WaitAsync(Limit);
    }

    [Test]
    public async Task Proposals_KeepTheirOrderAcrossBatchesAndUnderBackpressure()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            1, _ => new TestCounters(), options => options with
            {
                Raft = options.Raft with { MaxEntryBytes = 100, MaxUncommittedBytes = 5000 },
            });
        long[] sums = await Task.WhenAll(
            cluster[0].ProposeEach(Enumerable.Repeat<ReadOnlyMemory<byte>>(TestCounters.Add(0, 1), 1000)));
        Assert.That(sums, Is.EqualTo(Enumerable.Range(1, 1000)));
    }

    [Test]
    [Category("Long")]
    public async Task ProposalsWithTokens_KeepTheirOrder_WhenASnapshotReplacesADeposedLeadersLog()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(),
            options => options with { Timeout = 3 * Limit, Raft = options.Raft with { KeptEntries = 0 } });
        int deposed = await cluster.LeaderAsync();
        cluster.Isolate(deposed);
        Task<long>[] calls = [.. Enumerable.Range(0, 50).Select(
            _ => cluster[deposed].ProposeAsync(TestCounters.Add(0, 1), Guid.NewGuid(), default))];
        RaftNode<long> leader = cluster[await cluster.LeaderAsync()];
        await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => leader.ProposeAsync(TestCounters.Add(1, 1))));
        await leader.TakeSnapshotAsync();
        cluster.Rejoin(deposed);

        Assert.That(await Task.WhenAll(calls), Is.EqualTo(Enumerable.Range(1, 50)));
    }

    [Test]
    public void EachCall_ExpiresAtItsOwnDeadline()
    {
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(3, _ => new TestCounters());
        cluster[1].Propose(TestCounters.Add(0, 1)); // leaves a stale deadline timer
        cluster.Network.Isolate(1);
        cluster.RunFor(3000);
        TimeSpan start = cluster.Now;
        Task first = cluster[1].Begin(node => node.ReadAsync(() => 0));
        cluster.RunFor(3000);
        Task second = cluster[1].Begin(node => node.ReadAsync(() => 0));

        foreach ((Task call, int seconds) in ((Task, int)[])[(first, 10), (second, 13)])
        {
            Assert.That(() => cluster.Await(call), Throws.InstanceOf<RaftUnavailableException>());
            Assert.That((cluster.Now - start).TotalSeconds, Is.InRange(seconds, seconds + 0.01));
        }
    }

    [Test]
    public async Task ABlockingContinuation_DelaysNoOtherCall()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        RaftNode<long> node = cluster[0];
        Task<long> nested = node.ProposeAsync(TestCounters.Add(0, 1)).ContinueWith(
            _ => node.ProposeAsync(TestCounters.Add(0, 1)).WaitAsync(Limit).Result, CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        Assert.That(await nested, Is.EqualTo(2));
    }

    [Test]
    public async Task AReaderThatBlocksInItsContinuation_DelaysNoEntryAndNoRead()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        RaftNode<long> node = cluster[0];
        using ManualResetEventSlim isObserved = new();
        Task<long> nested = node.ReadAsync(() => isObserved.Wait(Limit)).ContinueWith(
            _ => node.ProposeAsync(TestCounters.Add(0, 1)).WaitAsync(Limit).Result
                + node.ReadAsync(() => 10).WaitAsync(Limit).Result,
            CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        isObserved.Set();
        Assert.That(await nested, Is.EqualTo(11));
    }

    [Test]
    public async Task ASlowReadFunction_DoesNotHoldBackTheAnswerOfAnEarlierRead()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        RaftNode<long> node = cluster[0];
        using ManualResetEventSlim isAnswered = new();
        Task<bool> slow = await node.ReadAsync(() => node.ReadLocalAsync(() => isAnswered.Wait(Limit)));
        isAnswered.Set();
        Assert.That(await slow);
    }

    [Test]
    public async Task ReadsOnTheThreadPool_KeepTheirPlaceAndNeverOverlapAnEntry()
    {
        (int applied, int inside, int faults) = (0, 0, 0);
        ScriptedMachine machine = new()
        {
            OnApply = _ => [(byte)Exclusively(() => Thread.CurrentThread.IsThreadPoolThread ? faults++ : applied++)],
        };
        await using RaftTestCluster<byte[]> cluster = await RaftTestCluster.StartAsync(
            1, _ => machine, options => TestCluster.Patient(options) with { DigestInterval = TimeSpan.Zero });
        for (int round = 0; round < 100; round++)
        {
            Task<int> read = cluster[0].ReadAsync(() => Exclusively(() => applied));
            await cluster[0].ProposeAsync(new byte[1]);
            Assert.That(await read, Is.EqualTo(round));
        }

        Assert.That(faults, Is.Zero);

        int Exclusively(Func<int> work)
        {
            Interlocked.Add(ref faults, Interlocked.Increment(ref inside) - 1);
            int result = work();
            Interlocked.Decrement(ref inside);
            return result;
        }
    }

    [Test]
    public async Task AReadFunction_HasTheAsyncLocalsOfTheStateMachine()
    {
        AsyncLocal<string> local = new() { Value = "start" };
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        local.Value = "call";
        for (int round = 0; round < 10; round++)
            Assert.That(await cluster[0].ReadAsync(() => local.Value), Is.EqualTo("start"));
    }

    [Test]
    public async Task ACancelledCall_ReportsItsCallersToken()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(3);
        cluster.Isolate(0);
        using CancellationTokenSource source = new();
        Task[] calls =
        [
            cluster[0].ProposeAsync(TestCounters.Add(0, 1), source.Token), cluster[0].ReadAsync(() => 0, source.Token),
        ];
        await source.CancelAsync();
        foreach (Task call in calls.Append(cluster[0].ReadLocalAsync(() => 0, source.Token)))
        {
            Assert.That(() => call.WaitAsync(Limit), Throws.InstanceOf<OperationCanceledException>()
                .With.Property(nameof(OperationCanceledException.CancellationToken)).EqualTo(source.Token));
            Assert.That(call.IsCanceled);
        }
    }

    [Test]
    public async Task AProposal_AllocatesLittleMoreThanItsTaskAndItsPayload()
    {
        await using RaftTestCluster<long> cluster = await StartAsync(1);
        byte[] entry = TestCounters.Add(0, 1);
        long[] bytes = new long[21];
        for (int call = 0; call < bytes.Length; call++)
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            Task proposal = cluster[0].ProposeAsync(entry);
            bytes[call] = GC.GetAllocatedBytesForCurrentThread() - before;
            await proposal;
        }

        Assert.That(bytes.Order().ElementAt(bytes.Length / 2), Is.LessThan(200));
    }

    private static Task<RaftTestCluster<long>> StartAsync(int nodes) =>
        RaftTestCluster.StartAsync(nodes, _ => new TestCounters(), TestCluster.Patient);
}
