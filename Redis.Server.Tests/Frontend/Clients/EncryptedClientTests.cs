using System.Net.Sockets;
using System.Reflection;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Connections;
using Redis.Server.Frontend.Eviction;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Frontend.Memory;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>How a node counts its TLS clients, and which of them it closes when its memory is short.</summary>
internal sealed class EncryptedClientTests : FreshSimulation
{
    private ClientRegistry Clients => Cluster[1].Server.Parts.Clients;

    [SetUp]
    public void Start() => Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });

    [Test]
    public void IdleClients_AreClosedFirst_AndPlainOrExemptOnesNever()
    {
        SimulatedClient plain = Connect("PING", isEncrypted: false);
        SimulatedClient exempt = Connect("CLIENT NO-EVICT ON");
        SimulatedClient subscriber = Connect("SUBSCRIBE news");
        SimulatedClient worker = Connect("BLPOP jobs 0");
        SimulatedClient older = Connect("PING");
        SimulatedClient newer = Connect("PING");
        List<SimulatedClient> open = [older, newer, subscriber, worker, exempt, plain];
        ClientEviction eviction = new(Clients, Cluster[1].Server.Parts.Options, NullLogger.Instance);
        foreach (int count in (int[])[1, 1, 1, 10])
        {
            Cluster[1].Post(() => eviction.CloseEncrypted(count));
            Cluster.RunFor(100);
            Assert.That(open.Where(client => client.IsClosed), Is.EqualTo(open[..1]));
            open.RemoveAt(0);
        }

        plain.Dispose();
        Cluster.RunFor(100);
        Assert.That(Clients.EncryptedCount, Is.EqualTo(1));
    }

    [Test]
    public void TheBuffersOfAClient_AreChargedOnceInEachDirection()
    {
        SimulatedClient client = Connect("PING");
        int charges = 0;
        Clients.InAnyOrder.Single().Socket.MayGrow = () => ++charges > 0;
        string write = $"SET key {new string('v', 30_000)}";

        Assert.That(((string[])["PING", write, write, "GET key", "GET key"]).Select(ChargesAfter).ToArray(),
            Is.EqualTo([0, 1, 1, 2, 2]));

        int ChargesAfter(string request)
        {
            client.Call(request);
            return charges;
        }
    }

    [Test]
    public void AClientWhoseBuffersMayNotGrow_IsClosed([Values] bool isReply)
    {
        SimulatedClient client = Connect("SETRANGE key 30000 x");
        Clients.InAnyOrder.Single().Socket.MayGrow = () => false;

        client.Send(isReply ? "GET key" : $"SET key {new string('v', 30_000)}");
        Cluster.RunFor(100);

        Assert.That((client.IsClosed, Clients.EncryptedCount), Is.EqualTo((true, 0)));
    }

    [Test]
    public void WithoutMemory_OnlyNewTlsClientsAreRefused()
    {
        LimitMemory().ReleaseFor(0);
        using SimulatedClient client = Cluster[1].Connect();
        client.Socket!.Peer.Tls = (true, false);

        Assert.That(client.Call("PING"), Is.EqualTo("-ERR max number of clients reached"));
        Assert.That(Cluster[1].Call("PING"), Is.EqualTo("PONG"));
    }

    [TestCase("PING", true, true)]
    [TestCase("PING", false, false)]
    [TestCase("CLIENT NO-EVICT ON", true, false)]
    [LongInGate]
    public void WithoutMemory_AGrowingClientIsEvicted_UnlessPlainOrExempt(string first, bool hasTls, bool isEvicted)
    {
        ResidentLimit limit = LimitMemory();
        SimulatedClient client = Connect(first, hasTls);
        Assert.That(client.Call($"SET key {new string('v', 30_000)}"), Is.EqualTo("OK"));

        limit.ReleaseFor(0);
        client.Send("GET key");
        Cluster.RunFor(100);

        Assert.That(client.IsClosed, Is.EqualTo(isEvicted));
        Assert.That(Cluster[1].Call("INFO stats"), Does.Contain($"evicted_clients:{(isEvicted ? 1 : 0)}"));
    }

    [Test]
    [LongInGate]
    public void OnlyTheCurrentLeaderOfACache_MayEvictKeysForItsClients()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory 900000" });
        cluster[1].Call("SET evictable x");

        Assert.That(LimitsAfter("CONFIG SET maxmemory-policy allkeys-lru"), Is.EqualTo([900_000, 0, 0]));
        Assert.That(LimitsAfter("RAFT.TRANSFER_LEADER 2"), Is.EqualTo([0, 900_000, 0]));
        Assert.That(LimitsAfter("CONFIG SET maxmemory-policy noeviction"), Is.All.Zero);

        long[] LimitsAfter(string request)
        {
            Assert.That(cluster[1].Call(request), Is.EqualTo("OK"));
            cluster.RunFor(300);
            return [.. cluster.Nodes.Select(node =>
                PartOf<ClientServices>(PartOf<NodeFrontend>(node.Server)).KeyEvictor.EnforcedMaxMemory ?? 0)];
        }
    }

    [Test]
    [LongInGate]
    public void WithoutMemory_AReplicaMayStillGrow()
    {
        ResidentLimit limit = LimitMemory();
        using SimulatedClient replica = Cluster[1].Connect();
        replica.Socket!.Peer.Tls = (true, false);
        replica.Send("PSYNC ? -1");
        Cluster.RunUntil(() => Clients.InAnyOrder.Any(client => client.IsReplica));

        limit.ReleaseFor(0);
        bool mayGrow = false;
        Cluster[1].Post(() => mayGrow = Clients.InAnyOrder.Single(client => client.IsReplica).Socket.MayGrow!());
        Cluster.RunFor(100);

        Assert.That(mayGrow);
    }

    [Test]
    public void MalformedInputOfAReplica_IsDiscarded()
    {
        SimulatedSocket replica = Cluster.Network.TryConnect(null, 1)!;
        _ = replica.SendAsync("PSYNC ? -1\r\n"u8.ToArray()).AsTask();
        Cluster.RunFor(2000);

        _ = replica.SendAsync("*x\r\n"u8.ToArray()).AsTask();
        Cluster.RunFor(100);

        Assert.That((replica.Peer.Reader.Length, replica.Peer.IsClosed), Is.EqualTo((0, false)));
    }

    [Test]
    public void WithoutMemory_AConnectionThatMayBeAPeer_IsAnsweredBeforeItIsClosed()
    {
        Cluster[1].Call($"SET key {new string('v', 30_000)}");
        LimitMemory().ReleaseFor(0);
        using SimulatedClient client = Cluster[1].Connect();
        client.Socket!.Peer.Tls = (true, false);

        Assert.That(client.Pipeline("ECHO raft.peer", "GET key")[1], Has.Length.AtLeast(30_000));

        Cluster.RunUntil(() => client.IsClosed);
        Assert.That(Cluster[1].Call("INFO stats"), Does.Contain("evicted_clients:0"));
    }

    [TestCase(false, OverflowConnections.MaxPending - 1, false)]
    [TestCase(false, OverflowConnections.MaxPending, true)]
    [TestCase(true, 10 + OverflowConnections.MaxPending - 1, false)]
    [TestCase(true, 10 + OverflowConnections.MaxPending, true)]
    public void OnlyAFewHandshakes_MayExceedTheMemoryOrMaxClients(bool hasMemory, int pending, bool isRejected)
    {
        Assert.That(Cluster[1].Call("CONFIG SET maxclients 10"), Is.EqualTo("OK"));
        Cluster.RunUntil(() => Clients.Count == 0);
        ResidentLimit limit = LimitMemory();
        if (!hasMemory)
            limit.ReleaseFor(0);

        // The simulator has no handshakes, so the test sets their count, and passes a socket that is not connected.
        ClientAcceptor acceptor = PartOf<ClientAcceptor>(PartOf<NodeFrontend>(Cluster[1].Server).Listener);
        FieldOf<int>(acceptor).SetValue(acceptor, pending);
        using Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        Cluster[1].Post(() => _ = acceptor.AcceptTlsAsync(socket));
        Cluster.RunFor(100);

        Assert.That(socket.SafeHandle.IsClosed, Is.EqualTo(isRejected));
        Assert.That(Cluster[1].Call("INFO stats"), Does.Contain($"rejected_connections:{(isRejected ? 1 : 0)}"));
        Assert.That(PartOf<int>(acceptor), Is.EqualTo(pending));
    }

    private static T PartOf<T>(object owner) => (T)FieldOf<T>(owner).GetValue(owner)!;

    private static FieldInfo FieldOf<T>(object owner) => owner.GetType()
        .GetFields(BindingFlags.Instance | BindingFlags.NonPublic).Single(one => one.FieldType == typeof(T));

    /// <summary>Puts the node into a container that turns out to be full at the first release of memory.</summary>
    private ResidentLimit LimitMemory()
    {
        const long container = 256 << 20;
        ResidentLimit limit = new(container, measure: () => container, release: () => { });
        TlsMemory memory = new(limit, countClients: () => 1000, closeClients: _ => 0, NullLogger.Instance);
        ClientAcceptor acceptor = PartOf<ClientAcceptor>(PartOf<NodeFrontend>(Cluster[1].Server).Listener);
        FieldOf<TlsMemory>(acceptor).SetValue(acceptor, memory);
        return limit;
    }

    private SimulatedClient Connect(string request, bool isEncrypted = true)
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Socket!.Peer.Tls = (isEncrypted, false);
        client.Send(request);
        Cluster.RunFor(1100);
        if (client.Available > 0)
            client.Read();

        return client;
    }
}
