using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Local reads and watches, which may lag and need no other node.</summary>
public sealed class LocalStateTests
{
    [Test]
    public async Task Local_state_is_readable_without_a_majority()
    {
        await using TestCluster cluster = new(3);
        await cluster.StartAsync(0, 1, 2);
        await cluster[0].ProposeAsync(TestCounters.Add(1, 7));
        await cluster.StopAsync(1);
        await cluster.StopAsync(2);
        Assert.That(await cluster[0].ReadLocalAsync(() => cluster.CountersOf(0)[1]), Is.EqualTo(7));
    }

    [Test]
    public async Task A_local_read_after_a_restart_waits_for_the_log()
    {
        TestCounters counters = null!;
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => counters = new());
        await cluster[0].ProposeAsync(TestCounters.Add(1, 7));
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ReadLocalAsync(() => counters[1]), Is.EqualTo(7));
    }

    [Test]
    public async Task A_node_that_restarts_alone_reads_its_state_only_from_a_current_snapshot([Values] bool hasSnapshot)
    {
        ManualTime time = new();
        TestCounters[] counters = new TestCounters[3];
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, node => counters[node] = new(), options => options with { TimeProvider = time });
        await cluster[0].ProposeAsync(TestCounters.Add(1, 7));
        if (hasSnapshot)
            await cluster[0].TakeSnapshotAsync();

        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        await cluster.StartAsync(0);
        Task<long> read = cluster[0].ReadLocalAsync(() => counters[0][1]);
        if (hasSnapshot)
        {
            Assert.That(await read.WaitAsync(TimeSpan.FromSeconds(20)), Is.EqualTo(7));
        }
        else
        {
            time.Advance(TimeSpan.FromSeconds(11));
            Assert.That(() => read, Throws.InstanceOf<RaftUnavailableException>().With.Message.Contains("recovered"));
        }
    }

    /// <summary>The watch starts exactly where the read ended, even while entries are being applied.</summary>
    [Test]
    public async Task Local_state_can_be_watched_without_a_gap()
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
    public async Task A_watcher_is_notified_when_the_node_stops()
    {
        await using TestCluster cluster = new(1);
        await cluster.StartAsync(0);
        await using IAsyncEnumerator<AppliedEntry<long>> changes = cluster[0].Watch().GetAsyncEnumerator();
        await cluster.StopAsync(0);
        Assert.That(async () => await changes.MoveNextAsync(), Throws.InstanceOf<RaftWatchEndedException>());
    }
}
