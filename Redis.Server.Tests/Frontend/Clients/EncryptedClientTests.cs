using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Redis.Server.Frontend.Clients;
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
