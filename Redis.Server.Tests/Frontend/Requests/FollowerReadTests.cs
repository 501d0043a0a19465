using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>READONLY at a follower, and when the leader does or does not confirm its leadership for a read.</summary>
internal sealed class FollowerReadTests() : FreshSimulation("--raft.follower-proxy no")
{
    // Heartbeats are so rare that a request which waits for one is noticed.
    private static readonly ClusterSettings RareHeartbeats = new() { ElectionTimeout = TimeSpan.FromSeconds(20) };
    private static readonly TimeSpan Soon = TimeSpan.FromMilliseconds(200);

    [Test]
    public void AFollowerRead_IsAsFreshAsALeaderRead()
    {
        using SimulatedClient leader = Cluster.Leader.Connect();
        SimulatedNode node = Cluster.Followers[0];
        using SimulatedClient follower = node.Connect();
        Assert.That(follower.Ask("GET", "n"), Does.StartWith("-MOVED 3432 "));
        Assert.That(follower.Ask("READONLY"), Is.EqualTo("+OK"));
        for (int i = 1; i <= 200; i++)
        {
            leader.Ask("INCR", "n");
            Assert.That(follower.Ask("GET", "n"), Is.EqualTo($"${i}"));
        }

        Assert.That(follower.Ask("INCR", "n"), Does.StartWith("-MOVED 3432 "));
        Reply[] mixed = follower.Exchange(
            [new("GET", "n"), new("SET", "n", "0"), new("GET", "n"), new("MULTI"), new("GET", "n"), new("EXEC")]);
        Assert.That(mixed.Select(ReplyText.Of),
            Is.EqualTo(new[] { "$200", ReplyText.Of(mixed[1]), "$200", "+OK", "+QUEUED", "[$200]" }));
        Assert.That(ReplyText.Of(mixed[1]), Does.StartWith("-MOVED 3432 "));

        leader.Ask("PSETEX", "short", "1", "v");
        Poll("the key to go", () => follower.Ask("GET", "short") == "(nil)");
        Assert.That(follower.Ask("READWRITE"), Is.EqualTo("+OK"));
        Assert.That(follower.Ask("GET", "n"), Does.StartWith("-MOVED 3432 "));
    }

    /// <summary>
    /// While reads are frequent, the leader asks only one follower immediately. Falling back on heartbeats would be too
    /// slow.
    /// </summary>
    [Test]
    public void FrequentReads_ContinueWhicheverFollowerStalls()
    {
        // Reads count as frequent while they are less than a millisecond apart.
        Cluster = SimulatedCluster.Start(RareHeartbeats with { NetworkLatency = TimeSpan.FromMicroseconds(20) });
        using SimulatedClient client = Cluster.Leader.Connect();
        for (int turn = 0; turn < 4; turn++)
        {
            Read();
            Cluster.Followers[turn % 2].Pause();
            Read();
            Cluster.Followers[turn % 2].Pause(false);
        }

        void Read()
        {
            for (int i = 0; i < 100; i++)
            {
                client.Send("GET k");
                Assert.That(client.Read(Soon), Is.EqualTo("nil"));
            }
        }
    }

    [Test]
    public void SubscribersAndBlockedClientsOfAFollower_WaitForNoHeartbeat()
    {
        Cluster = SimulatedCluster.Start(RareHeartbeats);
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient writer = Cluster.Leader.Connect();
        using SimulatedClient subscriber = follower.Connect(), worker = follower.Connect();
        subscriber.Ask("SUBSCRIBE", "news");
        for (int turn = 0; turn < 3; turn++)
        {
            writer.Ask("PUBLISH", "news", $"{turn}");
            Assert.That(subscriber.ReadReply(Soon).Elements[^1].AsString, Is.EqualTo($"{turn}"));

            worker.Send("BLPOP jobs 0");
            WaitForBlocked(follower, 1);
            writer.Ask("RPUSH", "jobs", $"{turn}");
            Assert.That(ReplyText.Of(worker.ReadReply(Soon)), Is.EqualTo($"[$jobs, ${turn}]"));
        }
    }

