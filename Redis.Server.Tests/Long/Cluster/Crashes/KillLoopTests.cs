using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Crashes;

/// <summary>
/// Kills one node after another with kill -9 under load, while all take snapshots and some can catch up only through
/// one. A witness node that is never killed and never compacts keeps the whole log; restarted from that log alone, it
/// must reach the same data. The KillLoop target of build.cake runs more rounds.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class KillLoopTests() : FreshCluster(0)
{
    private const int WritesARound = 200;
    private const int BurstKeys = 250;

    // A quarter of this stays in the log after a snapshot: enough for the witness, but less than a burst.
    private const int LogMaxFileSize = 4_000_000;

    private static readonly int Rounds = int.Parse(Environment.GetEnvironmentVariable("KILL_ROUNDS") ?? "10", null);
    private static readonly string BurstValue = new('b', 8000);

    private TestNode _witness = null!;

    [SetUp]
    public async Task SetUp()
    {
        Cluster = new TestCluster(
            [.. TestCluster.ProductTiming, "--raft.log-max-file-size", $"{LogMaxFileSize}",
            "--raft.log-max-cache-size", "100000", "--raft.snapshot-req-max-size", "16384"]);
        await Cluster.AddAsync(3);
        _witness = (await Cluster.AddAsync(1, "--raft.snapshot-disable", "yes"))[0];
        await Cluster.FormAsync();
    }

    [Test]
    public async Task NothingIsLost_AndReplayingTheWholeLogGivesTheSameData()
    {
        Random random = new(20_26);
        long received = 0;
        await using (WriteLoad load = new(Cluster, writers: 2))
        {
            WriteLoad.Acknowledgements? before = null;
            for (int round = 1; round <= Rounds; round++)
            {
                TestNode victim = Cluster.Nodes[random.Next(3)];
                await load.ProgressAsync(WritesARound);
                await Task.WhenAll(Cluster.Nodes.Select(node => node.AskAsync("BGSAVE")));
                await Task.Delay(random.Next(60)); // anywhere between the snapshot's beginning and its end
                victim.Process.Kill();
                bool falls = round % 3 == 0;
                if (falls)
                    await FallBehindAsync();
                victim.Start();
                await victim.ReadyAsync();
                await load.ProgressAsync(WritesARound);
                WriteLoad.Acknowledgements acknowledged = load.Snapshot();
                await Cluster.SettledAsync();
                foreach (TestNode node in Cluster.Nodes)
                    await acknowledged.AssertHeldByAsync(node, before);
                before = acknowledged;
                received += (await victim.InfoAsync()).Number("raft_snapshots_received");
            }
        }

        Assert.That(received, Is.Positive, "nodes that came back through a snapshot");
        string digest = await Cluster.AssertAlikeAsync();
        Assert.That((await _witness.InfoAsync()).Number("raft_snapshots_received"), Is.Zero,
            "the witness has all from the log");

        Assert.That(await _witness.TerminateAsync(), Is.Zero);
        Assert.That(Directory.GetFiles(_witness.Directory, "*.rdb*"), Is.Empty);
        _witness.Start();
        await _witness.ReadyAsync();
        Assert.That(await Cluster.AssertAlikeAsync(), Is.EqualTo(digest), "a replay from the first entry on");
    }

    /// <summary>The cluster now writes more than its log retains after the next snapshot.</summary>
    private async Task FallBehindAsync()
    {
        TestNode leader = await CompactingLeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        Reply[] replies = await client.PipelineAsync(
            [.. Enumerable.Range(0, BurstKeys).Select(i => new Request("SET", $"burst:{i}", BurstValue))]);
        Assert.That(replies.Select(reply => reply.AsString), Is.All.EqualTo("OK"));
        long index = (await leader.InfoAsync()).Number("raft_current_index");
        await Eventually.TrueAsync("the others to apply the burst", async () =>
            (await Task.WhenAll(Cluster.Running.Select(node => node.InfoAsync()))).All(
                info => info.Number("raft_last_applied_index") >= index));
        foreach (TestNode node in Cluster.Running.Where(node => node != _witness))
        {
            await Eventually.TrueAsync("a snapshot that has the burst", async () =>
            {
                if ((await node.InfoAsync()).Number("raft_snapshot_last_idx") >= index)
                    return true;
                await node.AskAsync("BGSAVE");
                return false;
            });
        }
    }

    /// <summary>The witness must not lead: it keeps the whole log, so it would never send a snapshot.</summary>
    private Task<TestNode> CompactingLeaderAsync() => Eventually.GetAsync("a leader that compacts its log", async () =>
    {
        TestNode leader = await Cluster.LeaderAsync();
        if (leader != _witness)
            return leader;
        TestNode other = Cluster.Running.First(node => node != _witness);
        await leader.AskAsync("RAFT.TRANSFER_LEADER", $"{(await other.InfoAsync()).NodeId}");
        return null;
    });
}
