using NUnit.Framework;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>An entry whose transfer to a follower takes longer than the election timeout.</summary>
[Category("Long")]
[TestFixture]
internal sealed class LongEntryTests() : FreshCluster(0)
{
    private const int Length = 12_000_000;
    private const int Some = 2_000_000;

    private Relay _relay = null!;

    [SetUp]
    public async Task StartAsync()
    {
        Cluster = new TestCluster("--raft.election-timeout", "2500");
        _relay = new Relay(Some) { LimitsEach = true };
        await Cluster.AddAsync();
        await Cluster.FormAsync();
        TestNode follower = await Cluster.AddAsync("--raft.addr", $"127.0.0.1:{_relay.Port}");
        _relay.Target = follower.Port;
        _relay.Begin();
        Assert.That(await follower.AskAsync("RAFT.CLUSTER", "JOIN", Cluster.Nodes[0].Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
    }

    [TearDown]
    public void CleanUp() => _relay.Dispose();

    [TestCase(false, TestName = "A long entry holds up no heartbeat, and no read")]
    [TestCase(true, TestName = "A long entry is sent again when its connection ends")]
    public async Task ALongEntry_DoesNotDeposeTheLeader(bool isCut)
    {
        const int Heartbeats = 30; // 6 seconds of them
        TestNode leader = Cluster.Nodes[0], follower = Cluster.Nodes[1];
        RaftInfo before = await leader.InfoAsync();
        using TestClient writer = await leader.ConnectAsync();
        Task<Reply> writing = writer.CallAsync("SET", "long", new string('x', Length));
        await Eventually.TrueAsync("the entry to be proposed", async () =>
            (await leader.InfoAsync()).Number("raft_current_index") > before.Number("raft_current_index"));
        long heard = (await follower.InfoAsync()).Number("raft_appendreq_received");
        await Eventually.TrueAsync("heartbeats to arrive meanwhile", async () =>
            (await follower.InfoAsync()).Number("raft_appendreq_received") > heard + Heartbeats);
        Assert.That(await leader.AskAsync("EXISTS", "long"), Is.EqualTo(":0"), "a majority confirms reads");
        Assert.That(writing.IsCompleted, Is.False);
        if (isCut)
            _relay.Cut();
        _relay.Open();
        Assert.That(ReplyText.Of(await writing), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        Assert.That((await leader.InfoAsync()).Term, Is.EqualTo(before.Term));
        Assert.That(await follower.AskAsync("RAFT.DEBUG", "EXEC", "STRLEN", "long"), Is.EqualTo($":{Length}"));
    }
}
