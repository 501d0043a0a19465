using System.Text;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>The option save keeps the RDB file of a node in place of one Redis current.</summary>
internal sealed class SavePointTests : FreshSimulation
{
    private const string Standalone = "--raft.standalone yes";

    private SimulatedNode Node => Cluster[1];

    private long Snapshots => Node.Server.Host.Snapshots.TakenCount;

    [Test]
    public void AWrite_ReachesTheFile_OnceItsTimeHasPassed()
    {
        Start(Standalone, save: "5 1");
        for (int round = 1; round <= 2; round++)
        {
            Node.Call($"SET orders round-{round}");
            Cluster.RunFor(3000);
            Assert.That(Snapshots, Is.EqualTo(round - 1));

            Cluster.RunUntil(() => Snapshots == round, TimeSpan.FromSeconds(3));
            Assert.That(Encoding.Latin1.GetString(Node.ReadSnapshot()), Does.Contain($"round-{round}"));
        }
    }

    [TestCase("SET a 1; SET b 1", 0)]
    [TestCase("SET a 1; SET b 1; SET a 2", 1)]
    [TestCase("MSET a 1 b 1 c 1", 1)]
    [TestCase("EVAL \"for i = 1, 3 do redis.call('incr', 'n') end\" 0", 1)]
    [TestCase("SET a 1; SWAPDB 0 1; FLUSHALL", 1)]
    [TestCase("PUBLISH c 1; PUBLISH c 2; PUBLISH c 3; GET a", 0)]
    public void AnySavePoint_NeedsItsNumberOfChanges(string lines, int snapshots)
    {
        Start(Standalone, save: "3600 1 1 3");
        Node.Connect().Pipeline(lines.Split("; "));
        Cluster.RunFor(3000);
        Assert.That(Snapshots, Is.EqualTo(snapshots));
    }

    [Test]
    public void SavedData_IsNotSavedAgain_AlthoughTheLogGrows()
    {
        Start(Standalone, save: "1 1");
        Node.Call("SET a 1");
        Cluster.RunUntil(() => Snapshots == 1);

        Node.Call("PUBLISH channel message");
        Cluster.RunFor(3000);

        Assert.That(Snapshots, Is.EqualTo(1));
    }

    [Test]
    public void AFailedSnapshot_IsRepeated_WithoutAnotherWrite()
    {
        Start(Standalone, save: "1 1");
        Node.Configure("raft.snapshot-fail", "yes");
        Node.Call("SET a 1");
        Cluster.RunUntil(() => Node.Warnings.Count > 0);

        Node.Configure("raft.snapshot-fail", "no");
        Cluster.RunFor(10_000);

        Assert.That(Snapshots, Is.EqualTo(1));
    }

    [Test]
    public void WritesFromBeforeACrash_Count()
    {
        Start(Standalone, save: "");
        Node.Call("SET a 1");
        Node.Crash();
        Node.Arguments = ["--save", "1 1"];

        Node.Start();
        Cluster.RunFor(5000);

        Assert.That(Snapshots, Is.EqualTo(1));
    }

    [TestCase(Standalone, "")]
    [TestCase("--raft.standalone member", "1 1")]
    [TestCase("", "1 1")]
    public void OtherNodes_TakeNoSnapshot(string options, string save)
    {
        Start(options, save);
        Node.Call("SET a 1");
        Cluster.RunFor(3000);
        Assert.That(Snapshots, Is.Zero);
    }

    [Test]
    public void ANodeThatHasGotPeers_TakesNoSnapshot()
    {
        Start($"{Standalone} --raft.bootstrap 10.0.0.1:6379,10.0.0.2:6379", save: null, nodes: 2);
        Cluster.Converge();
        Assert.That(Node.Call("CONFIG SET save \"1 1\""), Is.EqualTo("OK"));
        long before = Snapshots;

        Assert.That(Node.Call("SET a 1"), Is.EqualTo("OK"));
        Cluster.RunFor(3000);

        Assert.That(Snapshots, Is.EqualTo(before));
    }

    private void Start(string options, string? save, int nodes = 1)
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0, Options = options });
        for (int count = 0; count < nodes; count++)
            Cluster.AddNode().Start();

        if (!options.StartsWith(Standalone, StringComparison.Ordinal))
        {
            Cluster.RunFor(100);
            Assert.That(Node.Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
        }

        Cluster.RunUntil(() => Cluster.Nodes.All(node => node.IsLoaded && node.KnowsLeader));
        if (save is not null)
            Assert.That(Node.Call($"CONFIG SET save \"{save}\""), Is.EqualTo("OK"));
    }
}
