using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Tools;

/// <summary>Both edges of each refusal of the subcommand recover, which runs on a simulated survivor.</summary>
internal sealed class RecoveryRefusalTests() : FreshSimulation("--raft.digest-interval 0")
{
    private const string StartIt = "so start it";

    [Test]
    public void ANodeThatWouldMakeAMajority_IsToldToStart_AndThenLosesNothing()
    {
        Cluster[3].Crash();
        Assert.That(Cluster[2].Call("SET order paid"), Is.EqualTo("OK"));
        Cluster[1].Destroy();

        string output = AssertRefused(Cluster[3], $"{Cluster[2].Address}, {StartIt}");

        Assert.That(LinesAbout(output, Cluster[1], Cluster[2]), Is.All.EqualTo(1));
        Assert.That(output, Does.Not.Contain("Make sure"), "the cluster should run");
        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].KnowsLeader);
        Assert.That(Cluster[3].Call("GET order"), Is.EqualTo("paid"));
    }

    [Test]
    public void Force_AsksNobody([Values] bool hasLeader)
    {
        if (!hasLeader)
            Cluster[1].Destroy();

        Assert.That(AssertRecovered(Cluster[3], "--force"), Does.Not.Contain("These nodes"));
    }

    [TestCase(2, 1, true)]
    [TestCase(2, 0, false)]
    [TestCase(4, 1, false)]
    [TestCase(4, 2, true)]
    [TestCase(5, 1, false)]
    [TestCase(5, 2, true)]
    [TestCase(1, 0, false)]
    public void TheVotersThatAnswer_AreCounted(int voters, int answering, bool isRefused)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = voters });
        Cluster.Nodes.Skip(1 + answering).ToList().ForEach(node => node.Crash());

        string output = isRefused ? AssertRefused(Cluster[1], StartIt) : AssertRecovered(Cluster[1]);

        Assert.That(LinesAbout(output, [.. Cluster.Nodes.Skip(1)]), Is.All.EqualTo(1));
        if (!isRefused)
        {
            Assert.That(output, Does.Match(
                @"(?s)^cluster .*\nnode .*\nlast entry .*\nsnapshot .*\nmembers .*\nRecovered: .*\nThe old files"));
        }
    }

    [Test]
    public void ALearner_MakesNoMajority([Values(2, 3)] int survivor)
    {
        Assert.That(Cluster[1].Call("RAFT.NODE ROLE 3 LEARNER"), Is.EqualTo("OK"));
        Cluster.Converge();
        Cluster[1].Destroy();

        AssertRecovered(Cluster[survivor]);
    }

    [Test]
    public void AnEmptiedVoter_MakesNoMajority()
    {
        Cluster[1].Destroy();
        Cluster[3].Crash();
        Cluster[2].ReplaceDisk();
        Cluster[2].Start();

        Assert.That(AssertRecovered(Cluster[3]), Does.Contain($"{Cluster[2].Address} has no cluster"));
    }

    [Test]
    public void AHeldVoter_MakesNoMajority()
    {
        Cluster[2].Options = FatalEntries.Options;
        Hold(Cluster[2]);
        Cluster[1].Destroy();

        Assert.That(AssertRecovered(Cluster[3]), Does.Contain("not ready: held"));
    }

    [Test]
    public void AHeldSurvivor_IsRecovered()
    {
        Cluster[3].Options = FatalEntries.Options;
        Hold(Cluster[3]);
        Cluster[3].Options = ""; // as with more memory
        Cluster[1].Destroy();

        AssertRecovered(Cluster[3]);
    }

    [Test]
    public void ANodeWhoseDataDiffers_MakesNoMajority([Values(2, 3)] int differing, [Values] bool hasLogin)
    {
        Cluster[differing].Call("RAFT.DEBUG EXEC SET stray 1");
        Cluster[1].StallSnapshotWriting(); // so that it is not repaired
        Cluster[5 - differing].StallSnapshotWriting();
        Cluster[1].Call("RAFT.COMPARE");
        Cluster.RunUntil(() => Cluster[differing].Server.Host.Digests.IsDiverged);
        Cluster.RunFor(1000);
        Cluster[1].Destroy();
        Cluster[3].Crash();
        Cluster[3].StallSnapshotWriting(false);
        if (hasLogin)
            Cluster.Options = "--requirepass secret --raft.cluster-user nodes --raft.cluster-password peers";

        Cluster[2].Restart();

        string output = AssertRecovered(Cluster[3]);

        Assert.That(output, Does.Contain(differing == 2 ? "not ready: its data differs" : "this node's data differed"));
    }

    [Test]
    public void ASurvivorThatCannotStart_IsRecovered([Values("raft.meta", "raft.lease", "redisraft.db.")] string file)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--raft.quorum-reads lease" });
        Cluster[3].Compact();
        Cluster[1].Destroy();
        Cluster[3].Crash();
        FaultyDisk disk = Cluster[3].Disk;
        disk.Put(disk.Paths.First(path => Path.GetFileName(path).StartsWith(file, StringComparison.Ordinal)), []);

        Assert.That(Cluster[3].RestartRefused(), Is.Not.Null);
        AssertRecovered(Cluster[3]);
    }

    [Test]
    public void ARecoveryThatSkipsAnEntryOrAKey_Proceeds([Values] bool skipsEntry)
    {
        using TemporaryDirectory directory = new();
        Cluster[3].Call("SET skipped 1");
        long index = SettledIndex();
        Cluster[1].Destroy();
        Cluster[3].Crash();
        if (skipsEntry)
        {
            Cluster[3].CopyFilesTo(directory.Path);
            Assert.That(Tool.Run("skip", [$"{index}", "--force", "--dir", directory.Path], TextWriter.Null), Is.Zero);
            Cluster[3].ReplaceFilesWith(directory.Path);
        }

        AssertRecovered(Cluster[3], skipsEntry ? [] : ["--skip-bad-keys", directory.Path]);

        Assert.That(Cluster[3].Call("EXISTS skipped"), Is.EqualTo(skipsEntry ? "0" : "1"));
    }

    [TestCase("shop", "shop", true)]
    [TestCase("shop", "blog", false)]
    [TestCase("shop", "", false)]
    [TestCase("", "shop", false)]
    [TestCase("", "", false)]
    public void TheLeaderOfAnEarlierRecovery_IsNamed_AndRefusesItsName(string first, string second, bool isRefused)
    {
        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster[1].Arguments = ["--raft.cluster-name", first];
        Cluster[2].Arguments = ["--raft.cluster-name", second];
        AssertRecovered(Cluster[1]);
        string leader = $"{Cluster[1].Address} is a ready leader of another cluster";

        if (isRefused)
            AssertRefused(Cluster[2], $"replaced this node's cluster: {leader}");

        string output = AssertRecovered(Cluster[2], isRefused ? ["--force"] : []);
        Assert.That(output.Contains(leader, StringComparison.Ordinal), Is.EqualTo(!isRefused));
    }

    private static IEnumerable<int> LinesAbout(string output, params SimulatedNode[] nodes) => nodes.Select(node =>
        output.Split('\n').Count(line => line is [' ', ..] && line.Contains(node.Host, StringComparison.Ordinal)));

    private void Hold(SimulatedNode node)
    {
        node.Restart();
        Assert.That(Cluster[1].Call("SET fatal:throw x"), Is.EqualTo("OK"));
        while (node.Held is null)
        {
            Cluster.RunUntil(() => node.HasDiedInEntry || node.Held is not null);
            if (node.HasDiedInEntry)
                node.Restart();
        }
    }

    private static string AssertRefused(SimulatedNode survivor, string reason)
    {
        survivor.Crash();
        Dictionary<string, byte[]> before = survivor.Disk.Contents();
        (int code, string output) = survivor.Recover();
        Assert.That(code, Is.EqualTo(ExitCode.CommandFailed), output);
        Assert.That(output.TrimEnd(), Does.Contain(reason).And.EndWith("Nothing was changed."));
        Assert.That(survivor.Disk.ChangedSince(before).Select(Path.GetFileName), Is.SubsetOf((string[])["raft.lock"]));
        return output;
    }

    private string AssertRecovered(SimulatedNode survivor, params string[] options)
    {
        (int code, string output) = survivor.Recover(options);
        Assert.That(code, Is.EqualTo(ExitCode.Success), output);
        survivor.Start();
        Cluster.RunUntil(() => survivor.IsLoaded && survivor.IsLeader);
        Cluster.RunFor(500);
        Assert.That(survivor.Call("RAFT.HEALTH"), Is.EqualTo("leader ready"));
        return output;
    }
}
