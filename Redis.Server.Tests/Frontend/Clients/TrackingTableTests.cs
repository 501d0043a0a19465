using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>The table of client-side caching stays within its limits, and loses no invalidation by that.</summary>
internal sealed class TrackingTableTests : FreshSimulation
{
    private const long Heap = 64 << 20;

    private SimulatedNode Node => Cluster[1];

    [SetUp]
    public void Start()
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1 });
        Node.Memory = Node.HeapLimit = Heap;
        Cluster.Form();
    }

    [Test]
    public void InAFullTable_TheOldestKeysMakeSpace([Values("", "NOLOOP")] string mode)
    {
        Node.Call("CONFIG SET tracking-table-max-keys 3");
        using SimulatedClient client = Track(mode);
        client.Call("MGET 0 1 2");
        for (int key = 3; key < 30; key++)
        {
            Assert.That(client.Call($"GET {key}"), Is.EqualTo("nil"));
            Assert.That(client.Read(), Is.EqualTo($"[invalidate, [{key - 3}]]"));
        }
    }

    [Test]
    public void TheTable_StaysWithinItsShareOfTheHeap_AndEveryKeyIsTrackedOrInvalidated()
    {
        const int keys = 2000;
        Node.Call("CONFIG SET tracking-table-max-keys 0");
        using SimulatedClient client = Track();
        int invalidated = 0;
        client.Received = reply => invalidated += reply.Kind == '>' ? 1 : 0;
        string padding = new('k', (int)(10 * Heap / 32 / keys));
        for (int key = 0; key < keys; key++)
            client.Send(new Request("EXISTS", $"{padding}{key}"));

        Poll("all reads", () => Figure("keys") + invalidated == keys);
        Assert.That(Figure("keys"), Is.InRange(keys / 11, keys / 10));
    }

    [Test]
    public void AKeyThatIsLargerThanTheTable_IsInvalidatedAtOnce_AndDisplacesNoOther()
    {
        using SimulatedClient client = Track();
        client.Call("GET small");
        client.Send(new Request("EXISTS", new string('k', (int)(Heap / 32))));
        Assert.That(client.Read(), Is.EqualTo("0"));
        Assert.That(client.Read(), Does.StartWith("[invalidate, [kkk"));
        Assert.That(Figure("keys"), Is.EqualTo(1));
    }

    [Test]
    public void ClientsThatLeave_LeaveNothing_AndTheOthersKeepTheirKeys()
    {
        using SimulatedClient stays = Track();
        stays.Call("GET shared");
        long bytes = Node.Server.Host.ApplyLoop.Observers.Invalidations.Bytes;
        List<SimulatedClient> visitors = [.. Enumerable.Range(0, 100).Select(_ => Track())];
        foreach ((int number, SimulatedClient visitor) in visitors.Index())
            visitor.Call($"MGET shared shared own:{number} pair:{number / 2}");

        Assert.That((Figure("keys"), Figure("items")), Is.EqualTo((151, 301)));
        visitors[0].Call("CLIENT TRACKING OFF");
        visitors[1].Call("RESET");
        visitors[2..].ForEach(visitor => visitor.Dispose());
        Poll("the table to shrink", () => (Figure("keys"), Figure("items")) == (1, 1));
        Assert.That(Node.Server.Host.ApplyLoop.Observers.Invalidations.Bytes, Is.EqualTo(bytes));
        Node.Call("SET shared v");
        Assert.That(stays.Read(), Is.EqualTo("[invalidate, [shared]]"));
        Assert.That(Node.Server.Host.ApplyLoop.Observers.Invalidations.Bytes, Is.Zero);
    }

    private SimulatedClient Track(string mode = "")
    {
        SimulatedClient client = Node.Connect();
        Assert.That(client.Pipeline("HELLO 3", $"CLIENT TRACKING ON {mode}")[1], Is.EqualTo("OK"));
        return client;
    }

    private int Figure(string name) => int.Parse(
        Node.Call("INFO stats").Split($"tracking_total_{name}:")[1].Split('\r')[0], CultureInfo.InvariantCulture);
}
