using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Values;
using Redis.Server.Tests.Engine.Memory;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>A token must not keep a client from freeing memory, nor let it exhaust the heap.</summary>
internal sealed class TokensAtMemoryLimitsTests
{
    private static readonly string Job = new('j', 2000);

    private static IEnumerable<string> Removals =>
    [
        "DEL k", "UNLINK k", "GETDEL k", "LPOP jobs", "RPOP jobs 2", "BLPOP jobs 0", "BLPOP none 0.01", "ZPOPMIN z",
        "BZPOPMIN z 0", "LTRIM jobs 0 0", "EXPIRE k 5", "FLUSHALL", "EVAL \"return redis.call('LPOP', 'jobs')\" 0",
        "MULTI;LPOP jobs;DEL k;EXEC", "MULTI;EVAL \"return redis.call('LPOP', 'jobs')\" 0;EXEC",
    ];

    [Test]
    public void ARemoval_WorksWithAToken_AndRunsOnce(
        [ValueSource(nameof(Removals))] string removal, [Values] bool isAtHardLimit)
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit, GroupVersion.Newest);
        using SimulatedClient client = cluster[1].Connect();
        string[] lines = removal.Split(';') is ["MULTI", .. var rest]
            ? ["MULTI", "RAFT.ONCE t", .. rest] : [$"RAFT.ONCE t {removal}"];
        long before = CountedBytes(cluster[1]);

        string reply = client.Pipeline(lines)[^1];
        string left = client.Call("LLEN jobs");

        Assert.That(reply, Does.Not.Contain("OOM").And.Not.Contain("ERR"));
        Assert.That((client.Pipeline(lines)[^1], client.Call("LLEN jobs")), Is.EqualTo((reply, left)));
        Assert.That(CountedBytes(cluster[1]), Is.GreaterThan(before));
        Assert.That((client.Call("RAFT.RELEASE t"), CountedBytes(cluster[1])), Is.EqualTo(("OK", before)));
    }

    [TestCase(GroupVersion.TokensAtHardLimit - 1, "DEL k")]
    [TestCase(GroupVersion.TokensAtHardLimit, "INCR n")]
    [TestCase(GroupVersion.TokensAtHardLimit, "SCRIPT LOAD return")]
    public void AtTheHardLimit_ARequestIsRefused_AndRunsAtItsRetry(int version, string command)
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, version);

        Assert.That(cluster[1].Call($"RAFT.ONCE t {command}"), Does.StartWith("-OOM"));
        cluster[1].Call("DEL filler");
        Assert.That(cluster[1].Call($"RAFT.ONCE t {command}"), Does.Not.StartWith("-"));
    }

    [TestCase(GroupVersion.RecordedTokens, "DEL none")]
    [TestCase(GroupVersion.RecordedTokens, "BLPOP none 0.001")]
    [TestCase(GroupVersion.RecordedTokens - 1, "DEL none")]
    public void RepliesAboveTheHardLimit_StayInTheirReserve_UntilTheyAreReleased(int version, string command)
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, version);
        using SimulatedClient client = cluster[1].Connect();
        MemoryBudget budget = cluster[1].Server.Context.Budget;
        long reserve = MemoryRules.ReplyReserve(budget.HardLimit);
        string[] tokens = [.. Enumerable.Range(0, 200).Select(LongToken)];

        string[] replies = [.. tokens.Select(token => client.Call($"RAFT.ONCE {token} {command}"))];
        Assert.That(replies[..50], Has.None.StartWith("-"));
        Assert.That(replies[^1], version < GroupVersion.RecordedTokens ? Is.EqualTo("0") : Does.StartWith("-OOM"));
        Assert.That(budget.UsedBytes - budget.HardLimit, Is.InRange(reserve - 400, reserve));

        Assert.That(client.Call($"RAFT.RELEASE {string.Join(' ', tokens)}"), Is.EqualTo("OK"));
        Assert.That(client.Pipeline("RAFT.ONCE t DEL k", "RAFT.ONCE t DEL k"), Is.All.EqualTo("1"));
    }

    [Test]
    public void WhenTheReserveIsSpent_OnlyTheProxysRemovalsAndLargeDeletesRun(
        [ValueSource(nameof(Removals))] string removal, [Values] bool isProxy)
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, GroupVersion.Newest);
        using SimulatedClient client = cluster[1].Connect();
        SpendReserve(client);
        if (isProxy)
            client.Call("RAFT.PROXY 2");

        string token = $"RAFT.ONCE {LongToken(1000)}";
        string[] lines = removal.Split(';') is ["MULTI", .. var rest]
            ? ["MULTI", token, .. rest] : [$"{token} {removal}"];
        Digest before = cluster[1].Digest;
        string reply = client.Pipeline(lines)[^1];

        Assert.That(client.Pipeline(lines)[^1], Is.EqualTo(reply));
        Assert.That(reply.StartsWith("-OOM", StringComparison.Ordinal), Is.EqualTo(!isProxy && removal != "FLUSHALL"));
        if (reply.StartsWith('-'))
            Assert.That(cluster[1].Digest, Is.EqualTo(before));

        client.Call("RPUSH jobs a"); // refused unless the node was flushed
        Assert.That(client.Call($"RAFT.ONCE {LongToken(1001)} DEL jobs"), Is.EqualTo("1"));
    }

    [Test]
    public void AFullGroup_IsFreedThroughAnother([Values] bool isProxy)
    {
        ClusterSettings settings = new() { Nodes = 1, Memory = 8 << 20, Options = "--raft.follower-proxy yes" };
        using SimulatedShards shards = new(settings, "0:0", "1:16383");
        shards.LinkAll();
        using SimulatedClient client = shards[0].Leader!.Connect(), direct = shards[1].Leader!.Connect();
        direct.Call("EVAL \"for i = 1, 999999 do redis.call('RPUSH', KEYS[1], 'job') end\" 1 jobs");
        SpendReserve(direct);
        if (isProxy)
            client.Call("RAFT.PROXY 2");

        // Together, these replies would exceed any reserve.
        for (int number = 0; number < 300; number++)
        {
            string token = LongToken(1000 + number);
            Assert.That(client.Call(isProxy ? $"RAFT.ONCE {token} LPOP jobs" : "LPOP jobs"), Is.EqualTo("job"));
            client.Call($"RAFT.RELEASE {token}");
        }
    }

    [Test]
    public void AtTheEdgeOfTheReserve_AReplyIsStored_InThePlaceOfWhatItsRequestRemoved(
        [Values("LPOP jobs", "BRPOP jobs 0", "EVAL \"return redis.call('LPOP', 'jobs')\" 0")] string pop)
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, GroupVersion.Newest);
        using SimulatedClient client = cluster[1].Connect();
        MemoryBudget budget = cluster[1].Server.Context.Budget;
        long end = budget.HardLimit + MemoryRules.ReplyReserve(budget.HardLimit);
        for (int number = 0; number < 200 && end - budget.UsedBytes > Job.Length * 3 / 4; number++)
            client.Call($"RAFT.ONCE {LongToken(number)} DEL none");

        Assert.That(end - budget.UsedBytes, Is.InRange(Job.Length / 4, Job.Length - 1));
        Assert.That(client.Call($"RAFT.ONCE t {pop}"), Does.Contain(Job));
        Assert.That(client.Call($"RAFT.ONCE t {pop}"), Does.Contain(Job));
        Assert.That(client.Call("LLEN jobs"), Is.EqualTo("19"));
    }

    [Test]
    public void AWorkerThatReleasesNothing_GetsEveryJob_AndAllNodesStoreTheSame()
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, GroupVersion.Newest, nodes: 3);
        using SimulatedClient worker = cluster[2].Connect();
        for (int number = 0; number < 20; number++)
        {
            Assert.That(worker.Call($"RAFT.ONCE t{number} LPOP jobs"), Is.EqualTo(Job));
            if (number == 4)
            {
                cluster[3].Compact();
                cluster[3].Restart();
            }
        }

        cluster.Converge();
        Assert.That(cluster.Nodes.Select(CountedBytes), Is.All.EqualTo(CountedBytes(cluster[1])));
        Assert.That(cluster.Nodes.Select(node => node.Digest), Is.All.EqualTo(cluster[1].Digest));
        Assert.That(worker.Call("RAFT.ONCE t0 LPOP jobs"), Is.EqualTo(Job));
    }

    [Test]
    public void APopThatIsTooLongToStore_StillDeliversItsJobs()
    {
        using SimulatedCluster cluster = StartFull(isAtHardLimit: true, GroupVersion.Newest, nodes: 3, jobs: 100);

        Assert.That(cluster[2].Call("RAFT.ONCE t LPOP jobs 50"), Has.Length.GreaterThan(50 * Job.Length));
        Assert.That(cluster[3].Call("RAFT.ONCE t LPOP jobs 50"), Does.StartWith("-ERR it was done, but"));
        Assert.That(cluster[1].Call("LLEN jobs"), Is.EqualTo("50"));
    }

    /// <summary>The data exceeds the limit by far if the members' memory has shrunk.</summary>
    [Test]
    public void FarAboveTheHardLimit_RepliesStillGetTheirReserve()
    {
        using MemoryBudgetTests.Replica node = new();
        node.SetMemory(64 << 20);
        node.Run("SETRANGE filler 3000000 x");
        node.Run("RPUSH jobs a b c");
        node.SetMemory(8 << 20);

        Assert.That(Pop("t") + Pop("t"), Is.EqualTo("aa"));
        for (int number = 0; number < 100; number++)
            node.Run($"RAFT.ONCE {LongToken(number)} DEL none");

        Assert.That(node.Context.Databases.StoredReplies.CountedBytes,
            Is.LessThanOrEqualTo(MemoryRules.ReplyReserve(node.Budget.HardLimit)));
        Assert.That(node.Run($"RAFT.ONCE {LongToken(-1)} LPOP jobs"), Does.StartWith("-OOM"));
        Assert.That(node.Run("LLEN jobs"), Is.EqualTo(":2"));

        string Pop(string token) => node.Run($"RAFT.ONCE {token} LPOP jobs")[^1..];
    }

    private static void SpendReserve(SimulatedClient client) => Assert.That(
        client.Pipeline([.. Enumerable.Range(0, 300).Select(number => $"RAFT.ONCE {LongToken(number)} DEL none")])[^1],
        Does.StartWith("-OOM"));

    private static string LongToken(int number) => $"{number}".PadRight(250, 't');

    private static long CountedBytes(SimulatedNode node) => node.Server.Context.Databases.StoredReplies.CountedBytes;

    /// <summary>The heap of 8 MB gives a hard limit of 1.125 MB.</summary>
    private static SimulatedCluster StartFull(bool isAtHardLimit, int version, int nodes = 1, int jobs = 20)
    {
        SimulatedCluster cluster = new(new ClusterSettings { Nodes = nodes, Memory = 8 << 20 });
        cluster.Form();
        cluster.ApplyAsOf(version);
        using SimulatedClient client = cluster[1].Connect();
        client.Pipeline(["SET k v", "ZADD z 1 a 2 b", .. Enumerable.Repeat($"RPUSH jobs {Job}", jobs)]);
        if (!isAtHardLimit)
        {
            client.Call("CONFIG SET maxmemory 1");
            return cluster;
        }

        // A script that has begun goes on up to the hard limit, and stored replies take the last bytes.
        MemoryBudget budget = cluster[1].Server.Context.Budget;
        client.Call("EVAL \"for i = 1, 99999 do redis.call('RPUSH', 'filler', string.rep('x', 500)) end\" 0");
        for (int number = 0; number < 100 && budget.HasSpaceForWrite; number++)
            client.Call($"RAFT.ONCE {LongToken(-1 - number)} DEL none");

        Assert.That(budget.HasSpaceForWrite, Is.False);
        return cluster;
    }
}