    [Test]
    public void WithoutAMajority_OnlyStaleReadsAreAnswered()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        client.Ask("SET", "k", "v");
        Cluster.Converge();
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient reader = follower.Connect();
        reader.Ask("READONLY");
        SimulatedNode other = Cluster.Nodes.Single(node => node != leader && node != follower);
        other.Pause();
        leader.Pause();
        reader.Send("GET k");
        Cluster.RunFor(Soon);
        using SimulatedClient stale = follower.Connect();
        stale.Ask("READONLY");
        stale.Ask("CONFIG", "SET", "raft.follower-reads", "stale");
        Assert.That(stale.Ask("GET", "k"), Is.EqualTo("$v"));
        Assert.That(reader.Available, Is.Zero);
        leader.Pause(false);
        other.Pause(false);
        Assert.That(reader.Read(), Is.EqualTo("v"));
    }

    [Test]
    public void ALeader_CanBeConfiguredToReadWithoutAQuorum()
    {
        SimulatedNode leader = Cluster.Leader;
        using SimulatedClient client = leader.Connect();
        client.Ask("SET", "k", "v");
        foreach (SimulatedNode node in Cluster.Nodes.Where(node => node != leader))
            node.Pause();
        client.Ask("CONFIG", "SET", "raft.quorum-reads", "no");
        Assert.That(client.Ask("GET", "k"), Is.EqualTo("$v"));
        foreach (SimulatedNode node in Cluster.Nodes.Where(node => node != leader))
            node.Pause(false);
        Assert.That(client.Ask("CONFIG", "SET", "raft.quorum-reads", "lease"),
            Does.Contain("lease can only be chosen"));
        Assert.That(client.Exchange([new("CONFIG", "GET", "raft.quorum-reads")])[0].Elements[1].AsString,
            Is.EqualTo("no"));
    }

    /// <summary>
    /// A stale read returns a past state. Keys that are in the node's log but not yet replayed must not appear missing.
    /// </summary>
    [TestCase("--raft.quorum-reads", "no")]
    [TestCase("--raft.follower-reads", "stale")]
    public void ARestartedNode_AnswersNoReadBeforeItHasReplayedItsLog(string option, string value)
    {
        Cluster = SimulatedCluster.Start(
            new ClusterSettings { Nodes = option == "--raft.quorum-reads" ? 1 : 3, Options = $"{option} {value}" });
        Cluster.Leader.Ask("SET", "k", "v");
        Cluster.Converge();
        SimulatedNode node = Cluster.Nodes[^1];
        node.Stop();
        Cluster.RunUntil(() => !node.IsUp);
        node.Options = "--raft.log-disable-apply yes";
        node.Start();
        Cluster.RunUntil(() => node.IsLoaded);
        Poll("it to know a leader", () => node.Info().LeaderId > 0);
        using SimulatedClient client = node.Connect();
        client.Ask("READONLY");
        client.Send("GET k");
        Cluster.RunFor(Soon);
        Assert.That(node.Ask("CONFIG", "SET", "raft.log-disable-apply", "no"), Is.EqualTo("+OK"));
        Assert.That(ReplyText.Of(client.ReadReply()), Is.EqualTo("$v"));
    }

    [Test]
    public void ALease_AvoidsQuorumRounds()
    {
        Cluster = SimulatedCluster.Start(RareHeartbeats with { Options = "--raft.quorum-reads lease" });
        SimulatedNode leader = Cluster.Leader;
        SimulatedNode follower = Cluster.Followers[0];
        using SimulatedClient client = leader.Connect();
        client.Ask("SET", "k", "v");
        long before = follower.Info().Number("raft_appendreq_received");
        for (int i = 0; i < 500; i++)
            Assert.That(client.Ask("GET", "k"), Is.EqualTo("$v"));
        Assert.That(follower.Info().Number("raft_appendreq_received") - before, Is.LessThan(250));
        Assert.That(client.Ask("CONFIG", "SET", "raft.election-timeout", "15000"),
            Does.Contain("stands still"));
    }
}
