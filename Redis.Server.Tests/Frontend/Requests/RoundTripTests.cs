using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// No request waits for another's round trip, and what arrives while the processor or the disk is busy is batched.
/// </summary>
internal sealed class RoundTripTests
{
    private const int Clients = 30;
    private const string Write = "SET k# v";
    private const string Read = "GET k#";
    private const string Transaction = "WATCH t#, GET t#, MULTI + INCR t# + EXEC";
    private const string Login = "AUTH app secret, SELECT 1, GET k#";

    /// <summary>
    /// The limits of the median, in round trips between nodes. A client awaits the replies at each comma, and # is its
    /// number. Of five nodes, a follower and the leader are no majority, so the leader has to ask another.
    /// </summary>
    private static readonly (string Requests, double Leader, double Follower, double FollowerOfFive)[] Limits =
    [
        (Write, 1.25, 1.25, 2.25),
        (Read, 1.25, 1.25, 2.25),
        (Transaction, 3.5, 3.5, 6.5),
        (Login, 2.5, 2.5, 4.5),
    ];

    [TestCase(3, 40)]
    [TestCase(3, 2)]
    [TestCase(3, 1)]
    [TestCase(5, 40)]
    [TestCase(5, 1)]
    [LongInGate(DefaultCases = 1)]
    public void EachRequest_TakesItsOwnRoundTrips(int nodes, int milliseconds)
    {
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(milliseconds);
        using SimulatedCluster cluster = Start(roundTrip, nodes);
        cluster[1].Call("ACL SETUSER app on >secret ~* +@all");
        cluster.Converge();

        using IDisposable all = Assert.EnterMultipleScope();
        foreach ((string requests, double leader, double follower, double followerOfFive) in Limits)
        {
            Assert.That(Median(cluster, 1, requests, 2 * roundTrip) / roundTrip, Is.InRange(1, leader),
                $"{requests} at the leader");
            Assert.That(Median(cluster, 2, requests, 2 * roundTrip) / roundTrip,
                Is.InRange(1, nodes == 3 ? follower : followerOfFive), $"{requests} at a follower");
        }
    }

    /// <summary>A read index then covers entries that the leader has announced, but not yet committed.</summary>
    [Test]
    public void WritesAtAFollower_DelayNoRequestAtAnyNode()
    {
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(40);
        using SimulatedCluster cluster = Start(roundTrip);
        SlowDownDisks(cluster, 2);
        for (int i = 0; i < 5; i++)
            KeepWriting(cluster[2].Connect());

        using IDisposable all = Assert.EnterMultipleScope();
        for (int node = 1; node <= 3; node++)
        {
            Assert.That(Median(cluster, node, Read, 2 * roundTrip) / roundTrip, Is.InRange(1, 1.25), $"node {node}");
            Assert.That(Median(cluster, node, Write, 2 * roundTrip) / roundTrip, Is.InRange(1, 1.25), $"node {node}");
        }

        void KeepWriting(SimulatedClient client) => cluster.Scheduler.After(
            cluster.RandomTime(roundTrip), null, () => Send(client, ["INCR c"], () => KeepWriting(client)));
    }

    [Test]
    public void BurstsLargeValuesAndExpiredKeys_AddNoWait()
    {
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(40);
        using SimulatedCluster cluster = Start(roundTrip);
        string large = $"SET k# {new string('v', 2000)}";
        Median(cluster, 1, large, 2 * roundTrip); // opens the send window

        using IDisposable all = Assert.EnterMultipleScope();
        Assert.That(Median(cluster, 1, large, 2 * roundTrip) / roundTrip, Is.LessThan(1.05));
        Assert.That(Median(cluster, 1, Write, roundTrip / 100) / roundTrip, Is.LessThan(1.05));
        Assert.That(Median(cluster, 1, Read, roundTrip / 100) / roundTrip, Is.LessThan(1.05));
        Assert.That(Median(cluster, 1, "SET k# v PX 75, GET k#", 2 * roundTrip) / roundTrip, Is.InRange(3, 3.1));
    }

    [Test]
    public void ASubscriberAtAFollower_DoesNotWaitForALaterWrite()
    {
        using SimulatedCluster cluster = Start(TimeSpan.FromMilliseconds(40), nodes: 5);
        SimulatedClient subscriber = cluster[2].Connect();
        subscriber.Call("SUBSCRIBE news");
        cluster[1].Connect().Send("PUBLISH news hello");
        cluster.RunFor(35);
        cluster[1].Connect().Send("SET k v");

        Assert.That(subscriber.Read(TimeSpan.FromMilliseconds(35)), Is.EqualTo("[message, news, hello]"));
    }

