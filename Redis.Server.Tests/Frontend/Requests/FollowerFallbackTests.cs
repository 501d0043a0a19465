using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>What a follower answers while it cannot, or must not, forward its clients' requests.</summary>
internal sealed class FollowerFallbackTests
{
    private const string NoPassword = "-NOAUTH the leader asks for a password";

    [Test]
    public void WhileASnapshotLoads_RequestsWait_AndGetLoadingAfterTheTimeout()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.proxy-response-timeout 2000" });
        SimulatedClient early = cluster[2].Connect(), late = cluster[2].Connect();
        cluster[2].StallSnapshotLoading();
        cluster.Network.Hold(1, 2);
        cluster[1].Call("SET n 1");
        cluster[1].Compact();
        cluster.Network.Reset(1, 2);
        cluster.Network.Heal();
        cluster.RunUntil(() => cluster[2].IsInstallingSnapshot);

        early.Send("INCR n");
        cluster.RunFor(1000);
        Assert.That(early.Available, Is.Zero);
        Assert.That(early.Read(), Does.StartWith("-LOADING"));
        Assert.That(late.Pipeline("GET n", "PUBLISH c m"), Has.All.StartsWith("-LOADING"));

        cluster[2].StallSnapshotLoading(false);
        cluster.Converge();
        Assert.That(late.Call("INCR n"), Is.EqualTo("2"));
    }

    [Test]
    public void AfterAStart_RequestsWaitForTheLog_AndGetLoadingAfterTheTimeout()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.proxy-response-timeout 2000" });
        cluster[1].Call("SET n 1");
        cluster.Converge();
        cluster[2].Crash();
        cluster[1].Call("SET other 1");
        cluster[2].Start();
        cluster[2].WithholdEntries();
        cluster.RunFor(500);
        SimulatedClient client = cluster[2].Connect();
        client.Send("INCR n");
        cluster.RunFor(1000);
        Assert.That(client.Available, Is.Zero);
        Assert.That(client.Read(), Does.StartWith("-LOADING"));

        cluster[2].WithholdEntries(false);
        cluster.Converge();
        Assert.That(client.Call("INCR n"), Is.EqualTo("2"));
    }

    [TestCase("yes", NoPassword)]
    [TestCase("no", "-MOVED ")]
    public void AFollowerWithoutTheLeadersPassword_ServesNoDataWithoutIt(string followerProxy, string refusal)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            new ClusterSettings { Options = $"--raft.cluster-password nodes --raft.follower-proxy {followerProxy}" });
        SimulatedClient admin = cluster[1].Connect(), client = cluster[2].Connect();
        admin.Call("SET k v");
        Assert.That(admin.Call("CONFIG SET requirepass secret"), Is.EqualTo("OK"));
        cluster.RunFor(11_000);

        Assert.That(client.Pipeline("GET k", "SET k w", "BLPOP l 0"), Has.All.StartsWith(refusal));
        Assert.That(client.Call("PUBLISH c m"), Does.StartWith(NoPassword));
        Assert.That(client.Call("READONLY"), Is.EqualTo("OK"));
        Assert.That(client.Call("GET k"), Does.StartWith(NoPassword));
        Assert.That(client.Call("AUTH default wrong"), Is.EqualTo("OK"));
        Assert.That(client.Call("GET k"), Does.StartWith("-NOAUTH the leader has another password"));
        Assert.That(client.Call("AUTH default secret"), Is.EqualTo("OK"));
        Assert.That(client.Call("GET k"), Is.EqualTo("v"));

        Assert.That(admin.Call("CONFIG SET requirepass \"\""), Is.EqualTo("OK"));
        cluster.RunFor(1500);
        Assert.That(cluster[2].Call("PUBLISH c m"), Is.EqualTo("0"));
    }
}
