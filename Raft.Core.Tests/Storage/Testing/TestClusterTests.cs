using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Testing;

/// <summary>The test cluster that the library offers to applications.</summary>
[Category("Threads")]
public sealed class TestClusterTests
{
    [Test]
    public async Task TheCluster_SurvivesALeaderFailureAndTheNodeRejoins()
    {
        TestCounters[] counters = new TestCounters[3];
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, node => counters[node] = new TestCounters());
        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 5)), Is.EqualTo(5));

        int leader = await cluster.LeaderAsync();
        await cluster.StopAsync(leader);
        int other = (leader + 1) % 3;
        Assert.That(await cluster[other].ProposeAsync(TestCounters.Add(1, 2)), Is.EqualTo(7));
        Assert.That(() => cluster[leader], Throws.InvalidOperationException);

        await cluster.StartAsync(leader);
        Assert.That(await cluster[leader].ReadAsync(() => counters[leader][1]), Is.EqualTo(7));
    }

    [Test]
    [Category("Long")]
    public async Task APartitionedNode_AnswersNothing_UntilItIsReconnected()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(), options => options with { Timeout = TimeSpan.FromSeconds(5) });
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        int lost = await cluster.LeaderAsync();
        cluster.Isolate(lost);
        Assert.That(async () => await cluster[lost].ReadAsync(() => 0), Throws.InstanceOf<RaftUnavailableException>());
        Assert.That(await cluster[(lost + 1) % 3].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(2));

        cluster.Rejoin(lost);
        await TestCluster.UntilAsync(() => cluster[lost].Status?.Leader is > 0 and int leader && leader != cluster[lost].NodeId);
        Assert.That(await cluster[lost].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(3));
    }

    /// <summary>A node that installs the snapshot must know which of its own proposals took effect.</summary>
    [Test]
    public async Task ASnapshot_RecordsTheLastAppliedProposalOfEachNode()
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(), // so that a busy machine causes no election
            options => options with { Raft = options.Raft with { ElectionTimeout = TimeSpan.FromSeconds(10) } });
        int leader = await cluster.LeaderAsync();
        RaftNode<long> follower = cluster[(leader + 1) % 3];
        for (int proposal = 1; proposal <= 3; proposal++)
            await follower.ProposeAsync(TestCounters.Add(1, 1));

        using MemoryStream snapshot = new();
        await cluster[(leader + 2) % 3].BackupAsync(snapshot);
        NodeSnapshot.Read(snapshot, "", clusterId: null, out Stream state, out NodeSnapshotContent content);
        Assert.That(content, Is.EqualTo(NodeSnapshotContent.ProposalsResultsAndState));
        byte[] latest = new byte[sizeof(int) + (2 * sizeof(long))]; // length, session id and sequence number
        state.ReadExactly(latest);
        Assert.That(ProposalHeader.NodeOf(BitConverter.ToInt64(latest, sizeof(int))), Is.EqualTo(follower.NodeId));
        Assert.That(BitConverter.ToInt64(latest, sizeof(int) + sizeof(long)), Is.EqualTo(3));

        RaftNodeOptions restored = new() { Directory = "/raft", Address = "node0:1", Disk = new MemoryDisk() };
        await RaftNode.RestoreAsync(restored, snapshot);
        TestCounters counters = new();
        await using RaftNode<long> node = await RaftNode.StartAsync(
            restored with { Transport = new MemoryNetwork().At("node0:1") }, counters);
        Assert.That(await node.ReadAsync(() => counters[1]), Is.EqualTo(3), "the state stands behind it");
    }

    [Test]
    public async Task TheReportedLeader_CanBeStoppedOrPartitionedImmediately([Values] bool isStopped)
    {
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(3, _ => new TestCounters());
        int first = await cluster.LeaderAsync();
        if (isStopped)
            await cluster.StopAsync(first);
        else
            cluster.Isolate(first);

        int second = await cluster.LeaderAsync();
        Assert.That(second, Is.Not.EqualTo(first));
        Assert.That(await cluster[second].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
    }

    [Test]
    public async Task ThreeNodes_AnswerWhileTheTestClockIsStopped()
    {
        ManualTime time = new();
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            3, _ => new TestCounters(), options => options with { TimeProvider = time });
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(20));
        for (int node = 0; node < 3; node++)
        {
            Assert.That(await cluster[node].ProposeAsync(TestCounters.Add(1, 1), limit.Token), Is.EqualTo(node + 1));
            Assert.That(await cluster[(node + 1) % 3].ReadAsync(() => true, limit.Token));
        }
    }

    /// <summary>Time passes only when the test advances it, and then an hour takes only a moment.</summary>
    [Test]
    [Category("Long")]
    public async Task ATest_ControlsTheClock()
    {
        ManualTime time = new();
        TestCounters machine = new();
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(
            1, _ => machine, options => options with { TimeProvider = time });
        Task<long> proposal = cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        while (!proposal.IsCompleted)
        {
            time.Advance(TimeSpan.FromMilliseconds(50));
            await Task.Delay(1); // the node's own threads
        }

        Assert.That(await proposal, Is.EqualTo(1));
        DateTimeOffset before = time.GetUtcNow();
        time.Advance(TimeSpan.FromHours(1));
        await cluster[0].ProposeAsync(TestCounters.Add(1, 1));
        Assert.That(machine.LastTime - before.ToUnixTimeMilliseconds(), Is.InRange(3_600_000, 3_600_100));
    }
}
