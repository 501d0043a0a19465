using System.Buffers.Binary;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>
/// A new node receives the snapshot over a link that stops halfway. However the transfer resumes, no byte is sent
/// twice: the total that the node stored equals the file's length.
/// </summary>
[Category("Long")]
internal sealed class SnapshotDeliveryTests() : FreshCluster(0)
{
    private const int Values = 200;
    private const int ValueLength = 10_000;
    private const int Halfway = Values * ValueLength / 2;

    private Relay _relay = null!;

    [SetUp]
    public void SetUp()
    {
        Cluster = new TestCluster([.. TestCluster.ProductTiming, "--raft.snapshot-req-max-size", "4096"]);
        _relay = new Relay(Halfway);
    }

    [TearDown]
    public void CleanUp() => _relay.Dispose();

    [Test]
    public async Task AfterABrokenLink_TheTransferResumesAtItsOffset()
    {
        await FormWithSnapshotsAsync(1);
        TestNode newcomer = await JoinOverRelayAsync();
        int connections = _relay.Connections;
        _relay.Cut();
        _relay.Open();
        await AssertDeliveredOnceAsync(newcomer);
        Assert.That(_relay.Connections, Is.GreaterThan(connections));
    }

    [Test]
    public async Task ANewLeader_ResumesTheTransferOfTheOldOne()
    {
        await FormWithSnapshotsAsync(3);
        TestNode newcomer = await JoinOverRelayAsync();
        Cluster.Nodes[0].Process.Kill();
        Assert.That(await Cluster.LeaderAsync(), Is.Not.EqualTo(Cluster.Nodes[0]));
        _relay.Open();
        await AssertDeliveredOnceAsync(newcomer);
    }

    [Test]
    public async Task ASnapshotSavedAgainWithDifferentBytes_IsDelivered()
    {
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        TestNode follower = await Cluster.FollowerAsync();
        await follower.AskAsync("SET", "key", "value");
        await Cluster.SettledAsync();
        Assert.That(await follower.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        byte[] first = Snapshot(follower);

        // Another release would have written another version into the file for the same entry.
        await follower.TerminateAsync();
        first[first.AsSpan().IndexOf("redis-ver"u8) + "redis-ver"u8.Length + 1] = (byte)'7';
        BinaryPrimitives.WriteUInt64LittleEndian(first.AsSpan(^8), RdbFormat.ChecksumOf(first.AsSpan(..^8)));
        await File.WriteAllBytesAsync(Path.Combine(follower.Directory, "dump.rdb"), first);
        follower.Start();
        await follower.ReadyAsync();
        await Cluster.SettledAsync();
        Assert.That(await follower.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(Snapshot(follower), Is.Not.EqualTo(first));

        await follower.AskAsync("RAFT.TIMEOUT_NOW");
        await Eventually.TrueAsync("the follower to lead", async () => (await follower.InfoAsync()).IsLeader);
        TestNode newcomer = await Cluster.AddAsync();
        Assert.That(await newcomer.AskAsync("RAFT.CLUSTER", "JOIN", follower.Address), Is.EqualTo("+OK"));
        await Cluster.AssertAlikeAsync();
        Assert.That((await newcomer.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));
    }

    /// <summary>Gives all nodes the same snapshot, and a log that starts after it.</summary>
    private async Task FormWithSnapshotsAsync(int nodes)
    {
        await Cluster.AddAsync(nodes);
        await Cluster.FormAsync();
        Random random = new(4);
        using (TestClient client = await Cluster.Nodes[0].ConnectAsync())
        {
            Reply[] replies = await client.PipelineAsync([.. Enumerable.Range(0, Values).Select(
                i => new Request("SET", $"key:{i}",
                    new string(random.GetItems("abcdefghijklmnopqrstuvwxyz0123456789".AsSpan(), ValueLength))))]);
            Assert.That(replies.Select(reply => reply.AsString), Is.All.EqualTo("OK"));
        }

        await Cluster.SettledAsync();
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        Assert.That(Cluster.Nodes.Select(Snapshot), Is.All.EqualTo(Snapshot(Cluster.Nodes[0])),
            "the same state is the same file");
    }

    /// <summary>A new node that has about half of the snapshot.</summary>
    private async Task<TestNode> JoinOverRelayAsync()
    {
        TestNode newcomer = await Cluster.AddAsync("--raft.addr", $"127.0.0.1:{_relay.Port}");
        _relay.Target = newcomer.Port;
        _relay.Begin();
        Assert.That(await newcomer.AskAsync("RAFT.CLUSTER", "JOIN", Cluster.Nodes[0].Address), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("half of the snapshot to arrive", async () =>
            _relay.IsHolding && (await newcomer.InfoAsync()).Number("raft_snapshotreq_received_bytes") > Halfway / 2);
        Assert.That((await newcomer.InfoAsync()).Number("raft_snapshots_received"), Is.Zero);
        return newcomer;
    }

    private async Task AssertDeliveredOnceAsync(TestNode newcomer)
    {
        await Cluster.SettledAsync();
        RaftInfo info = await newcomer.InfoAsync();
        Assert.That(
            (info.Number("raft_snapshots_received"), info.Number("raft_snapshotreq_received_bytes")),
            Is.EqualTo((1L, info.Number("raft_snapshot_size"))));
        Assert.That(Snapshot(newcomer), Is.EqualTo(Snapshot(Cluster.Nodes[^2])));
        string[] digests = await Task.WhenAll(
            Cluster.Running.Select(node => node.DigestAsync()));
        Assert.That(digests, Is.All.EqualTo(digests[0]));
    }

    private static byte[] Snapshot(TestNode node) => File.ReadAllBytes(Path.Combine(node.Directory, "dump.rdb"));
}
