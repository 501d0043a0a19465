using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Snapshots;

/// <summary>A node with a short log takes a snapshot when that log would take long to replay.</summary>
internal sealed class ReplayCostTests
{
    private ManualTime _time = null!;

    [SetUp]
    public void SetUp() => _time = new ManualTime();

    [TestCase(0, 5)]
    [TestCase(2, 20)]
    public async Task SlowCommands_CauseASnapshot_AfterFiveSecondsOrTenTimesItsCost(int saveSeconds, int limitSeconds)
    {
        await using RaftTestCluster<int> cluster = await StartAsync(saveSeconds);
        RaftNode<int> node = cluster[0];
        await node.ProposeAsync(new byte[] { 4 });
        Assert.That(await SnapshotIndexAsync(node), Is.Zero);
        await node.ProposeAsync(new byte[] { 1 });
        long first = await SnapshotIndexAsync(node);
        Assert.That(first, Is.Positive);

        await node.ProposeAsync(new[] { (byte)(limitSeconds - 1) });
        Assert.That(await SnapshotIndexAsync(node), Is.EqualTo(first));
        await node.ProposeAsync(new byte[] { 1 });
        Assert.That(await SnapshotIndexAsync(node), Is.EqualTo(first + 2));
    }

    [Test]
    public async Task SlowReadsAndIdleTime_CauseNone()
    {
        await using RaftTestCluster<int> cluster = await StartAsync(saveSeconds: 0);
        Task<int> read = cluster[0].ReadLocalAsync(() =>
        {
            _time.Spend(TimeSpan.FromSeconds(20));
            return 0;
        });
        await Task.WhenAll(read, cluster[0].ProposeAsync(new byte[] { 0 }));
        _time.Advance(TimeSpan.FromSeconds(20));

        Assert.That(await SnapshotIndexAsync(cluster[0]), Is.Zero);
    }

    [Test]
    public async Task AnUnlimitedInterval_KeepsSnapshotsOff()
    {
        await using RaftTestCluster<int> cluster = await RaftTestCluster.StartAsync(
            1, _ => new SlowMachine(_time, saveSeconds: 0), options => options with
            {
                TimeProvider = _time,
                Timeout = TimeSpan.FromMinutes(10),
                SnapshotInterval = long.MaxValue,
            });
        await cluster[0].ProposeAsync(new byte[] { 20 });

        Assert.That(await SnapshotIndexAsync(cluster[0]), Is.Zero);
    }

    private Task<RaftTestCluster<int>> StartAsync(int saveSeconds) => RaftTestCluster.StartAsync(
        1, _ => new SlowMachine(_time, saveSeconds),
        options => options with { TimeProvider = _time, Timeout = TimeSpan.FromMinutes(10) });

    /// <summary>Lets a due snapshot get its turn. Time stands still while the apply loop works.</summary>
    private async Task<long> SnapshotIndexAsync(RaftNode<int> node)
    {
        for (int step = 0; step < 40; step++)
        {
            await TestCluster.UntilAsync(() => !node.Member.Replica.Snapshots.IsInProgress);

            // Time passes on the apply loop, where no snapshot can be charged for it.
            await node.ReadLocalAsync(() =>
            {
                _time.Spend(TimeSpan.FromMilliseconds(10));
                return 0;
            });
            _time.Advance(TimeSpan.Zero);
        }

        await node.ReadLocalAsync(static () => 0);
        return node.Member.Replica.Snapshots.Latest.Last.Index;
    }

    /// <summary>A command is the number of seconds that it takes.</summary>
    private sealed class SlowMachine(ManualTime time, int saveSeconds) : IStateMachine<int>
    {
        public int Apply(in LogEntry entry)
        {
            time.Spend(TimeSpan.FromSeconds(entry.Payload.Span[0]));
            return 0;
        }

        public void Save(Stream snapshot) => time.Spend(TimeSpan.FromSeconds(saveSeconds));

        public void Restore(Stream snapshot)
        {
        }
    }
}
