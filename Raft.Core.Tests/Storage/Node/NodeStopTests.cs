using System.IO.Pipelines;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A node that is disposed of finishes its calls in flight, as long as that is possible.</summary>
public sealed class NodeStopTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);

    [Test]
    public void CallsInFlight_GetTheirResults([Values] bool isLeader, [Values] bool hasTokens)
    {
        using SimulatedNodes<long> cluster = Start();
        SimulatedRaftNode<long> machine = cluster[isLeader ? 1 : 2];
        Task<long>[] proposals = machine.Begin(node => Enumerable.Range(0, 600).Select(_ => hasTokens
            ? node.ProposeAsync(TestCounters.Add(1, 1), Guid.NewGuid(), default)
            : node.ProposeAsync(TestCounters.Add(1, 1))).ToArray());
        Task<int> read = machine.Begin(node => node.ReadAsync(() => 7));

        machine.Stop();

        Assert.That(proposals.Select(cluster.Await), Is.EqualTo(Enumerable.Range(1, 600)));
        Assert.That(cluster.Await(read), Is.EqualTo(7));
    }

    [Test]
    [Category("Threads")]
    public async Task ACallThatRacesWithTheStop_EitherSucceedsOrDoesNothing()
    {
        TestCounters[] counters = new TestCounters[3];
        await using RaftTestCluster<long> cluster =
            await RaftTestCluster.StartAsync(3, node => counters[node] = new TestCounters(), TestCluster.Patient);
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
    public void WhileCallsFinish_NewOnesAreRefusedAndTheLeadershipHasEnded()
    {
        TaskCompletionSource released = new();
        using SimulatedNodes<byte[]> cluster = SimulatedNodes.Start(
            1, _ => new ScriptedMachine { OnApply = _ => Platform.TryWait(released.Task, Limit) ? [1] : [] });
        RaftLeadership leadership = cluster[1].Call(node => node.LeadAsync());
        IAsyncEnumerable<AppliedEntry<byte[]>> watch = cluster[1].Begin(node => node.Watch());
        Task<byte[]> proposal = cluster[1].Begin(node => node.ProposeAsync(new byte[1]));

        Task[] stops = cluster[1].Begin<Task[]>(node => [node.DisposeAsync().AsTask(), node.DisposeAsync().AsTask()]);
        cluster.RunFor(1000);
        Assert.That(leadership.Ended.IsCancellationRequested);
        Assert.That(
            () => cluster[1].Call(node => node.ReadLocalAsync(() => 0)), Throws.InstanceOf<ObjectDisposedException>());
        Assert.That(stops.Append(cluster[1].Node.Completion).Any(task => task.IsCompleted), Is.False);
        released.SetResult();

        Array.ForEach(stops, cluster.Await);
        Assert.That(cluster.Await(proposal), Is.EqualTo(new byte[] { 1 }));
        Assert.That(cluster[1].Call(_ => watch.FirstAsync().AsTask()).Result, Is.EqualTo(new byte[] { 1 }));
    }

    [Test]
    [Category("Threads")]
    public async Task ABackupInFlight_IsCompleted([Values] bool captures)
    {
        ScriptedMachine machine = new() { Captures = captures, OnSave = stream => stream.Write(new byte[3_000_000]) };
        await using RaftTestCluster<byte[]> cluster =
            await RaftTestCluster.StartAsync(1, _ => machine, TestCluster.Patient);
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
    public void AChangeOfMembersInFlight_IsCompleted()
    {
        using SimulatedNodes<long> cluster = Start();
        Task change = cluster[2].Begin(node => node.ChangeRoleAsync(cluster[3].Node.NodeId, MemberRole.Learner));

        cluster[2].Stop();

        Assert.That(() => cluster.Await(change), Throws.Nothing);
    }

    [Test]
    public void ANodeWithoutAMajority_DoesNotWait([Values] bool isLeader)
    {
        using SimulatedNodes<long> cluster = Start();
        SimulatedRaftNode<long> isolated = cluster[isLeader ? 1 : 2];
        cluster.Network.Isolate(isolated.Id);
        Task proposal = isolated.Begin(node => node.ProposeAsync(TestCounters.Add(1, 1)));

        isolated.Stop();

        Assert.That(() => cluster.Await(proposal),
            Throws.InstanceOf<RaftOutcomeUnknownException>().Or.InstanceOf<RaftUnavailableException>());
    }

    [Test]
    public void AStop_DoesNotWaitForTheNodesOwnReads()
    {
        using SimulatedNodes<long> cluster = Start();
        cluster.Network.Partition(1);
        Task read = cluster[2].Begin(node => node.CatchUpAsync());

        cluster[2].Stop();

        Assert.That(() => cluster.Await(read), Throws.InstanceOf<OperationCanceledException>());
    }

    [Test]
    public void AStop_WaitsForTheSlowSaveOfABackup()
    {
        using SimulatedNodes<byte[]> cluster =
            SimulatedNodes.Start(1, _ => new ScriptedMachine { OnSave = _ => Platform.Sleep(100_000) });
        cluster[1].Propose(1);
        _ = cluster[1].Begin(node => node.BackupAsync(Stream.Null));
        cluster.RunFor(1000);
        Task stop = cluster[1].Begin(node => node.DisposeAsync().AsTask());
        cluster.RunFor(90_000);
        Assert.That(stop.IsCompleted, Is.False);

        cluster.Await(stop);
        Assert.That(cluster[1].Node.HasReleasedStateMachine);
    }

    [Test]
    [LongInGate]
    public void AStop_WaitsForTheSlowRestoreOfASnapshot()
    {
        using SimulatedNodes<byte[]> cluster =
            SimulatedNodes.Start(3, _ => new ScriptedMachine { OnRestore = () => Platform.Sleep(100_000) });
        cluster[3].Crash();
        cluster[1].Propose(1);
        cluster[1].Call(node => node.Member.Replica.Snapshots.TakeAsync(keepsTail: false));
        cluster[3].Start();
        cluster.RunFor(3000);
        Task stop = cluster[3].Begin(node => node.DisposeAsync().AsTask());
        cluster.RunFor(90_000);
        Assert.That(stop.IsCompleted, Is.False);

        cluster.Await(stop);
        Assert.That(cluster[3].Node.HasReleasedStateMachine);
    }

    /// <summary>Nothing times out, so only the end of the calls can end a wait.</summary>
    private static SimulatedNodes<long> Start() =>
        SimulatedNodes.Start(3, _ => new TestCounters(), TestCluster.Patient);
}
