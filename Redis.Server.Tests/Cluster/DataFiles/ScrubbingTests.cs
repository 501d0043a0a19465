using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>Files that are damaged while their node runs.</summary>
public sealed class ScrubbingTests
{
    private const int Keys = 100;
    private const string NoScrubbing = "--raft.scrub-interval 0 --raft.log-max-cache-size 0";

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void DamageIsRepaired_SoThatAllNodesSurviveAPowerFailure(
        [Values] DamagedFile file, [Values(1, 3)] int disks)
    {
        using SimulatedCluster cluster = StartWithData();
        foreach (SimulatedNode node in cluster.Nodes.Take(disks))
        {
            node.Damage.Flip(file, place: 37 * node.Id);
            Assert.That(node.Damage.IsPresent);
        }

        cluster.RunFor(20_000);

        Assert.That(cluster.Nodes.Select(node => ScrubberOf(node).DamageCount),
            Is.EqualTo(cluster.Nodes.Select(node => node.Id <= disks ? 1 : 0)));
        Assert.That(cluster[1].Warnings, Has.One.Contains("is damaged").And.One.Contains("has been replaced"));
        Assert.That(cluster[1].Call("INFO raft"),
            Does.Contain("raft_disk_damage_found:1").And.Contain("raft_disk_damaged_files:0"));
        AssertSurvivesPowerFailure(cluster);
    }

    [TestCase("raft.meta")]
    [TestCase("dump.rdb")]
    [TestCase("redisraft.db.")]
    public void DeletedOrTruncatedFilesAreWrittenAgain(string name)
    {
        using SimulatedCluster cluster = StartWithData();
        string[] FilesOf(SimulatedNode node) =>
            [.. node.Disk.Paths.Where(path => Path.GetFileName(path).StartsWith(name, StringComparison.Ordinal))];
        Array.ForEach(FilesOf(cluster[1]), cluster[1].Disk.Delete);
        foreach (FaultyFile file in FilesOf(cluster[2]).Select(path => cluster[2].Disk[path]))
            file.Replace(file.Content()[..70]);

        cluster.RunFor(20_000);

        AssertSurvivesPowerFailure(cluster);
    }

