using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>READONLY at a follower, and when the leader does or does not confirm its leadership for a read.</summary>
[Category("Long")]
internal sealed class FollowerReadTests
{
    // Long enough that a leader whose followers are paused keeps its leadership during the test.
    private readonly string[] _patient = ["--raft.election-timeout", "20000", "--raft.follower-proxy", "no"];

    private TestCluster _cluster = null!;

    [TearDown]
    public void TearDown()
    {
        _cluster.ReportIfFailed();
        _cluster.Dispose();
    }

    [Test]
    public async Task A_follower_read_is_as_fresh_as_a_leader_read()
    {
        _cluster = await TestCluster.FormAsync(3, _patient);
        using TestClient leader = await (await _cluster.LeaderAsync()).ConnectAsync();
        TestNode node = await _cluster.FollowerAsync();
        using TestClient follower = await node.ConnectAsync();
        Assert.That(await follower.AskAsync("GET", "n"), Does.StartWith("-MOVED 3432 "));
        Assert.That(await follower.AskAsync("READONLY"), Is.EqualTo("+OK"));
        for (int i = 1; i <= 200; i++)
        {
            await leader.CallAsync("INCR", "n");
            Assert.That(await follower.AskAsync("GET", "n"), Is.EqualTo($"${i}"));
        }

        Assert.That(await follower.AskAsync("INCR", "n"), Does.StartWith("-MOVED 3432 "));
        Reply[] mixed = await follower.PipelineAsync(
            [new("GET", "n"), new("SET", "n", "0"), new("GET", "n"), new("MULTI"), new("GET", "n"), new("EXEC")]);
        Assert.That(mixed.Select(ReplyText.Of),
            Is.EqualTo(new[] { "$200", ReplyText.Of(mixed[1]), "$200", "+OK", "+QUEUED", "[$200]" }));
        Assert.That(ReplyText.Of(mixed[1]), Does.StartWith("-MOVED 3432 "));

        await leader.CallAsync("PSETEX", "short", "1", "v");
        await Eventually.TrueAsync("the key to go", async () => await follower.AskAsync("GET", "short") == "(nil)");
        Assert.That(await follower.AskAsync("READWRITE"), Is.EqualTo("+OK"));
        Assert.That(await follower.AskAsync("GET", "n"), Does.StartWith("-MOVED 3432 "));
    }

    /// <summary>
    /// While reads are frequent, the leader asks only one follower immediately. Falling back on heartbeats would be too
    /// slow.
    /// </summary>
    [Test]
    public async Task Frequent_reads_continue_whichever_follower_stalls()
    {
        _cluster = await TestCluster.FormAsync(3, _patient);
        TestNode leader = await _cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("CONFIG", "SET", "raft.request-timeout", "6000"), Is.EqualTo("+OK"));
        TestNode[] followers = [.. _cluster.Nodes.Where(node => node != leader)];
        for (int turn = 0; turn < 10; turn++)
        {
            await ReadAsync();
            Task reading = ReadAsync();
            followers[turn % 2].Process.Stop();
            await reading;
            followers[turn % 2].Process.Continue();
        }