    [TestCase(0, 0)]
    [TestCase(5, 0)]
    [TestCase(0, 5)]
    public void AFastLink_KeepsItsBatches(int syncMilliseconds, int queueingMilliseconds)
    {
        using SimulatedCluster cluster = Start(TimeSpan.FromMicroseconds(200));
        SlowDownDisks(cluster, syncMilliseconds);
        cluster.Stepped += node =>
            cluster.Network.Delay(node.Id, 1, cluster.RandomTime(TimeSpan.FromMilliseconds(queueingMilliseconds)));
        cluster.RunFor(3000);
        ReplicaCounters leader = cluster[1].Server.Host.Consensus.Replica.Counters;
        (long entries, long appends) = (leader.AppendedEntries, leader.Appends);
        TimeSpan pause = TimeSpan.FromMicroseconds(200);

        Median(cluster, 1, Write, pause);
        Assert.That((leader.AppendedEntries - entries) / (leader.Appends - appends), Is.AtLeast(Clients / 4));
        foreach (int node in (int[])[1, 2])
        {
            ReplicaCounters counters = cluster[node].Server.Host.Consensus.Replica.Counters;
            (long reads, long rounds) = (counters.Reads, counters.ReadRounds);
            Median(cluster, node, Read, pause);
            Assert.That((counters.Reads - reads) / (counters.ReadRounds - rounds), Is.AtLeast(Clients / 4));
        }
    }

    [Test]
    public void ASlowDisk_SyncsPipelinedAppendsTogether()
    {
        using SimulatedCluster cluster = Start(TimeSpan.FromMilliseconds(2));
        SlowDownDisks(cluster, 10);
        Raft.Storage.SyncStatistics syncs = cluster[2].Server.Host.Startup.Files!.Log!.Statistics;
        (long entries, long before) = (cluster[2].LastIndex, syncs.FsyncCount);

        Assert.That(Median(cluster, 1, Write, TimeSpan.FromMilliseconds(4)).TotalMilliseconds, Is.LessThan(22));
        Assert.That((cluster[2].LastIndex - entries) / (syncs.FsyncCount - before), Is.AtLeast(Clients / 4));
    }

    private static SimulatedCluster Start(TimeSpan roundTrip, int nodes = 3) =>
        SimulatedCluster.Start(new ClusterSettings
        {
            Nodes = nodes,
            LinkDelay = roundTrip / 2,
            NetworkLatency = TimeSpan.FromMicroseconds(10),
            SyncLatency = TimeSpan.FromMicroseconds(50),
            ThreadLatency = TimeSpan.FromMicroseconds(10),
        });

    private static void SlowDownDisks(SimulatedCluster cluster, int milliseconds)
    {
        foreach (SimulatedNode node in cluster.Nodes)
            node.SyncDelay = TimeSpan.FromMilliseconds(milliseconds);
    }

    /// <summary>Has all clients repeat the requests, with random pauses of up to the given time.</summary>
    private static TimeSpan Median(SimulatedCluster cluster, int node, string requests, TimeSpan pause)
    {
        const int repetitions = 6;
        List<TimeSpan> times = [];
        for (int i = 0; i < Clients; i++)
        {
            string[] steps = requests.Replace("#", $"{i}", StringComparison.Ordinal).Split(", ");
            Repeat(cluster[node].Connect(), steps, repetitions);
        }

        cluster.RunUntil(() => times.Count == Clients * repetitions);
        return times.Order().ElementAt(times.Count / 2);

        void Repeat(SimulatedClient client, string[] steps, int left) =>
            cluster.Scheduler.After(cluster.RandomTime(pause), null, () =>
            {
                if (requests == Login)
                {
                    client.Dispose();
                    client = cluster[node].Connect();
                }

                TimeSpan began = cluster.Now;
                Send(client, steps, () =>
                {
                    times.Add(cluster.Now - began);
                    if (left > 1)
                        Repeat(client, steps, left - 1);
                    else
                        client.Dispose();
                });
            });
    }

    private static void Send(SimulatedClient client, string[] steps, Action done)
    {
        string[] commands = steps[0].Split(" + ");
        int replies = 0;
        client.Received = reply =>
        {
            string command = commands[replies++];
            if (reply.Kind == '-' || (command == "EXEC" && reply.IsNull))
                throw new SimulationException("reply", $"{command}: {SimulatedClient.Format(reply)}");

            if (replies == commands.Length && steps.Length > 1)
                Send(client, steps[1..], done);
            else if (replies == commands.Length)
                done();
        };
        client.Send(commands);
    }
}
