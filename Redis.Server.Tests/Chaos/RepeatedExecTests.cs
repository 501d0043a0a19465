using NUnit.Framework;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// When a node proposes a client's EXEC again, WATCH still applies and the reply matches the actual outcome.
/// </summary>
[Category("Long")]
[Category("Nightly")]
internal sealed class RepeatedExecTests
{
    private static readonly Request[] Transaction = [new("MULTI"), new("SET", "key", "mine"), new("EXEC")];

    private ChaosCluster _cluster = null!;
    private ChaosNode _leader = null!;
    private ChaosNode[] _others = [];

    [SetUp]
    public async Task FormAsync()
    {
        _cluster = await ChaosCluster.FormAsync(3, hasDisks: false, "--raft.proxy-response-timeout", "30000");
        _leader = await _cluster.LeaderAsync();
        _others = [.. _cluster.Members.Where(node => node != _leader)];
        Assert.That(await _leader.Server.AskAsync("SET", "key", "first"), Is.EqualTo("+OK"));
    }

    [TearDown]
    public void Stop()
    {
        _cluster.ReportIfFailed();
        _cluster.Dispose();
    }

    [TestCase("key", "(nil)", "$theirs")]
    [TestCase("another", "[+OK]", "$mine")]
    public async Task AnExecAppendedByADeposedLeader_SeesWritesOfItsSuccessor(
        string written, string reply, string value)
    {
        using TestClient client = await _leader.Server.ConnectAsync();
        Assert.That(await client.AskAsync("WATCH", "key"), Is.EqualTo("+OK"));
        _cluster.Network.Split([_leader.Number], _others.Select(node => node.Number));
        Task<Reply[]> executing = client.PipelineAsync(Transaction);
        await Eventually.TrueAsync("a successor to write", async () =>
            await _cluster.FindLeaderAsync() is { } next && next != _leader
                && await next.Server.AskAsync("SET", written, "theirs") == "+OK");

        // Messages that it has already sent must not arrive late and commit the entry after all.
        Array.ForEach(_others, node => _cluster.Network.Reset(_leader.Number, node.Number));
        _cluster.Network.Heal();
        Assert.That(ReplyText.Of((await executing)[^1]), Is.EqualTo(reply));
        Assert.That(await client.AskAsync("GET", "key"), Is.EqualTo(value));
    }

    /// <summary>
    /// The snapshot is from before the EXEC, and hides which keys have changed. The leader has committed the
    /// transaction's first attempt, so the null reply is true only if that attempt did nothing.
    /// </summary>
    [Test]
    public async Task AnExecThatAFollowerAbortsAfterLoadingASnapshot_HasNotRun()
    {
        (TestNode leader, ChaosNode follower) = (_leader.Server, _others[0]);
        await leader.AskAsync("EVAL", "for i = 1, 30 do redis.call('SET', i, i) end", "0");
        await follower.Server.AskAsync("CONFIG", "SET", "key-load-delay", "100000", "raft.election-timeout", "20000");
        await leader.AskAsync("CONFIG", "SET", "raft.snapshot-delay", "2");
        using TestClient client = await follower.Server.ConnectAsync();
        Assert.That(await client.AskAsync("WATCH", "key"), Is.EqualTo("+OK"));

        _cluster.Network.Hold(_leader.Number, follower.Number);
        await leader.AskAsync("SET", "another", "1");
        Task<string> compacting = leader.AskAsync("RAFT.DEBUG", "COMPACT");
        await Eventually.TrueAsync("the snapshot to begin", async () =>
            (await leader.InfoAsync()).Number("raft_snapshot_in_progress_last_idx") > 0);
        long before = (await leader.InfoAsync()).Number("raft_last_applied_index");
        Task<Reply[]> executing = client.PipelineAsync(Transaction);
        await Eventually.TrueAsync("the leader to apply it", async () =>
            (await leader.InfoAsync()).Number("raft_last_applied_index") > before);
        Assert.That(await compacting, Is.EqualTo("+OK"));

        _cluster.Network.Reset(_leader.Number, follower.Number);
        _cluster.Network.Heal();
        Assert.That(ReplyText.Of((await executing)[^1]), Is.EqualTo("(nil)"));
        Assert.That(await leader.AskAsync("GET", "key"), Is.EqualTo("$first"));
        Assert.That((await follower.Server.InfoAsync()).Number("raft_snapshots_received"), Is.EqualTo(1));
    }
}