    /// <summary>There is nothing left to compact, but recovery still reads the segment.</summary>
    [Test]
    public void DamageInCompactedEntriesOfTheLastSegmentIsRepaired()
    {
        using SimulatedCluster cluster = StartWithData();
        cluster[2].Compact();
        cluster[2].Damage.FlipEntry(cluster[2].LastIndex);

        cluster.RunFor(20_000);

        AssertSurvivesPowerFailure(cluster);
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void APowerFailureAtAnyStepOfARepairLosesNothing(
        [Values(DamagedFile.Log, DamagedFile.Metadata)] DamagedFile file)
    {
        for (int step = 1; ; step++)
        {
            using SimulatedCluster cluster = StartWithData("--raft.scrub-interval 100", nodes: 1);
            SimulatedNode node = cluster[1];
            node.Damage.Flip(file, place: 41);
            node.Disk.CutAt = node.Disk.Steps + step;
            cluster.RunFor(3000);
            if (node.IsUp)
            {
                Assert.That((node.Damage.IsPresent, step > 3), Is.EqualTo((false, true)));
                return;
            }

            node.Damage.Undo();
            node.Start();
            AssertHasData(cluster, node);
        }
    }

    [Test]
    public void ARepairThatFails_IsRepeated()
    {
        using SimulatedCluster cluster = StartWithData("--raft.scrub-interval 100", nodes: 1);
        cluster[1].Damage.Flip(DamagedFile.Metadata, place: 41);
        cluster[1].Disk.FailAt = cluster[1].Disk.Steps + 1;

        cluster.RunFor(3000);

        Assert.That(cluster[1].Warnings, Has.One.Contains("Scrubbing is interrupted"));
        AssertSurvivesPowerFailure(cluster);
    }

    [Test]
    public void ARepairThatFailsWhileNoPassRuns_IsRepeated()
    {
        using SimulatedCluster cluster = StartWithData("--raft.scrub-interval 0", nodes: 1);
        cluster.RunFor(2000); // the log's background work must not meet the fault
        cluster[1].Damage.Flip(DamagedFile.Metadata, place: 41);
        cluster[1].Disk.FailAt = cluster[1].Disk.Steps + 1;
        cluster[1].Post(cluster[1].Server.Host.Replica.Files!.MetadataFile.Scrub);

        cluster.RunFor(5000);

        Assert.That(cluster[1].Warnings, Has.One.Contains("Scrubbing is interrupted"));
        AssertSurvivesPowerFailure(cluster);
    }

    [Test]
    public void ALeaderReplacesTheDamagedSnapshotThatItSends()
    {
        using SimulatedCluster cluster = StartWithData(NoScrubbing);
        cluster[1].Damage.Flip(DamagedFile.Snapshot, place: 500);

        SimulatedNode added = cluster.AddNode();
        added.Start();
        cluster.RunUntil(() => added.Voters == 4);

        Assert.That((cluster.Leader.Id, cluster[1].Damage.IsPresent), Is.EqualTo((1, false)));
        AssertHasData(cluster, added);
    }

    /// <summary>Status reports read the follower's last entry, and compaction reads the leader's.</summary>
    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ALeaderCompactsDamagedEntriesThatAFollowerNeeds([Values(0, 1, 5, 10)] int entry)
    {
        using SimulatedCluster cluster = StartWithData(NoScrubbing);
        long before = cluster[3].LastIndex;
        cluster[3].Crash();
        for (int i = 0; i <= 10; i++)
        {
            if (i > 0)
                cluster[1].Call("INCR n");

            if (i == entry)
                cluster[1].Damage.FlipEntry(before + entry); // at once, before the leader has read it into memory
        }

        Assert.That(cluster[1].Call("INFO raft"), Does.Contain("raft_role:leader"));

        cluster[3].Start();
        cluster.RunFor(5000);

        Assert.That((cluster.Leader.Id, cluster[1].Damage.IsPresent), Is.EqualTo((1, false)));
        Assert.That(cluster[3].Digest, Is.EqualTo(cluster[1].Digest));
        AssertSurvivesPowerFailure(cluster);
        Assert.That(cluster[3].Call("GET n"), Is.EqualTo("10"));
    }

    [Test]
    public void ALeaderThatCannotRepair_ReportsThatAndLetsAnotherNodeLead()
    {
        using SimulatedCluster cluster = StartWithData(NoScrubbing);
        cluster[1].Configure("raft.snapshot-fail", "yes");
        cluster[1].Damage.Flip(DamagedFile.Snapshot, place: 500);

        SimulatedNode added = cluster.AddNode();
        added.Start();
        cluster.RunUntil(() => added.Voters == 4);

        Assert.That(cluster.Leader.Id, Is.Not.EqualTo(1));
        Assert.That(cluster[1].Call("INFO raft"), Does.Contain("raft_disk_damaged_files:1"));
        cluster[1].Configure("raft.snapshot-fail", "no");
        cluster.RunUntil(() => ScrubberOf(cluster[1]).DamagedFiles == 0);
        AssertSurvivesPowerFailure(cluster);
    }

    [Test]
    [LongInGate]
    public void ALeaderThatCannotRepair_HandsOverAgain_ForNewDamage()
    {
        using SimulatedCluster cluster = StartWithData(NoScrubbing);
        cluster[1].Configure("raft.scrub-interval", "1");
        for (int round = 0; round < 2; round++)
        {
            cluster[1].Configure("raft.snapshot-fail", "yes");
            cluster[1].Damage.Flip(DamagedFile.Snapshot, place: 500 + round);
            cluster.RunUntil(() => cluster[2].IsLeader || cluster[3].IsLeader);

            cluster[1].Configure("raft.snapshot-fail", "no");
            cluster.RunUntil(() => ScrubberOf(cluster[1]).DamagedFiles == 0);
            Assert.That(cluster.Leader.Call($"RAFT.TRANSFER_LEADER {cluster[1].MemberId}"), Is.EqualTo("OK"));
        }

        Assert.That(cluster[1].Warnings, Has.Exactly(2).Contains("cannot replace its damaged files"));
    }

    [Test]
    public void DamagedEntriesAreKeptUntilTheyAreApplied()
    {
        using SimulatedCluster cluster = StartWithData("--raft.scrub-interval 500");
        cluster[2].WithholdEntries();
        cluster[1].Call("INCR n");
        cluster.RunFor(100);
        cluster[2].Damage.FlipEntry(cluster[2].LastIndex);
        cluster.RunFor(10_000);
        Assert.That(ScrubberOf(cluster[2]).DamagedFiles, Is.EqualTo(1));

        cluster[2].WithholdEntries(false);
        cluster.RunFor(5000);

        AssertSurvivesPowerFailure(cluster);
        Assert.That(cluster[2].Digest, Is.EqualTo(cluster[1].Digest));
    }

    [Test]
    public void TheSnapshotThatAStartHasLoadedIsScrubbedToo()
    {
        using SimulatedCluster cluster = StartWithData();
        cluster[2].Restart();
        cluster.RunFor(2000);
        cluster[2].Damage.Flip(DamagedFile.Snapshot, place: 500);

        cluster.RunFor(20_000);

        AssertSurvivesPowerFailure(cluster);
    }

    [Test]
    public void ScrubbingIsPaced_AndCanBeTurnedOff()
    {
        const int megabyte = 1 << 20;
        using SimulatedCluster cluster = StartWithData("--raft.scrub-interval 1", nodes: 1);
        SimulatedNode node = cluster[1];
        byte[] noise = new byte[100_000];
        for (int i = 0; i < 20; i++)
        {
            cluster.Random.NextBytes(noise);
            node.Call($"SET large{i} {Convert.ToHexString(noise)}");
        }

        node.Compact();
        long before = node.Disk.BytesRead;
        for (int second = 0; second < 100; second++)
        {
            long atStart = node.Disk.BytesRead;
            cluster.RunFor(1000);
            Assert.That(node.Disk.BytesRead - atStart, Is.LessThan(2 * megabyte));
        }

        Assert.That(node.Disk.BytesRead - before, Is.InRange(10 * megabyte, 25 * megabyte));

        Assert.That(node.Call("CONFIG SET raft.scrub-interval 0"), Is.EqualTo("OK"));
        before = node.Disk.BytesRead;
        cluster.RunFor(60_000);
        Assert.That((node.Disk.BytesRead, ScrubberOf(node).DamageCount), Is.EqualTo((before, 0)));
    }

    private static DiskScrubber ScrubberOf(SimulatedNode node) => node.Server.Host.Replica.Scrubber;

    /// <summary>Each node has half of the keys in its snapshot, and the rest in several segments.</summary>
    private static SimulatedCluster StartWithData(string options = "", int nodes = 3)
    {
        SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Options = options, Nodes = nodes });
        using SimulatedClient client = cluster[1].Connect();
        for (int i = 0; i < Keys; i++)
        {
            Assert.That(client.Call($"SET key{i} {ValueOf(i)}"), Is.EqualTo("OK"));
            if (i == Keys / 2)
                cluster.Nodes.ToList().ForEach(node => node.Compact());
        }

        cluster.Converge();
        cluster.RunFor(100);
        return cluster;
    }

    private static string ValueOf(int key) => $"value{key}".PadRight(400, 'x');

    private static void AssertSurvivesPowerFailure(SimulatedCluster cluster)
    {
        Assert.That(cluster.Nodes.Select(node => (node.Damage.IsPresent, ScrubberOf(node).DamagedFiles)),
            Has.All.EqualTo((false, 0)));
        foreach (SimulatedNode node in cluster.Nodes)
            node.Restart(CrashKind.Lost);

        foreach (SimulatedNode node in cluster.Nodes)
            AssertHasData(cluster, node);
    }

    private static void AssertHasData(SimulatedCluster cluster, SimulatedNode node)
    {
        cluster.Converge();
        IEnumerable<int> keys = Enumerable.Range(0, Keys);
        Assert.That(node.Call($"MGET {string.Join(' ', keys.Select(key => $"key{key}"))}"),
            Is.EqualTo($"[{string.Join(", ", keys.Select(ValueOf))}]"));
    }
}
