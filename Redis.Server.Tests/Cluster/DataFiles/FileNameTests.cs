using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A start with another file name serves all data or none, and keeps the node's files.</summary>
internal sealed class FileNameTests : FreshSimulation
{
    [TestCase(1, "--raft.log-filename typo.db", "raft.log-filename redisraft.db")]
    [TestCase(3, "--raft.log-filename typo.db", "raft.log-filename redisraft.db")]
    [TestCase(1, "--dbfilename typo.rdb", "dbfilename dump.rdb")]
    [TestCase(3, "--dbfilename typo.rdb", "dbfilename dump.rdb")]
    [TestCase(3, "--dbfilename older.rdb", "dbfilename dump.rdb")]
    [TestCase(3, "--dbfilename typo.rdb --raft.log-filename typo.db", "raft.log-filename redisraft.db")]
    [TestCase(1, "--dbfilename older.rdb --raft.log-filename older.db", "named 'redisraft.db'")]
    public void AnotherName_IsRefusedWithTheRightOne(int nodes, string options, string advice)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        SimulatedNode node = Cluster[nodes];
        node.Call("SET key old");
        node.Compact();
        Copy(node, "dump.rdb", "older.rdb");
        Copy(node, "redisraft.db", "older.db");
        node.Call("SET key newer");
        node.Compact();
        node.Call("SET key newest");
        Cluster.RunFor(100);
        string[] before = [.. node.Disk.Paths];

        node.Options = $"--raft.id 0 {options}"; // such a node rejoins if its files are damaged
        StorageException refusal = node.RestartRefused();

        Assert.That(Runtime.NodeProcess.ExitCodeOf(refusal), Is.EqualTo(3));
        Assert.That(refusal.Message, Does.Contain(advice));
        Assert.That(node.Disk.Paths, Is.EqualTo(before));
        AssertServes(node, "", "newest");
    }

    [Test]
    public void AnotherSnapshotName_WhileTheLogIsWhole_ServesAllData()
    {
        Cluster[3].Call("SET key value");

        AssertServes(Cluster[3], "--dbfilename other.rdb", "value");
    }

    [Test]
    public void FilesUnderNewNames_ServeAllData()
    {
        SimulatedNode node = Cluster[3];
        node.Compact();
        node.Call("SET key value");
        node.Crash();
        Copy(node, "dump.rdb", "new.rdb");
        Copy(node, "dump.rdb", "backup.1790000000"); // named like a segment
        Copy(node, "redisraft.db", "new.db");

        AssertServes(node, "--dbfilename new.rdb --raft.log-filename new.db", "value");
    }

    [Test]
    public void LogNameThatIsSetBeforeInit_IsUsed()
    {
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 1, Formation = Formation.ByHand });
        SimulatedNode node = Cluster[1];
        node.Start();
        Cluster.RunFor(100);
        Assert.That(node.Call("CONFIG SET raft.log-filename new.db"), Is.EqualTo("OK"));
        node.Call("RAFT.CLUSTER INIT");
        node.Call("SET key value");

        AssertServes(node, "--raft.log-filename new.db", "value");
    }

    private static void Copy(SimulatedNode node, string from, string to)
    {
        foreach (string path in node.Disk.Paths.Where(path => path.Contains(from, StringComparison.Ordinal)).ToArray())
            node.Disk.Put(path.Replace(from, to, StringComparison.Ordinal), node.Disk[path].Content());
    }

    private void AssertServes(SimulatedNode node, string options, string value)
    {
        node.Options = options;
        node.Restart();
        Cluster.RunUntil(() => node is { IsLoaded: true, KnowsLeader: true });
        Assert.That(node.Call("GET key"), Does.Contain(value));
    }
}
