using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Admission, deadlines and deduplication of requests that reach the leader late or not at all.</summary>
internal sealed class ForwardedWriteTests
{
    [TestCase("SET k v", "-MISCONF")]
    [TestCase("EVAL 'return redis.call(\"SET\", \"k\", 1)' 0", "-MISCONF")]
    [TestCase("DEL k", "0")]
    public void AWriteQueuedDuringAnElection_PassesTheDiskCheck(string command, string reply)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = SendToLostLeader(cluster, command);
        cluster[2].FillDisk(600_000);
        cluster.RunFor(200);
        cluster[2].Connect().Send("RAFT.TIMEOUT_NOW");

        Assert.That(client.Read(), Does.StartWith(reply));
        Assert.That(cluster.Leader.Id, Is.EqualTo(2));
    }

    [TestCase("GET k")]
    [TestCase("INCR k")]
    [TestCase("BLPOP k 0")]
    [TestCase("WATCH k")]
    [TestCase("PUBLISH channel message")]
    [TestCase("SUBSCRIBE channel")]
    public void AFollowerThatTheLeaderDoesNotHear_AnswersAnError_AndIsNotReady(string command)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = "--raft.proxy-response-timeout 2000" });
        cluster.RunFor(1000);
        Assert.That(cluster[2].Call("RAFT.HEALTH"), Is.EqualTo("follower ready"));
        cluster.Network.Cut(2, 1);
        SimulatedClient client = cluster[2].Connect();
        client.Send(command);
        TimeSpan deadline = cluster.Now + TimeSpan.FromSeconds(3);

        cluster.RunUntil(() => client.Available > 0 || cluster.Now >= deadline);
        Assert.That(client.Available > 0 ? client.Read() : "waits",
            Does.StartWith(command[0] is 'B' or 'S' ? "waits" : "-"));
        cluster.RunFor(500);
        Assert.That(cluster[2].Call("RAFT.HEALTH"), Does.StartWith("follower unready"));
        cluster.Network.Heal();
        cluster.RunFor(3000);
        Assert.That(cluster[2].Call("RAFT.HEALTH"), Is.EqualTo("follower ready"));
    }

    [Test]
    public void AWrite_TakesEffectOnceAfterALateFrameOfAnEarlierRun()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = "--raft.proxy-response-timeout 60000" });
        cluster.Network.Hold(2, 1);
        cluster[2].Connect().Send("SET old 1");
        cluster.RunFor(10);
        cluster[2].Restart();
        cluster.RunFor(500);
        Assert.That(cluster[2].Call("EXISTS old"), Is.EqualTo("0"));

        cluster.Network.Delay(1, 2, TimeSpan.FromMinutes(1));
        SimulatedClient client = cluster[2].Connect();
        client.Send("INCR n");
        cluster.RunFor(50);
        Assert.That(cluster[1].Connect().Pipeline("GET n", "EXISTS old"), Is.EqualTo(new[] { "1", "0" }));
        cluster.Network.Heal();
        cluster.RunFor(50);
        Assert.That(cluster[1].Call("EXISTS old"), Is.EqualTo("1"));
        cluster[1].Compact();
        cluster.Network.Reset(1, 2);
        cluster.RunFor(500);
        cluster[1].Call("RAFT.TRANSFER_LEADER 3");

        Assert.That(client.Read(), Is.EqualTo("-TIMEOUT not committed yet"), "its reply is lost in the snapshot");
        Assert.That(cluster[3].Call("GET n"), Is.EqualTo("1"));
    }

    private static SimulatedClient SendToLostLeader(SimulatedCluster cluster, params string[] commands)
    {
        cluster[1].Pause();
        SimulatedClient client = cluster[2].Connect();
        client.Send(commands);
        cluster.RunFor(10);
        return client;
    }
}
