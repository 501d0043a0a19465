using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;
using Redis.Server.Replica;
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

    [TestCase('a', 1, true, true)]
    [TestCase('a', 2, true, false)]
    [TestCase('b', 1, true, false)]
    [TestCase('b', 2, false, true)]
    public void LogUnderAnotherName_IsAdvisedOnlyIfItMayBeTheNodes(char cluster, int id, bool isMember, bool isAdvised)
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory.Path, "own.db", "dump.rdb", new FaultyDisk());
        if (isMember)
            files.SaveIdentity(new string('a', 32), nodeId: 1, isFounding: false);

        RaftLogOptions other = new() { ClusterId = new string(cluster, 32), NodeId = id, FileName = "other.db" };
        SegmentFile.Create(files.Directory, other with { SegmentBytes = RaftLogOptions.MinSegmentBytes }, 1).Dispose();

        Assert.That(() => FileNameCheck.CheckLog(files),
            isAdvised ? Throws.Exception.With.Message.Contains("raft.log-filename other.db") : Throws.Nothing);
    }

    [Test]
    [LongInGate]
    [Platform(Exclude = "Win", Reason = "Symbolic links need a privilege there.")]
    public void SearchForASnapshot_FollowsNoLink()
    {
        using TemporaryDirectory directory = new();
        Cluster[1].Compact();
        File.WriteAllBytes(directory["outside.rdb"], Cluster[1].ReadSnapshot());
        string clusterId = Cluster[1].Server.Host.Self.ClusterId;
        Stop();
        using ReplicaFiles files = new(directory["node"], "own.db", "dump.rdb");
        files.SaveIdentity(clusterId, nodeId: 1, isFounding: false);

        File.CreateSymbolicLink(files.Directory.PathOf("link.rdb"), directory["outside.rdb"]);
        Assert.That(FileNameCheck.FindNewerSnapshot(files), Is.Null);

        File.Copy(directory["outside.rdb"], files.Directory.PathOf("plain.rdb"));
        Assert.That(FileNameCheck.FindNewerSnapshot(files)?.Message, Does.Contain("dbfilename plain.rdb"));
    }

    [Test]
    [Category("Long")]
    [Platform("Linux")]
    public async Task SearchForASnapshot_DoesNotBlockOnAPipe()
    {
        using TemporaryDirectory directory = new();
        using ReplicaFiles files = new(directory["node"], "own.db", "dump.rdb");
        files.SaveIdentity(new string('a', 32), nodeId: 1, isFounding: false);
        Assert.That((await ExternalProcess.RunAsync("mkfifo", files.Directory.PathOf("pipe.rdb"))).Code, Is.Zero);

        Assert.That(await Task.Run(() => FileNameCheck.FindNewerSnapshot(files)).WaitAsync(Eventually.Limit), Is.Null);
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
