using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>Faults of the proxy that generated schedules have found.</summary>
public sealed class ProxyFindingTests
{
    [Test]
    public void AResentFunction_DoesNotRunTheCodeThatItsConnectionLoadsLater([Values("FCALL", "FCALL_RO")] string call)
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster, outageTimeout: null, 2, 3, 1);
        using SimulatedClient client = proxy.Connect();
        client.Send(LibraryThatReturns(1));
        Assert.That(client.Read(), Is.EqualTo("l"));
        proxy.LoseReplies(cluster[2]);
        client.Send(Request.Parse($"{call} f 1 a"), LibraryThatReturns(2));
        cluster.RunFor(100);

        cluster[2].Crash();

        Assert.That(client.Read(), Does.StartWith("-TRYAGAIN the node did not answer, and a later write"));
        Assert.That(client.Read(), Is.EqualTo("l"));
        Assert.That(client.Call($"{call} f 1 a"), Is.EqualTo("2"));
    }

    [Test]
    public void ACallThatNeedsAConfirmedLogin_IsResent_BeforeALaterWriteRuns(
        [Values("PUBSUB CHANNELS", "ACL LIST", "ACL GETUSER default", "SLOWLOG GET")] string call)
    {
        using var cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--requirepass secret" });
        SimulatedProxy proxy = new(cluster, outageTimeout: null, 2, 3, 1);
        cluster.RunFor(700);
        using SimulatedClient client = proxy.Connect();
        cluster.Network.Cut(1, 2);
        cluster.Network.Cut(3, 2);
        Assert.That(client.Call("AUTH secret"), Is.EqualTo("OK"));
        client.Send(call, "INCR n");
        cluster.RunUntil(() => !cluster[2].KnowsLeader);

        cluster.Network.Heal();

        Assert.That(client.Read(), Does.Not.StartWith("-"));
        Assert.That(client.Read(), Is.EqualTo("1"));
    }

    [Test]
    public void ARefusedScriptThatIsResentTwice_GetsNoErrorAboutItsToken()
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster, outageTimeout: null, 2, 3, 1);
        using SimulatedClient client = proxy.Connect();
        client.Call("PING");
        proxy.LoseReplies(cluster[2]);
        client.Send($"EVALSHA {new string('0', 40)} 0");
        cluster.RunFor(100);
        long index = cluster.Leader.LastIndex;
        cluster[2].Crash();
        cluster.RunUntil(() => cluster[1].LastIndex > index);
        proxy.LoseReplies(cluster[3]);
        cluster.RunFor(100);

        cluster[3].Restart();

        Assert.That(client.Read(), Does.StartWith("-NOSCRIPT"));
    }

    [Test]
    public void AResentTransaction_DoesNotCheckItsConditionAfterALaterWrite([Values("GET x", "PING")] string queued)
    {
        using var cluster = SimulatedCluster.Start();
        SimulatedProxy proxy = new(cluster, outageTimeout: null, 2, 3, 1);
        using SimulatedClient client = proxy.Connect();
        client.Call("PING");
        proxy.LoseReplies(cluster[2]);
        client.Send("MULTI", queued, "EXEC IFEQ k a", "SET k a");
        cluster.RunFor(100);

        cluster[2].Crash();

        Assert.That(client.Read(), Is.EqualTo("OK"));
        Assert.That(client.Read(), Is.EqualTo("QUEUED"));
        Assert.That(client.Read(), Is.EqualTo("nil"));
        Assert.That(client.Read(), Is.EqualTo("OK"));
    }

    private static Request LibraryThatReturns(int result) => new("FUNCTION", "LOAD", "REPLACE",
        "#!lua name=l\nredis.register_function{function_name='f', flags={'no-writes'}, "
        + $"callback=function() return {result} end}}");
}
