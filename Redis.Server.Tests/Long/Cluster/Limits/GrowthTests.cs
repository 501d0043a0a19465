using System.Globalization;
using NUnit.Framework;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend.Memory;
using Redis.Server.Tests.Simulation;
using Footprint = Raft.Core.Tests.Harness.Footprint;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>
/// Nothing grows with age: after ten times its usual amount of some use, a cluster keeps no more than after the usual
/// amount. A failure names the fields that have grown. README.md in this folder lists the bounds.
/// </summary>
[Category("Long")]
internal sealed class GrowthTests() : FreshSimulation(
    "--once-retention 1 --tracking-table-max-keys 100 --slowlog-log-slower-than 0 --latency-monitor-threshold 1 "
    + "--raft.log-max-cache-size 64kb --notify-keyspace-events KEAm --slowlog-max-len 4 --acllog-max-len 4")
{
    // For three nodes together. A table with a number for each of 1,800 visits would exceed it.
    private const int Tolerance = 32 * 1024;

    // The chunks of PopReplyStore fill up to KeptBytes, which ten times the usual use does not reach. A leader keeps
    // one chunk of the last snapshot that it has sent, and the node's reply writers keep up to 64 KB each. The
    // journal and the ring of messages fill up to their limits too, which a test of their own reaches. The scrubber
    // allocates its one buffer at its first pass.
    private static readonly string[] FixedBuffers =
    [
        "Generations.<Newer>k__BackingField", "SnapshotStore._chunk", "RespWriter._buffer", "BlockRing._blocks",
        "BlockRing._newest", "JournalItems._newest", "Chunk.<items>P", "DiskScrubber._buffer",
    ];

    /// <summary>Each request list runs on a connection of its own, with # replaced by a new number.</summary>
    private static readonly TestCaseData[] Visits =
    [
        Visit("connections", "CLIENT SETNAME n#", "CLIENT SETINFO LIB-NAME l#", "SELECT 1", "PING"),
        Visit("keys", "SET k# v", "DEL k#", "SET e# v PX 1", "HSET h# f v", "HPEXPIRE h# 1 FIELDS 1 f", "GET m#"),
        Visit("cached keys", "HELLO 3", "CLIENT TRACKING ON", "MGET shared k#"),
        Visit("prefixes", "HELLO 3", "CLIENT TRACKING ON BCAST PREFIX p#"),
        Visit("channels", "PUBLISH c# m", "SUBSCRIBE c#", "PSUBSCRIBE p#*", "SSUBSCRIBE s#"),
        Visit("monitors", "MONITOR"),
        Visit("watches", "WATCH k#", "MULTI", "SET k# v PX 1", "EXEC", "WATCH w#", "MULTI", "GET k#"),
        Visit("blocked clients", "BLPOP q# 0.001", "RPUSH q# job", "BLPOP q# 0"),
        Visit("tokens", "RAFT.ONCE t# INCR counter"),
        Visit("released tokens", "RAFT.ONCE r# INCR counter", "RAFT.RELEASE r# unknown#"),
        Visit("libraries", "FUNCTION LOAD \"\\x23!lua name=l#\\nredis.register_function('f#', function() end)\"",
            "FCALL f# 0", "FUNCTION DELETE l#"),
        Visit("users", "ACL SETUSER u# on >p# ~k# +get", "ACL DELUSER u#"),
        Visit("rules", "ACL SETUSER app resetpass >p# +get -get +@read -@read +config|get -config resetkeys ~k#"),
        Visit("failed logins", "AUTH u# p#", "nosuch#"),
        Visit("error codes", "EVAL \"return redis.error_reply(ARGV[1] .. ' x')\" 0 E#"),
        Visit("options", "CONFIG SET hash-max-listpack-entries #"),
        Visit("scripts", "EVAL \"return #\" 0", "EVAL \"return -#\" 0", "EVAL_RO \"return #.5\" 0"),
    ];

    [TestCaseSource(nameof(Visits))]
    [Category("Nightly")]
    public void ShortConnections_LeaveNothing(string[] requests)
    {
        using SimulatedClient cache = Cluster[1].Connect();
        cache.Pipeline("HELLO 3", "CLIENT TRACKING ON");
        cache.Received = static _ => { };

        // The log's pools are filled beyond what any visit needs.
        using (SimulatedClient writer = Cluster[1].Connect())
            writer.Pipeline([.. Enumerable.Repeat<string[]>(["MULTI", "INCR n", "EXEC"], 4096).SelectMany(one => one)]);

        AssertLevel(usual: 200, number =>
        {
            using SimulatedClient client = Cluster[1 + (number % 3)].Connect();
            string[] replies = client.Pipeline([.. requests.Select(request => Numbered(request, number))]);
            if (requests[0] is not ['A', 'U', ..] && !requests[0].Contains("error_reply", StringComparison.Ordinal))
                Assert.That(replies, Has.None.StartsWith("-ERR").And.None.StartsWith("-NO"));

            cache.Send($"GET cached{number:D6}");
        });
    }

    /// <summary>The first request has 2,000 names in place of its *, and the last one ten times as many.</summary>
    [TestCase("MGET *")]
    [TestCase("DEL *")]
    [TestCase("WATCH *", "UNWATCH")]
    [TestCase("WATCH *", "MULTI", "DEL k", "EXEC")]
    [TestCase("BLPOP * 0.001")]
    [TestCase("HELLO 3", "CLIENT TRACKING ON", "MGET *", "DEL *", "CLIENT TRACKING OFF")]
    [TestCase("SUBSCRIBE *", "UNSUBSCRIBE")]
    [TestCase("EVAL \"return redis.call('del', unpack(ARGV, 1, 100))\" 0 *")]
    public void ABurst_LeavesLittle_AlsoInTheIdleConnection(params string[] requests)
    {
        using SimulatedClient client = Cluster[2].Connect();
        client.Received = static _ => { };
        AssertLevel(usual: 1, number =>
        {
            // Ordinary requests follow.
            foreach (int count in number is 1 or 10 ? new[] { 2000 * number, 100 } : [])
            {
                string names = string.Join(' ', Enumerable.Range(0, count).Select(name => $"name:{name}"));
                client.Send(requests.Select(request => request.Replace("*", names, StringComparison.Ordinal)));
                Cluster.RunFor(1000);
            }
        });
        Assert.That(client.IsClosed, Is.False);
    }

    [Test]
    public void LoadedDataThatIsFlushed_IsFreed()
    {
        Footprint before = Measure(Cluster[2]);
        using (SimulatedClient client = Cluster[1].Connect())
        {
            client.Call("EVAL \"for i = 1, 5000 do redis.call('sadd', i, string.rep('v', 200)) end\" 0");
            client.Call($"SCRIPT LOAD \"return '{new string('s', 500_000)}'\"");
            Cluster.Converge();
            Cluster[2].Compact();
            Cluster[2].Restart();
            Cluster.RunUntil(() => Cluster[2].IsLoaded);
            client.Pipeline("FLUSHALL", "SCRIPT FLUSH");
        }

        Footprint after = Measure(Cluster[2]);
        Assert.That(after.Total - before.Total, Is.LessThan(Tolerance), after.DescribeGrowthSince(before));
    }

    [Test]
    public void IdleConnections_HoldOnlyAFewKilobytes_WhateverTheyHaveSent()
    {
        const int count = 100;
        string page = new('x', 40_000);
        Cluster[1].Call($"SET page {page}");
        Footprint before = Measure();
        List<SimulatedClient> pool = [.. Enumerable.Range(0, count).Select(_ => Cluster[2].Connect())];
        foreach (SimulatedClient client in pool)
            client.Pipeline([$"SET page {page}", "GET page", .. Enumerable.Repeat("EXISTS page", 30)]);

        Footprint after = Measure();
        Assert.That((after.Total - before.Total) / count, Is.LessThan(6 * 1024), after.DescribeGrowthSince(before));
        pool.ForEach(client => client.Dispose());
    }

    [Test]
    public void FailoversRestartsAndSnapshots_LeaveNothing() => AssertLevel(usual: 10, number =>
    {
        Cluster[3].Restart();
        Poll("a write at the restarted node", () => Cluster[3].IsLoaded && Cluster[3].Call("INCR n")[0] != '-');
        SimulatedNode next = Cluster[1 + (number % 2)];
        Poll("the transfer", () => next.IsLeader || Cluster.Leader.Call($"RAFT.TRANSFER_LEADER {next.MemberId}") == "");
        next.Call("INCR n");
        next.Compact();
    });

    [Test]
    public void RemovedMembers_LeaveOnlyTheirIds()
    {
        List<int> sizes = [];
        AssertLevel(usual: 3, number =>
        {
            SimulatedNode member = Cluster.AddNode();
            member.Options = "--hash-max-listpack-entries 100";
            member.Start();
            Cluster.RunUntil(() => member.Voters == 4);
            Assert.That(member.Call("SET k v"), Is.EqualTo("OK"));
            Cluster.RunFor(1000);
            Assert.That(Cluster.Leader.Call($"RAFT.NODE REMOVE {member.MemberId}"), Is.EqualTo("OK"));
            Cluster.RunUntil(() => !member.IsUp);
            Cluster[2].Compact();
            sizes.Add(Cluster[2].ReadSnapshot().Length);
        });
        Assert.That((sizes[^1] - sizes[2]) / (sizes.Count - 3), Is.LessThan(16), "bytes in a snapshot for each");
        Cluster[2].Restart();
        Cluster.Converge();
        Assert.That(Cluster[2].Call("RAFT.COMPARE"), Does.Not.StartWith("-"));
    }

    [Test]
    public void WhatIsKeptForProxies_BorrowsOnlyUnusedMemory_AndEndsAfterThem()
    {
        const int heap = 64 << 20;
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1, Memory = heap });
        Node node = Cluster[1].Server;
        using SimulatedClient client = Cluster[1].Connect();
        long Kept() => node.Context.Databases.Journal.Bytes + node.Host.ApplyLoop.Observers.Channels.Ring.Bytes;
        void Use(string token) => client.Call($"RAFT.ONCE {token} EVAL \"local v = string.rep('v', 900) for i = 1, 15000 do redis.call('SET', i % 2, v) redis.call('PUBLISH', 'c', v) end\" 0");

        long capacity = HeapBudget.MaxMemoryFor(heap);
        client.Call("RAFT.ONCE first INCR n");
        Use("empty");
        Assert.That(Kept(), Is.InRange(capacity / 8, capacity / 4));

        client.Call($"SETRANGE filler {capacity / 4} x");
        Assert.That(client.Pipeline("COPY filler second", "COPY filler third"), Is.All.EqualTo("1"));
        Cluster.RunFor(200);
        Use("fuller");
        Assert.That(Kept(), Is.InRange(1, capacity / 16));

        Cluster.RunFor(601_000);
        client.Call("INCR n");
        Cluster.RunFor(61_000);
        client.Call("INCR n");
        Assert.That(Kept(), Is.Zero);
    }

    [Test]
    public void DeniedNames_AreShortenedInTheAclLog()
    {
        string name = new('n', 100_000);
        Cluster[1].Call("ACL SETUSER app on nopass +get");
        using SimulatedClient client = Cluster[1].Connect();
        client.Pipeline("AUTH app any", $"GET {name}", $"AUTH {name} any");
        Assert.That(Cluster[1].Call("ACL LOG"), Does.Contain("nnn...").And.Length.LessThan(12_000));
    }

    [TestCase("WATCH")]
    [TestCase("SUBSCRIBE")]
    public void AClientsNames_CountAsItsMemory(string command)
    {
        Footprint before = Measure(Cluster[1]);
        using SimulatedClient client = Cluster[1].Connect();
        string id = client.Call("CLIENT ID");
        client.Received = static _ => { };
        client.Send($"{command} {string.Join(' ', Enumerable.Range(0, 10_000).Select(name => $"name:{name}"))}");
        long real = Measure(Cluster[1]).Total - before.Total;
        string counted = Cluster[1].Call($"CLIENT LIST ID {id}").Split(" tot-mem=")[1].Split(' ')[0];
        Assert.That(long.Parse(counted, CultureInfo.InvariantCulture), Is.EqualTo(real).Within(35).Percent);
    }

    [Test]
    public void CompiledScripts_AreLimited_AndStillRunAlikeOnAllNodes()
    {
        const int usual = 50;
        Cluster = SimulatedCluster.Start(new ClusterSettings { Memory = 128 << 20 });
        using SimulatedClient client = Cluster[1].Connect();
        string padding = new('x', 20_000);
        string[] digests = [.. Enumerable.Range(0, 10 * usual).Select(number =>
            client.Call($"SCRIPT LOAD \"return redis.call('incrby', 'n', #'{padding}{number}' - 20000)\""))];
        Assert.That(Scripts.Of(Cluster[1].Server.Context).EngineBytes, Is.LessThan(8 << 20));
        Cluster[2].Compact();
        Cluster[2].Restart();
        Assert.That(digests.Select(digest => client.Call($"EVALSHA {digest} 0")).ToList()[^1], Is.EqualTo("1390"));
        AssertAlike();
    }

    private static TestCaseData Visit(string name, params string[] requests) =>
        new TestCaseData((object)requests).SetArgDisplayNames(name);

    private static string Numbered(string request, int number) =>
        request.Replace("#", $"{100_000 + number}", StringComparison.Ordinal);

    private void AssertLevel(int usual, Action<int> use)
    {
        for (int number = 1; number <= usual; number++)
            use(number);

        Footprint before = Measure();
        for (int number = usual + 1; number <= 10 * usual; number++)
        {
            use(number);
            if (number % usual == 0)
                Compact(Cluster[1], Cluster[2], Cluster[3]); // the log's pools follow its greatest length
        }

        Footprint after = Measure();
        Assert.That(after.Total - before.Total, Is.LessThan(Tolerance), after.DescribeGrowthSince(before));
    }

    private Footprint Measure() => Measure(Cluster[1], Cluster[2], Cluster[3]);

    /// <summary>Lets whatever has a time limit expire, and empties the logs.</summary>
    private Footprint Measure(params SimulatedNode[] nodes)
    {
        Cluster.RunFor(12_000);
        Cluster.Leader.Call("INCR clock");
        Compact(nodes);
        Cluster.RunFor(3000);
        return Footprint.Of(nodes.Select(node => node.Server)).Without(FixedBuffers);
    }

    private void Compact(params SimulatedNode[] nodes)
    {
        Cluster.Converge();
        Array.ForEach(nodes, node => node.Compact());
    }
}
