using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Local reads and watches, which may lag and need no other node.</summary>
public sealed class LocalStateTests
{
    [Test]
    public void LocalState_IsReadableWithoutAMajority()
    {
        using SimulatedNodes<long> cluster = StartWithSeven(3);
        cluster[2].Stop();
        cluster[3].Stop();
        Assert.That(ReadLocal(cluster[1]), Is.EqualTo(7));
    }

    [Test]
    public void ALocalReadAfterARestart_WaitsForTheLog()
    {
        using SimulatedNodes<long> cluster = StartWithSeven(1);
        cluster[1].Stop();
        cluster[1].Start();
        Assert.That(ReadLocal(cluster[1]), Is.EqualTo(7));
    }

    [Test]
    public void ANodeThatRestartsAlone_ReadsItsStateOnlyFromACurrentSnapshot([Values] bool hasSnapshot)
    {
        using SimulatedNodes<long> cluster = StartWithSeven(3);
        if (hasSnapshot)
            cluster[1].Call(node => node.TakeSnapshotAsync());

        foreach (SimulatedRaftNode<long> node in cluster.Nodes)
            node.Stop();

        cluster[1].Start();
        Assert.That(() => ReadLocal(cluster[1]), hasSnapshot
            ? Is.EqualTo(7) : Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("recovered"));
    }

    /// <summary>The watch starts exactly where the read ended, even while entries are being applied.</summary>
    [Test]
    [Category("Threads")]
    public async Task LocalState_CanBeWatchedWithoutAGap()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        Task<long>[] proposals = [.. Enumerable.Range(0, 200).Select(_ => cluster[0].ProposeAsync(TestCounters.Add(1, 1)))];
        await proposals[20];
        (long value, IAsyncEnumerable<AppliedEntry<long>> changes) = await cluster[0].ReadLocalAsync(
            () => (cluster.CountersOf(0)[1], cluster[0].Watch()));
        Assert.That(value, Is.InRange(1, 200));

        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        await foreach (AppliedEntry<long> change in changes)
        {
            Assert.That(change.Entry.Payload.ToArray(), Is.EqualTo(TestCounters.Add(1, 1)));
            Assert.That(change.Result, Is.EqualTo(++value));
            if (value == proposals.Length + 1)
                break;
        }
    }

    [Test]
    [Category("Threads")]
    public async Task AWatcher_IsNotified_WhenTheNodeStops()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        await using IAsyncEnumerator<AppliedEntry<long>> changes = cluster[0].Watch().GetAsyncEnumerator();
        await cluster.StopAsync(0);
        Assert.That(async () => await changes.MoveNextAsync(), Throws.InstanceOf<RaftWatchEndedException>());
    }

    private static SimulatedNodes<long> StartWithSeven(int nodes)
    {
        SimulatedNodes<long> cluster = SimulatedNodes.Start(nodes, _ => new TestCounters());
        cluster[1].Propose(TestCounters.Add(1, 7));
        return cluster;
    }

    private static long ReadLocal(SimulatedRaftNode<long> machine) =>
        machine.Call(node => node.ReadLocalAsync(() => ((TestCounters)machine.StateMachine)[1]));
}
