using NUnit.Framework;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>A request that has waited in a frozen node does not run after its retry's reply has expired.</summary>
internal sealed class FrozenNodeTests() : FreshSimulation("--once-retention 4 --raft.proxy-response-timeout 30000")
{
    private const string Once = "RAFT.ONCE token INCR n";

    [Test]
    public void ARequestInASocket_DoesNotRun(
        [Values(Once, $"RAFT {Once}", "MULTI; RAFT.ONCE token; INCR n; EXEC")] string requests,
        [Values(1, 2)] int node, [Values] bool isNew)
    {
        SimulatedClient? client = isNew ? null : Connect(node);
        Cluster[node].Pause();
        client ??= Cluster[node].Connect();
        client.Send([.. requests.Split("; "), "INCR later"]);
        RetryElsewhereAndResume(node);

        AssertClosedWithoutRunning(client);
    }

    [Test]
    public void ATransactionWhoseExecIsInTheSocket_DoesNotRun()
    {
        SimulatedClient client = Connect(2);
        client.Pipeline("MULTI", "RAFT.ONCE token", "INCR n");
        Cluster[2].Pause();
        client.Send("EXEC");
        RetryElsewhereAndResume(2);

        AssertClosedWithoutRunning(client);
    }

    [Test]
    public void ARequestBehindABlockedOne_DoesNotRun_WhenItsTurnComesMuchLater()
    {
        SimulatedClient client = Connect(2);
        client.Send("WAIT 3 12000", Once);
        Cluster.RunFor(10);
        Cluster[2].Pause();
        RetryElsewhereAndResume(2);

        Assert.That(client.Read(), Is.EqualTo("2"));
        AssertClosedWithoutRunning(client);
    }

    /// <summary>The node has submitted the request, but the message with it is lost.</summary>
    [Test]
    public void ASubmittedRequest_IsNotSentAgain([Values(1, 2)] int node)
    {
        SimulatedClient client = Connect(node), plain = Connect(node), last = Connect(node);
        Cluster.Network.Partition(node);
        plain.Send("INCR plain");
        Cluster.RunFor(1);
        client.Send(Once);
        Cluster.RunFor(1);
        last.Send("INCR plain");
        Cluster.RunUntil(() => !Cluster[node].KnowsLeader);
        Cluster[node].Pause();
        Cluster.RunFor(3000);
        Cluster.Network.Reset(node, node == 1 ? 2 : 1);
        Cluster.Network.Reset(node, 3);
        Cluster.Network.Heal();
        RetryElsewhereAndResume(node);

        AssertClosedWithoutRunning(client);
        Assert.That((plain.Read(), last.Read()), Is.EqualTo(("1", "2")));
    }

    /// <summary>This is how a machine resumes whose monotonic clock was suspended with it.</summary>
    [Test]
    public void AJumpOfTheWallClock_CountsAsAFreeze()
    {
        SimulatedClient client = Connect(2);
        Cluster[2].ClockSkew = TimeSpan.FromSeconds(2);
        client.Send(Once);
        Cluster.RunUntil(() => client.IsClosed);

        Assert.That((client.Available, Cluster[1].Call("GET n")), Is.EqualTo((0, "nil")));
    }

    [Test]
    public void OtherConnections_StayOpen_AndMayUseTokensAgain()
    {
        SimulatedClient idle = Connect(2), writer = Connect(2), subscriber = Connect(2), open = Connect(2);
        idle.Call("RAFT.ONCE earlier INCR other");
        subscriber.Call("SUBSCRIBE news");
        open.Pipeline("MULTI", "RAFT.ONCE open", "INCR other");
        Cluster[2].Pause();
        writer.Send("SET k v");
        RetryElsewhereAndResume(2);
        Assert.That(writer.Read(), Is.EqualTo("OK"));
        Cluster.RunFor(1.5 * FreezeDetector.WakingTime);

        Assert.That(idle.Call("RAFT.ONCE a INCR other"), Is.EqualTo("2"));
        Assert.That(open.Call("EXEC"), Is.EqualTo("[OK, 3]"));
        Assert.That(writer.Call("RAFT.ONCE b PUBLISH news m"), Is.EqualTo("1"));
        Assert.That(subscriber.Read(), Is.EqualTo("[message, news, m]"));
    }

    [Test]
    public void AShortFreezeOrAStalledApplyLoop_ClosesNothing([Values] bool isFrozen)
    {
        SimulatedClient client = Connect(2);
        Cluster[2].Pause(isFrozen);
        Cluster[2].StallApply(!isFrozen);
        client.Send(Once);
        Cluster.RunFor(isFrozen ? 1800 : 6000);
        Cluster[2].Pause(false);
        Cluster[2].StallApply(false);

        Assert.That((client.Read(), client.Call("RAFT.ONCE next INCR n")), Is.EqualTo(("1", "2")));
    }

    private SimulatedClient Connect(int node)
    {
        SimulatedClient client = Cluster[node].Connect();
        client.Call("SET warm up");
        return client;
    }

    private void RetryElsewhereAndResume(int frozen)
    {
        Cluster.RunFor(3000);
        Assert.That(Cluster[3].Call(Once), Is.EqualTo("1"));
        Cluster.RunFor(5000);
        Cluster[3].Call("SET time moves");
        Cluster[frozen].Pause(false);
    }

    private void AssertClosedWithoutRunning(SimulatedClient client)
    {
        Cluster.RunUntil(() => client.IsClosed);
        Cluster.RunFor(2000);
        Assert.That(Cluster[3].Call("MGET n later"), Is.EqualTo("[1, nil]"));
    }
}
