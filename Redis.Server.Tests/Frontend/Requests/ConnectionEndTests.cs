using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>When a connection ends, and that nothing of it runs or stays registered afterwards.</summary>
internal sealed class ConnectionEndTests
{
    [Test]
    public void APausedWrite_DoesNotRunAfterItsConnectionHasEnded(
        [Values("kill", "kill with unread input", "close", "reset")] string end)
    {
        using SimulatedCluster cluster = Single();
        SimulatedClient admin = cluster[1].Connect(), client = cluster[1].Connect();
        string id = client.Call("CLIENT ID");
        admin.Pipeline("SET k v", "CLIENT PAUSE 60000 WRITE");
        client.Send("FLUSHALL");
        if (end == "kill with unread input")
            client.Send(new Request("SET", "k", new string('x', 2_000_000)));

        cluster.RunFor(50);
        if (end == "close")
            client.Dispose();
        else if (end == "reset")
            client.Socket!.Reset(TimeSpan.Zero);
        else
            Assert.That(admin.Call($"CLIENT KILL ID {id}"), Is.EqualTo("1"));

        cluster.RunFor(200);
        Assert.That(admin.Call("INFO clients"),
            Does.Contain("blocked_clients:0\r").And.Contain("connected_clients:1\r"));
        admin.Call("CLIENT UNPAUSE");
        cluster.RunFor(50);
        Assert.That(admin.Call("GET k"), Is.EqualTo("v"));
    }

    [TestCase("BLPOP list 0")]
    [TestCase("WAIT 5 0")]
    [TestCase("WATCH k;MULTI;SET k v;EXEC")]
    public void AKilledClient_DoesNotRunTheRestOfItsPipeline(string first)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        string id = client.Call("CLIENT ID");
        cluster.Network.Hold(2, 1);
        client.Send([.. first.Split(';'), "SET k v"]);
        cluster.RunFor(20);
        Assert.That(cluster[2].Call($"CLIENT KILL ID {id}"), Is.EqualTo("1"));
        cluster.Network.Heal();
        cluster.RunFor(500);

        Assert.That(cluster[2].Call("GET k"), Is.EqualTo("nil"));
    }

    [Test]
    public void AKilledClient_DoesNotRunWhatWaitsForALeader([Values(10, 3000)] int outage)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        string id = client.Call("CLIENT ID");
        cluster.Network.Partition(2);
        cluster.Network.Reset(2, 1);
        cluster.RunFor(outage);
        client.Send("SET k v", "CONFIG SET timeout 77");
        cluster.RunFor(20);
        Assert.That(cluster[2].Call($"CLIENT KILL ID {id}"), Is.EqualTo("1"));
        cluster.Network.Heal();
        cluster.RunFor(2000);

        Assert.That(cluster[2].Connect().Pipeline("GET k", "CONFIG GET timeout"),
            Is.EqualTo(new[] { "nil", "[timeout, 0]" }));
    }

    [TestCase("WATCH k")]
    [TestCase("GET k;CLIENT TRACKING ON")]
    [TestCase("SET k v;CLIENT TRACKING ON BCAST")]
    [TestCase("MULTI;SET k v;CLIENT TRACKING ON;EXEC")]
    [TestCase("GET k;SUBSCRIBE channel")]
    public void ARequestInFlight_LeavesNothingAfterAReset(string requests)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedClient client = cluster[2].Connect();
        client.Call("HELLO 3");
        cluster.Network.Hold(2, 1);
        client.Send(requests.Split(';'));
        cluster.RunFor(20);
        client.Socket!.Reset(TimeSpan.Zero);
        cluster.RunFor(20);
        cluster.Network.Heal();
        cluster.RunFor(500);

        Assert.That(cluster[2].Call("INFO"), Does.Contain("watching_clients:0\r").And.Contain("total_watched_keys:0\r")
            .And.Contain("tracking_clients:0\r").And.Contain("tracking_total_prefixes:0\r")
            .And.Contain("pubsub_channels:0\r"));
    }

    [Test]
    public void TheIdleTimeout_BeginsWhenAWaitEnds([Values] bool wantsReply)
    {
        using SimulatedCluster cluster = Single("--timeout 5");
        SimulatedClient worker = cluster[1].Connect();
        worker.Send($"CLIENT REPLY {(wantsReply ? "ON" : "OFF")}", "BLPOP jobs 0");
        cluster.RunFor(7000);
        cluster[1].Call("RPUSH jobs one");

        cluster.RunFor(4900);
        Assert.That(worker.IsClosed, Is.False);
        cluster.RunFor(3000);
        Assert.That(worker.IsClosed, Is.True);
    }

    [Test]
    public void ASlowReader_IsIdleOnlyOnceItStopsReading()
    {
        using SimulatedCluster cluster = Single("--timeout 2");
        SimulatedClient reader = cluster[1].Connect();
        reader.Call("SETRANGE large 2000000 x");
        SimulatedSocket socket = cluster.Network.TryConnect(null, 1)!;
        _ = socket.SendAsync("GET large\r\n"u8.ToArray()).AsTask();
        for (int second = 0; second < 10; second++)
        {
            cluster.RunFor(1000);
            Assert.That(socket.ReceiveAsync(new byte[40_000]).AsTask().Result, Is.EqualTo(40_000));
        }

        Assert.That(socket.Peer.IsClosed, Is.False);
        cluster.RunFor(4000);
        Assert.That(socket.Peer.IsClosed, Is.True);
    }

    [TestCase("GET")]
    [TestCase("GETEX")]
    [LongInGate(DefaultCases = 1)]
    public void AClientThatSendsEverythingBeforeItReads_GetsAllReplies(string command)
    {
        using SimulatedCluster cluster = Single();
        SimulatedClient client = SendWithoutReading(cluster, command);
        cluster.RunFor(7000);
        Assert.That(cluster[1].Call("CLIENT LIST"), Does.Contain($"tot-net-in={client.Socket!.BytesSent} "));

        int replies = 0;
        client.Received = _ => replies++;
        client.PauseReading(false);
        cluster.RunUntil(() => replies == 1001);
    }

    [Test]
    public void AClientThatNeverReads_IsClosedAtTheInputLimit()
    {
        using SimulatedCluster cluster = Single("--client-query-buffer-limit 2mb");
        SimulatedClient client = SendWithoutReading(cluster, "GET");
        cluster.RunFor(3000);
        Assert.That(client.Socket!.Peer.IsClosed, Is.False, "it may only be slow");

        cluster.RunFor(4000);
        Assert.That(client.Socket.Peer.IsClosed, Is.True);
        Assert.That(cluster[1].Warnings, Has.One.Contains("reads no replies"));
    }

    private static SimulatedCluster Single(string options = "") =>
        SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Options = options });

    /// <summary>Asks for 45 MB in 1,000 replies, and then sends one request of 4 MB.</summary>
    private static SimulatedClient SendWithoutReading(SimulatedCluster cluster, string command)
    {
        SimulatedClient client = cluster[1].Connect();
        client.Call("SETRANGE k 45000 x");
        client.PauseReading();
        client.Send(Enumerable.Repeat($"{command} k", 1000));
        client.Send(new Request("EXISTS", new string('x', 4_000_000)));
        return client;
    }
}
