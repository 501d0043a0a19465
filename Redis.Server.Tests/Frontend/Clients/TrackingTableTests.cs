using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Memory;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>The table of client-side caching stays within its limits, and loses no invalidation by that.</summary>
internal sealed class TrackingTableTests : FreshSimulation
{
    private const long Heap = 64 << 20;
    private const long Capacity = 18 << 20;
    private const long OwnShare = Heap / 32;

    private SimulatedNode Node => Cluster[1];

    private long TableBytes => Node.Server.Host.ApplyLoop.Observers.Invalidations.Bytes;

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
    public void TheTable_UsesWhatTheDataLeaves_ShrinksAsThatGrows_AndEveryKeyIsTrackedOrInvalidated()
    {
        const int keys = 1500, keyBytes = 8192;
        Node.Call("CONFIG SET tracking-table-max-keys 0");
        using SimulatedClient client = Track();
        int invalidated = 0;
        client.Received = reply => invalidated += reply.Kind == '>' ? 1 : 0;
        string padding = new('k', keyBytes);
        for (int key = 0; key < keys; key++)
            client.Send(new Request("EXISTS", $"{padding}{key}"));

        Poll("all reads", () => Figure("keys") + invalidated == keys);
        Assert.That(TableBytes, Is.EqualTo(OwnShare + (Capacity / 2)).Within(2 * keyBytes));

        for (int megabytes = 1; megabytes <= Capacity >> 20; megabytes++)
        {
            Assert.That(Node.Call($"SETRANGE data{megabytes} {1 << 20} x"), Is.EqualTo($"{(1 << 20) + 1}"));
            long limit = OwnShare + (Math.Max(Capacity - Node.Server.Context.Budget.UsedBytes, 0) / 2);
            Poll("the table to shrink", () => TableBytes <= limit);
            Assert.That(TableBytes, Is.AtLeast(limit - (2 * keyBytes)));
        }

        Assert.That(TableBytes, Is.AtMost(OwnShare));
        Poll("all invalidations", () => Figure("keys") + invalidated == keys);
    }

    [Test]
    [LongInGate]
    public void TheTable_DoesNotBorrowWhatAnIncomingCopyUses()
    {
        Node.Call("SETRANGE data 100000 x");
        Node.Compact();
        using SimulatedClient client = Node.Connect();
        string id = client.Call("RAFT.RESTORE BEGIN REPLACE");
        Func<long> spareBytes = Node.Server.Observers.Invalidations.SpareBytes;
        long before = spareBytes();

        client.Send(new Request("RAFT.RESTORE", "PIECE", id, "0", Encoding.Latin1.GetString(Node.ReadSnapshot())));

        Poll("half of the copy's size to be deducted", () => before - spareBytes() >= 50_000);
    }

    [Test]
    public void FurtherReadersOfAKey_CostAboutTenBytesEach_AndAllLearnOfAChange()
    {
        const int keys = 100;
        string read = $"MGET {string.Join(' ', Enumerable.Range(0, keys))}";
        List<SimulatedClient> clients = [.. Enumerable.Range(0, 21).Select(_ => Track())];
        clients.ForEach(client => client.Call("GET shared"));
        clients[10].Call(read);
        long bytes = TableBytes;

        // They arrive in another order than at the first key.
        foreach (SimulatedClient client in clients.Concat(clients).Reverse())
            client.Call(read);

        Assert.That(Figure("items"), Is.EqualTo(21 * (keys + 1)));
        Assert.That((TableBytes - bytes) / (20 * keys), Is.AtMost(12));
        Node.Call("SET 7 v");
        Assert.That(clients.Select(client => client.Read()), Is.All.EqualTo("[invalidate, [7]]"));
    }

    [Test]
    public void AClientThatLeavesALargeTable_IsSweptOut_AndStartsAfreshWhenItReturns()
    {
        using SimulatedClient stays = Track(), visitor = Track();
        visitor.Call("MGET own shared");
        stays.Call($"MGET shared {string.Join(' ', Enumerable.Range(0, 10_000))}");
        visitor.Pipeline("CLIENT TRACKING OFF", "CLIENT TRACKING ON");
        Node.Call("SET shared v");

        Assert.That((stays.Read(), visitor.Call("PING")), Is.EqualTo(("[invalidate, [shared]]", "PONG")));
        Poll("the sweep", () => (Figure("keys"), Figure("items")) == (10_000, 10_000));
    }

    [Test]
    public void AHeapThatFills_TakesBackWhatTheTableHasBorrowed_WithOneMessage([Values] bool hasBorrowed)
    {
        using SimulatedClient client = Track();
        for (int key = 0; key < (hasBorrowed ? 3 : 1); key++)
        {
            client.Send(new Request("EXISTS", new string('k', (1 << 20) + key)));
            client.Read();
        }

        HeapPressure heap = Node.Server.Host.Capacity.Heap;
        Node.Post(() => Node.Server.Host.ApplyLoop.Post(() => heap.ReleaseUntil(_ => false, 0)));
        Cluster.RunFor(10);

        Assert.That(client.Call("PING"), Is.EqualTo(hasBorrowed ? "[invalidate, nil]" : "PONG"));
        Assert.That(Figure("keys"), Is.EqualTo(hasBorrowed ? 0 : 1));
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
        long bytes = TableBytes;
        List<SimulatedClient> visitors = [.. Enumerable.Range(0, 100).Select(_ => Track())];
        foreach ((int number, SimulatedClient visitor) in visitors.Index())
            visitor.Call($"MGET shared shared own:{number} pair:{number / 2}");

        Assert.That((Figure("keys"), Figure("items")), Is.EqualTo((151, 301)));
        visitors[0].Call("CLIENT TRACKING OFF");
        visitors[1].Call("RESET");
        visitors[2..].ForEach(visitor => visitor.Dispose());
        Poll("the table to shrink", () => (Figure("keys"), Figure("items")) == (1, 1));
        Assert.That(TableBytes, Is.EqualTo(bytes));
        Node.Call("SET shared v");
        Assert.That(stays.Read(), Is.EqualTo("[invalidate, [shared]]"));
        Assert.That(TableBytes, Is.Zero);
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
