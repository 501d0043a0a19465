using System.Text;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Determinism;

/// <summary>RAFT.DEBUG EXEC changes one node's data without the log, as faulty memory or a bug would.</summary>
public sealed class DivergenceTests
{
    private const string Corruption = "RAFT.DEBUG EXEC SET balance 999";

    private static readonly ClusterSettings OnDemand = new() { Options = "--raft.digest-interval 0" };

    [Test]
    public void ANodeThatDiffers_IsRepairedByDefault([Values(1, 2)] int id)
    {
        using SimulatedCluster cluster = StartWithBalance(new ClusterSettings());
        SimulatedNode node = cluster[id];
        node.Call(Corruption);
        cluster[3].Call("INCR balance");
        cluster.Nodes.ToList().ForEach(one => one.Compact());

        cluster.RunUntil(() => Digests(node).IsDiverged, TimeSpan.FromSeconds(15));
        Assert.That(node.IsLeader, Is.False);
        cluster.RunUntil(() => !Digests(node).IsDiverged);

        Assert.That(node.Call("GET balance"), Is.EqualTo("101"));
        Assert.That(node.MemberId, Is.EqualTo(id));
        Assert.That(node.Call("INFO raft"), Does.Contain("raft_digest_warning:its data differed"));
        Assert.That(node.Warnings, Has.Some.Contains("differs from the majority's"));
        Assert.That(node.Disk.Paths.Where(path => path.Contains("diverged", StringComparison.Ordinal))
            .Select(Path.GetFileName), Is.SupersetOf((string[])["dump.rdb", "raft.meta", "state-in-memory"])
            .And.Some.StartsWith("redisraft.db").And.No.Member("raft.diverged"));
        Assert.That(cluster.Nodes.SelectMany(one => one.Warnings), Has.None.Contains("too far behind"));
        node.Restart(CrashKind.Lost);
        cluster.Converge();
        Assert.That(node.Call("RAFT.COMPARE"), Does.StartWith("[outcome, equal").And.Contain("agreeing, [1, 2, 3]"));
    }

    [Test]
    public void UntilItIsRepaired_ItServesNothing_AlsoAfterARestart_ButStoresEntries()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        cluster[1].Configure("raft.snapshot-disable", "yes");
        cluster[2].Call(Corruption);
        Assert.That(cluster[3].Call("RAFT.COMPARE"),
            Does.StartWith("[outcome, minority-differs").And.EndWith("agreeing, [1, 3], differing, [2]]"));
        cluster.RunFor(1000);
        Assert.That(cluster[2].Call("GET balance"), Does.StartWith("-LOADING"));

        cluster[2].Restart(CrashKind.Lost);
        cluster[3].Crash();
        cluster.RunFor(3000);
        Assert.That(cluster[1].Call("INCR balance"), Is.EqualTo("101"), "node 2 is part of the quorum");
        Assert.That(cluster[2].Call("GET balance"), Does.StartWith("-LOADING"));
        Assert.That(cluster[2].Call("RAFT.HEALTH"), Does.Not.EndWith(" ready"));

