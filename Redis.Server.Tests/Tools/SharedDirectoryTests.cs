using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage.Driver;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>Which files a node gets in a directory that two others have used.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class SharedDirectoryTests : IDisposable
{
    private const string First = ".";
    private const string Second = "raft.node.2.db";

    private readonly TemporaryDirectory _directory = new();

    [SetUp]
    public void PlaceNodes()
    {
        foreach (int node in (int[])[1, 2])
        {
            using ReplicaFiles files = NodeFiles.Open(OptionsOf(node, $"{node}.db", $"{node}.rdb"));
            OwnerNote.Write(files, port: node);
            File.WriteAllText(files.Directory.PathOf($"{node}.db.0000000001"), "");
        }
    }

    public void Dispose() => _directory.Dispose();

    [TestCase(1, "1.db", "1.rdb", ExpectedResult = First)]
    [TestCase(2, "2.db", "2.rdb", ExpectedResult = Second)]
    [TestCase(3, "3.db", "3.rdb", ExpectedResult = "raft.node.3.db")]
    [TestCase(1, "typo.db", "typo.rdb", ExpectedResult = First)]
    [TestCase(2, "typo.db", "typo.rdb", ExpectedResult = Second)]
    [TestCase(9, "typo.db", "2.rdb", ExpectedResult = Second)]
    [TestCase(9, "2.db", "typo.rdb", ExpectedResult = Second)]
    [TestCase(2, "1.db", "2.rdb", ExpectedResult = Second)]
    [TestCase(1, "2.db", "2.rdb", ExpectedResult = Second)]
    [TestCase(9, "redisraft.db", "9.rdb", ExpectedResult = First)]
    [TestCase(9, "9.db", "dump.rdb", ExpectedResult = First)]
    public string Node_GetsANewSubdirectoryOnlyIfAllDiffers(int port, string log, string snapshot) =>
        Choose(port, log, snapshot);

    [Test]
    public void LostNote_YieldsNoEmptyNode([Values(First, Second)] string node)
    {
        File.Delete(Path.Combine(_directory.Path, node, OwnerNote.FileName));

        Assert.That(Choose(1, "1.db", "1.rdb"), Is.EqualTo(First));
        Assert.That(Choose(2, "2.db", "2.rdb"), Is.EqualTo(Second));
        Assert.That(Choose(9, "typo.db", "typo.rdb"), Is.EqualTo(node));
    }

    [Test]
    public void NodeOnAnotherPort_FreesItsFormerOne([Values(1, 2)] int node)
    {
        string home = node == 1 ? First : Second;
        string log = Path.Combine(_directory.Path, home, $"{node}.db.0000000001");
        foreach ((int former, int port) in ((int, int)[])[(node, 10_000), (10_000, 7)])
        {
            File.Delete(log); // it has no metadata, and so would be refused
            using (ReplicaFiles files = NodeFiles.Open(OptionsOf(port, $"{node}.db", $"{node}.rdb")))
                OwnerNote.Write(files, port);
            File.WriteAllText(log, "");

            Assert.That(Choose(former, "3.db", "3.rdb"), Is.EqualTo("raft.node.3.db"));
            Assert.That(Choose(port, "typo.db", "typo.rdb"), Is.EqualTo(home));
        }
    }

    [Test]
    public void FileToImport_FollowsItsNode()
    {
        File.WriteAllText(_directory["3.rdb"], "REDIS");

        using ReplicaFiles files = NodeFiles.Open(OptionsOf(3, "3.db", "3.rdb"));

        Assert.That(files.Snapshots.Exists, Is.True);
    }

    [Test]
    public void SnapshotOfTheFirstNode_IsNeverImported([Values] bool hasNote)
    {
        File.WriteAllText(_directory["1.rdb"], "REDIS");
        File.Delete(Path.Combine(_directory[Second], "2.db.0000000001"));
        if (!hasNote)
            File.Delete(_directory[OwnerNote.FileName]);

        using ReplicaFiles files = NodeFiles.Open(OptionsOf(2, "2.db", "1.rdb"));

        Assert.That(files.Path, Does.EndWith(Second));
        Assert.That(_directory["1.rdb"], Does.Exist);
    }

    [Test]
    public void NodeWithALogOrASnapshot_ImportsNothing([Values] bool hasLog)
    {
        File.WriteAllText(_directory["2.rdb"], "REDIS");
        if (!hasLog)
            File.Move(Path.Combine(_directory[Second], "2.db.0000000001"), Path.Combine(_directory[Second], "2.rdb"));

        // The log lacks its metadata, which is noticed only after the import.
        Assert.That(() => NodeFiles.Open(OptionsOf(2, "2.db", "2.rdb")).Dispose(),
            hasLog ? Throws.Exception.With.Message.Contains("no 'raft.meta'") : Throws.Nothing);

        Assert.That(_directory["2.rdb"], Does.Exist);
    }

    [Test]
    public void EmptySubdirectory_IsFoundOnlyByItsLogName()
    {
        Directory.CreateDirectory(_directory["raft.node.3.db"]);

        Assert.That(Choose(3, "3.db", "dump.rdb"), Is.EqualTo("raft.node.3.db"));
        Assert.That(Choose(4, "4.db", "4.rdb"), Is.EqualTo("raft.node.4.db"));
        Assert.That(SharedDirectory.Find(_directory.Path, logName: null, snapshotName: null, port: null), Is.Null);
    }

    [Test]
    public void MissingDirectory_HasNoFurtherNodes() =>
        Assert.That(SharedDirectory.NodesIn(_directory["missing"]), Has.Length.EqualTo(1));

    private string Choose(int port, string log, string snapshot) =>
        Path.GetRelativePath(_directory.Path, SharedDirectory.Choose(OptionsOf(port, log, snapshot)));

    private ServerOptions OptionsOf(int port, string log, string snapshot) => CommandLine.Parse(ModuleList.All,
        ["--dir", _directory.Path, "--port", $"{port}", "--raft.log-filename", log, "--dbfilename", snapshot],
        TextReader.Null);
}
