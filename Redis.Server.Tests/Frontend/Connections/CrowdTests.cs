using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Connections;

/// <summary>INFO does not visit each client or key, and its counts are exact all the same.</summary>
internal sealed class CrowdTests : FreshSimulation
{
    private const int Crowd = 100;

    private SimulatedClient _admin = null!;

    [SetUp]
    public void Connect() => _admin = Cluster[1].Connect();

    [TearDown]
    public void Disconnect() => _admin.Dispose();

    /// <summary>Listing the clients allocates, so allocations show a visit without a clock.</summary>
    [Test]
    public void AHandshake_AllocatesNoMore_AmongManyClients()
    {
        ConnectCrowd(Crowd, "PING");
        long amongFew = AllocationsOfAHandshake();

        ConnectCrowd(1000, "PING");

        Assert.That(AllocationsOfAHandshake() - amongFew, Is.LessThan(4000));
    }

    [TestCase("PING", "connected_clients", 1)]
    [TestCase("PING", "active_clients", 1)]
    [TestCase("SUBSCRIBE a b", "pubsub_clients", 0)]
    [TestCase("WAIT 5 0", "blocked_clients", 0)]
    public void ACount_FollowsEachClient(string request, string field, int others)
    {
        SimulatedClient[] clients = ConnectCrowd(Crowd, "CLIENT ID", request);
        Assert.That(Figure(field), Is.EqualTo(others + Crowd));

        string info = _admin.Pipeline($"CLIENT KILL ID {clients[0].Read()}", "INFO clients")[1];
        Assert.That(info, Does.Contain($"\n{field}:{others + Crowd - 1}\r"));

        Array.ForEach(clients, client => client.Dispose());
        Cluster.RunFor(50);
        Assert.That(Figure(field), Is.EqualTo(others));
    }

    [Test]
    public void ASubscriber_CountsUntilItsLastSubscriptionEnds()
    {
        SimulatedClient client = Cluster[1].Connect();

        client.Pipeline("SUBSCRIBE a", "PSUBSCRIBE b*", "UNSUBSCRIBE a");
        Assert.That(Figure("pubsub_clients"), Is.EqualTo(1));

        client.Call("RESET");
        Assert.That(Figure("pubsub_clients"), Is.Zero);
    }

    [Test]
    public void AClient_IsActiveForHalfASecond_EachTime()
    {
        SimulatedClient client = Cluster[1].Connect();
        for (int round = 0; round < 10; round++)
        {
            client.Call("PING");
            Cluster.RunFor(400);
            Assert.That(Figure("active_clients"), Is.EqualTo(2));
            Cluster.RunFor(130);
            Assert.That(Figure("active_clients"), Is.EqualTo(1));
        }
    }

    [Test]
    public void AKey_CountsOnce_WhileAnyGroupReadWaitsOnIt()
    {
        _admin.Call("XGROUP CREATE jobs g $ MKSTREAM");
        ConnectCrowd(1, "XREAD BLOCK 0 STREAMS jobs $");
        foreach (SimulatedClient worker in ConnectCrowd(3, "XREADGROUP GROUP g c BLOCK 0 STREAMS jobs jobs > >"))
        {
            Assert.That(Figure("total_blocking_keys_on_nokey"), Is.EqualTo(1));
            worker.Dispose();
            Cluster.RunFor(50);
        }

        Assert.That((Figure("total_blocking_keys"), Figure("total_blocking_keys_on_nokey")), Is.EqualTo((1L, 0L)));
    }

    [Test]
    public void TheTraffic_IncludesClientsThatHaveLeft()
    {
        _admin.Call("CONFIG RESETSTAT");
        SimulatedClient[] clients = ConnectCrowd(Crowd, "PING");
        Array.ForEach(clients[..10], client => client.Dispose());
        Cluster.RunFor(50);

        Assert.That(Figure("total_net_output_bytes"), Is.EqualTo("+OK\r\n".Length + (Crowd * "+PONG\r\n".Length)));
    }

    [TestCase(1, 0)]
    [TestCase(Crowd, 1000)]
    public void TheSampledFigures_AreAtMostASecondOld(int count, int milliseconds)
    {
        SimulatedClient client = ConnectCrowd(count)[0];
        _admin.Pipeline([.. Enumerable.Range(0, count).Select(key => $"SET {key} v EX 100")]);
        long before = Figure("mem_clients_normal");

        client.Pipeline("MULTI", $"SET k {new string('x', 500_000)}");
        _admin.Pipeline([.. Enumerable.Range(0, count).Select(key => $"EXPIRE {key} 555")]);
        Cluster.RunFor(milliseconds);

        Assert.That(Figure("mem_clients_normal") - before, Is.GreaterThan(400_000));
        Assert.That(_admin.Call("INFO keyspace"), Does.Match(@"avg_ttl=55\d{4},"));
    }

    private SimulatedClient[] ConnectCrowd(int count, params string[] requests)
    {
        SimulatedClient[] clients = [.. Enumerable.Range(0, count).Select(_ => Cluster[1].Connect())];
        foreach (string request in requests)
            Array.ForEach(clients, client => client.Send(request));
        Cluster.RunFor(50);
        return clients;
    }

    /// <summary>The least of several, because timers run during some of them.</summary>
    private long AllocationsOfAHandshake() => Enumerable.Range(0, 20).Min(_ =>
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        _admin.Pipeline("HELLO 2", "CLIENT SETNAME a", "CLIENT INFO", "INFO", "ROLE", "RAFT.HEALTH", "MEMORY STATS");
        string id = _admin.Call("CLIENT ID");
        _admin.Pipeline($"CLIENT LIST ID {id}", $"CLIENT KILL ID {id} SKIPME yes");
        return GC.GetAllocatedBytesForCurrentThread() - before;
    });

    private long Figure(string field) =>
        long.Parse(_admin.Call("INFO").Split($"\n{field}:")[1].Split('\r')[0], CultureInfo.InvariantCulture);
}