        cluster[1].Configure("raft.snapshot-disable", "no");
        cluster.RunUntil(() => !Digests(cluster[2]).IsDiverged);
        Assert.That(cluster[2].Call("GET balance"), Is.EqualTo("101"));
    }

    [Test]
    public void ASecondRepair_KeepsTheCopiesOfTheFirst()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        foreach (string key in (string[])["earlier", "later"])
        {
            cluster[2].Call($"RAFT.DEBUG EXEC SET {key} 1");
            cluster[1].Call("RAFT.COMPARE");
            cluster.RunFor(3000);
        }

        Assert.That(StateIn("diverged"), Does.Contain("earlier"));
        Assert.That(StateIn("diverged-again"), Does.Contain("later"));

        string StateIn(string folder) => Encoding.Latin1.GetString(cluster[2].Disk[cluster[2].Disk.Paths.Single(
            path => path.EndsWith($"/{folder}/state-in-memory", StringComparison.Ordinal))].Content());
    }

    [Test]
    public void ANodeThatDiffersAgain_SaysThatItIsProbablyABug_WaitsLonger_AndStillVotes()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        SimulatedNode node = cluster[2];
        foreach (int seconds in (int[])[0, 2, 4, 8])
        {
            node.Call(Corruption);
            cluster[1].Call("RAFT.COMPARE");
            cluster.RunUntil(() => Digests(node).IsDiverged);
            TimeSpan began = cluster.Now;
            string info = node.Call("INFO raft");
            Assert.That(info.Contains("probably a bug", StringComparison.Ordinal), Is.EqualTo(seconds > 0));
            Assert.That(info, Does.Contain($"'diverged{(seconds > 0 ? "-again" : "")}' may hold the only copy"));
            if (seconds == 8)
            {
                cluster[3].Crash();
                Assert.That(cluster[1].Call("SET other 1"), Is.EqualTo("OK"));
                Assert.That(node.Call("GET balance"), Does.StartWith("-LOADING"));
            }

            cluster.RunUntil(() => !Digests(node).IsDiverged);
            Assert.That(((cluster.Now - began).Seconds, node.Call("GET balance")), Is.EqualTo((seconds, "100")));
        }

        Assert.That(node.Warnings, Has.Exactly(3).Contains("differs again after its repair"));
    }

    [Test]
    public void ANodeThatIsOutvoted_SaysWhereItsWritesAre()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        cluster[1].Call("RAFT.COMPARE");
        cluster[2].Call("RAFT.DEBUG EXEC DEL balance");
        cluster[3].Call("RAFT.DEBUG EXEC DEL balance");

        cluster[1].Call("RAFT.COMPARE");
        cluster.RunFor(5000);

        Assert.That(cluster[1].Call("EXISTS balance"), Is.EqualTo("0"));
        Assert.That(cluster[1].Warnings, Has.Some.Contains("may hold the only copy of acknowledged writes"));
        Assert.That(cluster[1].Call("INFO raft"), Does.Contain("'diverged' may hold the only copy"));
    }

    [TestCase(false, "no snapshot was taken: raft.snapshot-fail is set")]
    [TestCase(true, "no snapshot was taken in time")]
    [LongInGate(DefaultCases = 1)]
    public void CopiesReplaceInterruptedOnes_AndAFailedExportDoesNotPreventTheRepair(bool stalls, string warning)
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        SimulatedNode node = cluster[2];
        string stale = Path.Combine(node.Server.Host.Replica.Files!.Path, "diverged", "redisraft.db.stale");
        node.Disk.Open(stale, DiskOpen.Create).Dispose();
        node.Configure("raft.snapshot-fail", stalls ? "no" : "yes");
        node.StallSnapshotWriting(stalls);
        node.Call(Corruption);
        cluster[1].Call("RAFT.COMPARE");
        cluster.RunFor(stalls ? 61_000 : 1000);
        Assert.That(node.Warnings, Has.One.EndsWith($"are incomplete: {warning}"));

        node.StallSnapshotWriting(false);
        cluster.RunUntil(() => !Digests(node).IsDiverged);
        Assert.That((node.Call("GET balance"), node.Disk.Exists(stale)), Is.EqualTo(("100", false)));
    }

    [Test]
    public void ALeaderThatCannotTakeTheSnapshot_PausesBetweenAttempts()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        byte[] noise = new byte[1024 * 1024];
        new Random(1).NextBytes(noise);
        cluster[1].Call($"SET noise {Convert.ToHexString(noise)}");
        cluster.Converge();
        cluster[2].Call(Corruption);
        cluster[1].FillDisk(512 * 1024);
        cluster[3].FillDisk(512 * 1024);
        cluster[1].Call("RAFT.COMPARE");

        cluster.RunFor(4000);

        Assert.That(cluster.Nodes.Max(node => node.Server.Host.Replica.Snapshots.ConsecutiveFailures),
            Is.InRange(1, 2));
        cluster[1].FreeDisk();
        cluster[3].FreeDisk();
        cluster.RunUntil(() => !Digests(cluster[2]).IsDiverged, TimeSpan.FromSeconds(30));
    }

    [Test]
    public void Recover_OnANodeThatDiffers_WarnsAndIgnoresTheFaultInMemory()
    {
        string directory = Directory.CreateTempSubdirectory("redis-raft").FullName;
        try
        {
            CopyFilesOfDivergedNode(directory);
            using StringWriter output = new();

            int exitCode = Redis.Server.Program.Tools(TextReader.Null, output)
                .Run("recover", ["--dir", directory, "--yes", "--force"]);

            Assert.That(exitCode, Is.Zero, output.ToString());
            Assert.That(output.ToString(), Does.Contain("data differed").And.Contain("diverged/"));
            Assert.That(Path.Combine(directory, StateDigests.MarkerFileName), Does.Not.Exist);
            Assert.That(File.ReadAllText(Path.Combine(directory, "dump.rdb"), Encoding.Latin1),
                Does.Contain("balance").And.Not.Contain("stray"));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    [Test]
    public void WithoutAMajority_NothingIsOverwritten_AndAllNodesReportIt()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        cluster[1].Call(Corruption);
        cluster[2].Call("RAFT.DEBUG EXEC SET balance 5");

        Assert.That(cluster[2].Call("RAFT.COMPARE"), Does.StartWith("[outcome, no-majority"));
        cluster.RunFor(30_000);

        Assert.That(cluster.Nodes.Select(node => node.Call("RAFT.DEBUG EXEC GET balance")),
            Is.EqualTo((string[])["999", "5", "100"]));
        Assert.That(cluster.Nodes.Select(node => node.Call("INFO raft")),
            Has.All.Contains("raft_digest_warning:the data of nodes 1, 2, 3 differs"));

        cluster[3].Call("SET balance 100");
        Assert.That(cluster[3].Call("RAFT.COMPARE"), Does.StartWith("[outcome, equal"));
        Assert.That(Digests(cluster[3]).NeedsAttention, Is.False);
    }

    [Test]
    public void ADifferenceWithoutAMajority_EndsOnceOnlyOneOfTheStatesIsLeft()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        cluster[2].Call(Corruption);
        cluster[3].Call("RAFT.DEBUG EXEC SET balance 5");
        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, no-majority"));
        foreach (SimulatedNode node in (SimulatedNode[])[cluster[3], cluster[2]])
        {
            Assert.That(cluster[1].Call("INFO raft"), Does.Contain("raft_digest_warning"));
            Assert.That(cluster[1].Call($"RAFT.NODE REMOVE {node.MemberId}"), Is.EqualTo("OK"));
            cluster.RunFor(1000);
        }

        Assert.That(cluster[1].Call("INFO raft"), Does.Not.Contain("raft_digest_warning"));
    }

    [Test]
    public void TwoNodesThatDiffer_AreNoMajorityOfThree()
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        cluster[3].Crash();
        cluster[2].Call(Corruption);
        cluster.ComparesStatesAtEnd = false;

        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.StartWith("[outcome, no-majority"));
        Assert.That(cluster[2].Call("RAFT.DEBUG EXEC GET balance"), Is.EqualTo("999"));
    }

    [TestCase("EXPIRE balance 1000")]
    [TestCase("MOVE balance 1")]
    [TestCase("SCRIPT LOAD \"return 1\"")]
    [TestCase("FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() return 1 end)\"")]
    public void OtherStateIsComparedToo(string command)
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        Assert.That(cluster[2].Call($"RAFT.DEBUG EXEC {command}"), Does.Not.StartWith("-"));

        Assert.That(cluster[1].Call("RAFT.COMPARE"), Does.EndWith("differing, [2]]"));
        cluster.RunFor(10_000); // the node reloads its state, which the cluster's disposal then compares
    }

    [Test]
    public void AnIdleCluster_ComparesOnce_AndAppendsNothing()
    {
        using SimulatedCluster cluster = StartWithBalance(new ClusterSettings());
        long last = cluster[1].LastIndex;
        cluster.RunFor(15_000);
        StateComparison? first = Digests(cluster[2]).Latest;

        cluster.RunFor(60_000);

        Assert.That((first!.Outcome, first.Index), Is.EqualTo((ComparisonOutcome.Equal, last)));
        Assert.That(Digests(cluster[2]).Latest, Is.SameAs(first));
        Assert.That(cluster[1].LastIndex, Is.EqualTo(last));
    }

    /// <summary>The data needs several slices, and a random node crashes at a random moment of the repair.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void UnderWritesAndCrashes_NothingAcknowledgedIsLost([Range(1, 12)] int seed)
    {
        Random random = new(seed);
        using SimulatedCluster cluster = StartWithBalance(new ClusterSettings
        {
            Seed = seed,
            Nodes = seed % 3 == 0 ? 5 : 3,
            ElectionTimeout = TimeSpan.FromMilliseconds(200),
            Options = "--raft.digest-interval 50",
        });
        cluster[1].Call($"MSET {string.Join(' ', Enumerable.Range(0, 2000).Select(i => $"k{i} {i}"))}");
        cluster.Converge();
        SimulatedNode[] corrupted = [.. cluster.Nodes.OrderBy(_ => random.Next()).Take(cluster.Nodes.Count / 2)];
        foreach (SimulatedNode node in corrupted)
            node.Call($"RAFT.DEBUG EXEC SET balance {node.Id}");

        List<string> acknowledged = [];
        int crashAt = random.Next(60);
        for (int i = 0; i < 80; i++)
        {
            SimulatedNode node = cluster.Nodes[random.Next(cluster.Nodes.Count)];
            if (i == crashAt)
                node.Restart(CrashKind.Lost);
            else if (node.Server.Host.Status.State == NodeState.Up && node.Call($"SET k{i} new") == "OK")
                acknowledged.Add($"k{i}");

            cluster.RunFor(random.Next(10));
        }

        cluster.RunFor(3000);
        Assert.That(acknowledged, Has.Count.GreaterThan(10));
        foreach (SimulatedNode node in cluster.Nodes)
        {
            Assert.That(node.Call($"MGET balance {string.Join(' ', acknowledged)}"),
                Is.EqualTo($"[100, {string.Join(", ", acknowledged.Select(_ => "new"))}]"));
            Assert.That(corrupted.Contains(node) || Digests(node).DivergedAt is null, "no false alarm");
        }
    }

    private static void CopyFilesOfDivergedNode(string directory)
    {
        using SimulatedCluster cluster = StartWithBalance(OnDemand);
        SimulatedNode node = cluster[2];
        cluster[1].Configure("raft.snapshot-disable", "yes");
        node.Call("RAFT.DEBUG EXEC SET stray 1");
        cluster[1].Call("RAFT.COMPARE");
        cluster.RunFor(1000);
        string state = node.Disk.Paths.Single(path => Path.GetFileName(path) == "state-in-memory");
        Assert.That(Encoding.Latin1.GetString(node.Disk[state].Content()), Does.Contain("stray"));

        string? home = Path.GetDirectoryName(Path.GetDirectoryName(state));
        foreach (string path in node.Disk.Paths.Where(path => Path.GetDirectoryName(path) == home))
            File.WriteAllBytes(Path.Combine(directory, Path.GetFileName(path)), node.Disk[path].Content());
    }

    private static StateDigests Digests(SimulatedNode node) => node.Server.Host.Replica.Digests;

    private static SimulatedCluster StartWithBalance(ClusterSettings settings)
    {
        SimulatedCluster cluster = SimulatedCluster.Start(settings);
        cluster[1].Call("SET balance 100");
        cluster.Converge();
        return cluster;
    }
}
