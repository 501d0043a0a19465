using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>Pipelined reads that need a log entry share one.</summary>
internal sealed class SharedReadEntryTests() : FreshSimulation("--enable-debug-command yes")
{
    // This byte of a HyperLogLog is 0 while the value has its estimate.
    private const string StaleFlag = "BITFIELD_RO p% GET u8 120";

    [TestCase(1, 1)]
    [TestCase(30, 1)]
    [TestCase(40, 2)]
    public void Counts_StoreTheirEstimates(int keys, int entries)
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline(["SELECT 1", .. Repeat("PFADD p% a b", keys)]);
        long before = SettledIndex();

        Assert.That(client.Pipeline(Repeat("PFCOUNT p%", keys)), Is.All.EqualTo("2"));
        Assert.That(client.Pipeline(Repeat(StaleFlag, keys)), Is.All.EqualTo("[0]"));
        Assert.That(SettledIndex() - before, Is.EqualTo(entries));
        AssertAlike();
    }

    [Test]
    public void ARead_DoesNotSeeTheEstimateOfALaterCount()
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline(Repeat("PFADD p% a", 2));
        string[] flags = Repeat(StaleFlag, 2);

        Assert.That(client.Pipeline("PFCOUNT p0", flags[0], flags[1], "PFCOUNT p1"),
            Is.EqualTo(["1", "[0]", "[128]", "1"]));
    }

    [Test]
    public void CountsOfOtherValues_GetTheirOwnReplies()
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("PFADD p a", "PFADD q b", "SET number 1", "SET text HYLL", "RPUSH list a");

        string[] replies = client.Pipeline(
            "PFCOUNT p", "PFCOUNT number", "PFCOUNT text", "PFCOUNT list", "PFCOUNT none", "PFCOUNT p q");

        Assert.That(replies.Select(reply => reply.Split(' ')[0]),
            Is.EqualTo(["1", "-WRONGTYPE", "-WRONGTYPE", "-WRONGTYPE", "0", "2"]));
    }

    [TestCase("PFCOUNT p")]
    [TestCase("GET expired")]
    public void TransactionsAfterAWaitingRead_CacheTheirScripts(string first)
    {
        const string digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"; // of "return 1"
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("DEBUG SET-ACTIVE-EXPIRE 0", "PFADD p a", "SET expired v PX 50");
        Cluster.RunFor(100);

        Assert.That(client.Pipeline(first, "MULTI", "EVAL_RO 'return 1' 0", "EXEC")[^1], Is.EqualTo("[1]"));
        Assert.That(Cluster[2].Call($"EVALSHA {digest} 0"), Is.EqualTo("1"));
    }

    [Test]
    public void KeysThatHaveExpired_NeedOneEntry_AndStayGoneAtEveryNode([Range(1, 2)] int node)
    {
        SimulatedClient client = Cluster[node].Connect();
        Cluster[1].Connect().Pipeline(["DEBUG SET-ACTIVE-EXPIRE 0", .. Repeat("SET e% v PX 500", 10)]);
        long before = SettledIndex();
        Cluster.RunFor(600);

        Assert.That(client.Pipeline(Repeat("GET e%", 10)), Is.All.EqualTo("nil"));
        Assert.That(SettledIndex() - before, Is.EqualTo(1));
        Assert.That(Cluster[3].Connect().Pipeline(Repeat("GET e%", 10)), Is.All.EqualTo("nil"));
    }

    [Test]
    public void AReadThatArrivesDuringTheWait_DoesNotShareTheEarlierTimestamp()
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings
        {
            LinkDelay = TimeSpan.FromMilliseconds(20),
            Options = "--enable-debug-command yes",
        });
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("DEBUG SET-ACTIVE-EXPIRE 0", "SET first v PX 60", "SET second v PX 100");

        // The first read gets its tick 80 ms after the writes, and the second arrives after 110 ms.
        client.Send("GET first");
        Cluster.RunFor(70);
        client.Send("GET second");

        Assert.That((client.Read(), client.Read()), Is.EqualTo(("nil", "nil")));
    }

    [Test]
    public void CountsThatAFullDiskCannotStore_CostNoMoreInALongerPipeline()
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("PFADD p a b");
        foreach (SimulatedNode node in Cluster.Nodes)
            node.FillDisk(freeBytes: 190_000); // too little even for entries that add no data
        Cluster.RunFor(500);

        long BytesPerCount(int counts)
        {
            string[] requests = Repeat("PFCOUNT p", counts);
            long before = GC.GetAllocatedBytesForCurrentThread();
            string[] replies = client.Pipeline(requests);
            long allocated = GC.GetAllocatedBytesForCurrentThread() - before;
            Assert.That(replies, Is.All.EqualTo("2"));
            return allocated / counts;
        }

        Assert.That(BytesPerCount(1000), Is.LessThan(2 * BytesPerCount(50)));
        Assert.That(client.Pipeline("BITFIELD_RO p GET u8 120"), Is.EqualTo(["[128]"]), "no estimate was stored");
    }

    private static string[] Repeat(string request, int count) => [.. Enumerable.Range(0, count)
        .Select(number => request.Replace("%", $"{number}", StringComparison.Ordinal))];
}