        async Task ReadAsync()
        {
            for (int i = 0; i < 300; i++)
                Assert.That(await client.AskAsync("GET", "k").WaitAsync(TimeSpan.FromSeconds(3)), Is.EqualTo("(nil)"));
        }
    }

    [Test]
    public async Task Subscribers_and_blocked_clients_of_a_follower_wait_for_no_heartbeat()
    {
        _cluster = await TestCluster.FormAsync(3, "--raft.election-timeout", "20000");
        TestNode follower = await _cluster.FollowerAsync();
        using TestClient writer = await (await _cluster.LeaderAsync()).ConnectAsync();
        using TestClient subscriber = await follower.ConnectAsync(), worker = await follower.ConnectAsync();
        Assert.That(await writer.AskAsync("CONFIG", "SET", "raft.request-timeout", "9000"), Is.EqualTo("+OK"));
        await subscriber.CallAsync("SUBSCRIBE", "news");
        TimeSpan soon = TimeSpan.FromSeconds(4);
        for (int turn = 0; turn < 3; turn++)
        {
            await writer.CallAsync("PUBLISH", "news", $"{turn}");
            Assert.That((await subscriber.ReadAsync().WaitAsync(soon)).Elements[^1].AsString, Is.EqualTo($"{turn}"));

            Task<string> job = worker.AskAsync("BLPOP", "jobs", "0");
            await Eventually.TrueAsync("the worker to wait", async () =>
                (await follower.AskAsync("INFO", "clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
            await writer.CallAsync("RPUSH", "jobs", $"{turn}");
            Assert.That(await job.WaitAsync(soon), Is.EqualTo($"[$jobs, ${turn}]"));
        }
    }

    [Test]
    public async Task Without_a_majority_only_stale_reads_are_answered()
    {
        _cluster = await TestCluster.FormAsync(3, _patient);
        TestNode leader = await _cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        await client.CallAsync("SET", "k", "v");
        await _cluster.SettledAsync();
        TestNode follower = await _cluster.FollowerAsync();
        using TestClient reader = await follower.ConnectAsync();
        await reader.CallAsync("READONLY");
        TestNode other = _cluster.Nodes.Single(node => node != leader && node != follower);
        other.Process.Stop();
        leader.Process.Stop();
        Task<Reply> waiting = reader.CallAsync("GET", "k");
        using TestClient stale = await follower.ConnectAsync();
        await stale.CallAsync("READONLY");
        await stale.CallAsync("CONFIG", "SET", "raft.follower-reads", "stale");
        Assert.That(await stale.AskAsync("GET", "k"), Is.EqualTo("$v"));
        Assert.That(waiting.IsCompleted, Is.False);
        leader.Process.Continue();
        other.Process.Continue();
        // The read is answered now, or was abandoned when the nodes noticed the leader's silence, but never answered
        // earlier.
        Assert.That(ReplyText.Of(await waiting), Is.EqualTo("$v").Or.StartsWith("-TIMEOUT "));
    }

    [Test]
    public async Task A_leader_can_be_configured_to_read_without_a_quorum()
    {
        _cluster = await TestCluster.FormAsync(3, _patient);
        TestNode leader = await _cluster.LeaderAsync();
        using TestClient client = await leader.ConnectAsync();
        await client.CallAsync("SET", "k", "v");
        foreach (TestNode node in _cluster.Nodes.Where(node => node != leader))
            node.Process.Stop();
        await client.CallAsync("CONFIG", "SET", "raft.quorum-reads", "no");
        Assert.That(await client.AskAsync("GET", "k"), Is.EqualTo("$v"));
        foreach (TestNode node in _cluster.Nodes.Where(node => node != leader))
            node.Process.Continue();
        Assert.That(await client.AskAsync("CONFIG", "SET", "raft.quorum-reads", "lease"),
            Does.Contain("lease can only be chosen"));
        Assert.That((await client.CallAsync("CONFIG", "GET", "raft.quorum-reads")).Elements[1].AsString,
            Is.EqualTo("no"));
    }

    /// <summary>
    /// A stale read returns a past state. Keys that are in the node's log but not yet replayed must not appear missing.
    /// </summary>
    [TestCase("--raft.quorum-reads", "no")]
    [TestCase("--raft.follower-reads", "stale")]
    public async Task A_restarted_node_answers_no_read_before_it_has_replayed_its_log(string option, string value)
    {
        _cluster = await TestCluster.FormAsync(option == "--raft.quorum-reads" ? 1 : 3, option, value);
        await (await _cluster.LeaderAsync()).AskAsync("SET", "k", "v");
        await _cluster.SettledAsync();
        TestNode node = _cluster.Nodes[^1];
        await node.TerminateAsync();
        node.Start("--raft.log-disable-apply", "yes");
        await node.ReadyAsync();
        await Eventually.TrueAsync("it to know a leader", async () => (await node.InfoAsync()).LeaderId > 0);
        using TestClient client = await node.ConnectAsync();
        await client.CallAsync("READONLY");
        Task<Reply> reading = client.CallAsync("GET", "k");
        await node.AskAsync("PING");
        Assert.That(await node.AskAsync("CONFIG", "SET", "raft.log-disable-apply", "no"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of(await reading), Is.EqualTo("$v"));
    }

    [Test]
    public async Task A_lease_avoids_quorum_rounds()
    {
        _cluster = await TestCluster.FormAsync(3, "--raft.quorum-reads", "lease", "--raft.election-timeout", "5000");
        TestNode leader = await _cluster.LeaderAsync();
        TestNode follower = await _cluster.FollowerAsync();
        using TestClient client = await leader.ConnectAsync();
        await client.CallAsync("SET", "k", "v");
        long before = (await follower.InfoAsync()).Number("raft_appendreq_received");
        for (int i = 0; i < 500; i++)
            Assert.That(await client.AskAsync("GET", "k"), Is.EqualTo("$v"));
        Assert.That((await follower.InfoAsync()).Number("raft_appendreq_received") - before, Is.LessThan(250));
        Assert.That(await client.AskAsync("CONFIG", "SET", "raft.election-timeout", "1000"),
            Does.Contain("stands still"));
    }
}
