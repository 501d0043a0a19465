using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>
/// The operations that create or replace a cluster (docs/failures.md), when they are repeated, left switched on, or
/// run beside a healthy cluster.
/// </summary>
internal sealed class FoundingOperationTests : FreshSimulation
{
    private const string Standalone = "--raft.standalone yes";

    private static readonly string[] NoSeeds = ["--raft.bootstrap", ""];

    private string _clusterId = "";

    [TestCase("", true)]
    [TestCase("--raft.bootstrap 10.0.0.1:6379", true)]
    [TestCase(Standalone, true)]
    [TestCase(Standalone, false)]
    public void AnOptionThatIsLeftOn_FoundsNothing_WithOrWithoutTheOthers(string options, bool hasSeeds)
    {
        StartHealthy();
        Cluster[1].Options = options;
        Cluster[1].Arguments = hasSeeds ? [] : NoSeeds;
        Cluster[1].Restart();
        AssertUnharmed(Cluster.Nodes);

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster[1].Start();
        Cluster.RunFor(5000);
        Assert.That(Cluster[1].IsLeader, Is.False);
        Cluster.Form();
        AssertUnharmed(Cluster.Nodes);
    }

    [Test]
    public void TheEmptiedFounder_JoinsByItsSeeds([Values("", Standalone)] string options, [Values] bool hasImport)
    {
        StartHealthy();
        Cluster[1].ReplaceDisk(hasImport ? RestoreInputs.Snapshot('a', 3) : null);
        Cluster[1].Options = options;
        Cluster[1].Arguments = ["--raft.id", "0"]; // an id is never used again
        Cluster[1].Start();
        Cluster.RunUntil(() => Cluster[1].KnowsLeader);

        AssertUnharmed(Cluster.Nodes);
        Assert.That(Cluster[1].Disk.Paths, Has.Exactly(hasImport ? 1 : 0).EndsWith(".before-join"));
    }

    [Test]
    public void Init_IsRefusedByEveryMember()
    {
        StartHealthy();
        Assert.That(Cluster.Nodes.Select(node => node.Call("RAFT.CLUSTER INIT")), Has.All.StartsWith("-ERR"));
        AssertUnharmed(Cluster.Nodes);
    }

    [Test]
    public void AClusterThatIsFoundedAtAMembersAddress_StaysSeparate(
        [Values("standalone", "init", "init with the same id")] string way)
    {
        StartHealthy();
        Cluster.ComparesStatesAtEnd = false; // there are two clusters
        Cluster[1].ReplaceDisk();
        Cluster[1].Arguments = NoSeeds;
        Cluster[1].Options = way == "standalone" ? Standalone : "";
        Cluster[1].Start();
        Cluster.RunFor(100);
        Assert.That(Cluster[1].Call(way == "init with the same id" ? $"RAFT.CLUSTER INIT {_clusterId}"
            : "RAFT.CLUSTER INIT"), Does.StartWith("OK"), "a standalone node is called, and so has formed none");

        Assert.That(Cluster[1].Call("SET k other"), Is.EqualTo("OK"));
        AssertUnharmed(Cluster.Nodes.Skip(1));
    }

    [Test]
    public void AnImport_IsNotRepeatedAtARestart_AndItsFileIsRefusedAfterAWrite()
    {
        byte[] file = RestoreInputs.Snapshot('a', 3);
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0, Options = Standalone });
        SimulatedNode node = Cluster.AddNode();
        node.ReplaceDisk(file);
        foreach (string length in (string[])["2", "3"])
        {
            node.Start();
            Cluster.RunFor(2000);
            Assert.That(node.Call("APPEND k x"), Is.EqualTo(length));
            node.Crash();
        }

        node.Disk.Put(node.Disk.Paths.Single(path => Path.GetFileName(path) == "dump.rdb"), file);
        Dictionary<string, byte[]> before = node.Disk.Contents();
        Assert.That(node.RestartRefused().Message, Does.Contain("belongs to"));
        Assert.That(node.Disk.ChangedSince(before), Is.Empty);
    }

    [Test]
    public void ARepeatedRestore_ReplacesKeysOnlyWhenToldTo()
    {
        StartHealthy();
        using TemporaryDirectory store = new();
        using SimulatedTools tools = new(Cluster);
        RestoreInputs.PutBackup(
            new BackupDirectory(store.Path), 3, ('a', RestoreRun.AllSlots, RestoreInputs.Snapshot('a', 3)));
        for (int run = 0; run < 2; run++)
        {
            Assert.That(Restore(), Is.EqualTo(ExitCode.CommandFailed));
            AssertUnharmed(Cluster.Nodes);
            Assert.That(Restore("--replace"), Is.EqualTo(ExitCode.Success));
            Assert.That(Cluster[2].Call("GETSET k paid"), Is.EqualTo("a"));
        }

        int Restore(params string[] options)
        {
            int code = -1;
            string[] arguments = [Cluster[1].Address, "--from", store.Path, .. options];
            tools.Start(() => code = Tool.Run("restore", arguments, TextWriter.Null));
            tools.Wait();
            return code;
        }
    }

    private void StartHealthy()
    {
        Cluster = SimulatedCluster.Start();
        _clusterId = Cluster[1].Server.Host.Self.ClusterId;
        Assert.That(Cluster[1].Call("SET k paid"), Is.EqualTo("OK"));
    }

    private void AssertUnharmed(IEnumerable<SimulatedNode> nodes)
    {
        Cluster.RunFor(4000);
        foreach (SimulatedNode node in nodes)
        {
            Assert.That(node.Call("GETSET k paid"), Is.EqualTo("paid"));
            Assert.That(node.Server.Host.Self.ClusterId, Is.EqualTo(_clusterId));
        }
    }
}
