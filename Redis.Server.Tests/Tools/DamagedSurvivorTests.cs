using System.Text;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Log;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Tools;

/// <summary>The subcommand recover keeps every write that a survivor's remaining files have without a gap.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class DamagedSurvivorTests : IDisposable
{
    private const int Writes = 12;
    private const int InSnapshot = 4;

    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [LongInGate(DefaultCases = 1)]
    [TestCase("no metadata", Writes)]
    [TestCase("empty metadata", Writes)]
    [TestCase("empty record of skips", Writes)]
    [TestCase("no log", InSnapshot)]
    [TestCase("no last segment", Writes - 1)]
    [TestCase("empty last segment", Writes - 1)]
    [TestCase("cut last segment", Writes - 1)]
    [TestCase("no middle segment", 7)]
    [TestCase("no segment before the snapshot", Writes)]
    [TestCase("empty snapshot", Writes)]
    public void Recover_KeepsTheWritesBeforeTheFirstGap(string fault, int kept)
    {
        CopySurvivor();
        Inflict(fault);
        Run(ExitCode.DataDamaged, "log", "verify", _directory.Path);

        string output = Run(ExitCode.Success, "recover", "--yes", "--force", "--dir", _directory.Path);

        Assert.That(output, Does.Contain("WARNING").And.Not.Contain("recovering"));
        AssertRecovered(kept);
    }

    [LongInGate]
    [TestCase(true, true, Writes)]
    [TestCase(true, false, Writes - 1)]
    [TestCase(false, true, Writes - 1)]
    public void Recover_SalvagesOnlyTheNodesOwnSegments(bool isOfCluster, bool isOfNode, int kept)
    {
        CopySurvivor();
        Inflict("no metadata");
        string path = SegmentOf(Writes);
        Assert.That(SegmentFile.TryReadHeader(new PosixDisk(), path, out SegmentHeader header));
        RaftLogOptions owner = new()
        {
            ClusterId = isOfCluster ? header.ClusterId : new string('f', 32),
            NodeId = isOfNode ? header.NodeId : 9,
            SegmentBytes = RaftLogOptions.MinSegmentBytes,
        };
        using TemporaryDirectory other = new();
        using DataDirectory otherFiles = DataDirectory.Open(other.Path, new PosixDisk());
        using SegmentFile template = SegmentFile.Create(otherFiles, owner, header.Sequence);
        byte[] content = File.ReadAllBytes(path);
        template.File.Read(content.AsSpan(0, SegmentFile.HeaderSize), 0);
        File.WriteAllBytes(path, content);

        Recover();

        AssertRecovered(kept);
    }

    [Test]
    [LongInGate]
    public void Recover_WithoutMetadata_IgnoresAnEmptyFirstSegment_AndAnOldOneUnderALaterNumber()
    {
        CopySurvivor();
        Inflict("no metadata");
        File.WriteAllBytes(_directory["redisraft.db.0000000001"], []);
        File.Copy(SegmentOf(8), _directory["redisraft.db.0000000099"]);

        Recover();

        AssertRecovered(Writes);
    }

    [LongInGate]
    [TestCase("no middle segment", "after a gap", "no intact snapshot")]
    [TestCase("empty snapshot", "no intact snapshot", "after a gap")]
    public void Recover_NamesOnlyWhatIsLost(string fault, string said, string notSaid)
    {
        CopySurvivor();
        Inflict(fault);

        Assert.That(Recover(), Does.Contain(said).And.Not.Contain(notSaid));
    }

    [Test]
    [LongInGate]
    public void Recover_NamesTheNewLogLikeTheLostOne()
    {
        CopySurvivor();
        Inflict("no log");
        File.WriteAllText(_directory["raft.owner"], "6379\nown.db\ndump.rdb\n");

        Recover();

        Assert.That(LogTool.LogsIn(_directory.Path).Single(), Is.EqualTo("own.db"));
    }

    [Test]
    [LongInGate]
    public void Recover_WithAnUncommittedEntryThatThrows_ChangesNothing()
    {
        using (SimulatedCluster cluster = SimulatedCluster.Start())
        {
            cluster.Network.Partition([1]);
            cluster[1].Connect().Send("SET fatal:throw x");
            cluster.RunFor(50);
            CopyFiles(cluster[1]);
        }

        string[] before = Directory.GetFileSystemEntries(_directory.Path);

        string output = Run(ExitCode.DataDamaged,
            "recover", "--yes", "--force", "--dir", _directory.Path, "--raft.fail-keys", FatalEntries.Prefix);

        Assert.That(output, Does.Contain("The state could not be restored"));
        Assert.That(Directory.GetFileSystemEntries(_directory.Path), Is.EquivalentTo(before));
    }

    [Test]
    [LongInGate]
    public void Verify_NoticesADamagedLease_AsAStartDoes()
    {
        CopySurvivor();
        using (ReplicaFiles files = new(_directory.Path, "redisraft.db", "dump.rdb"))
            new LeaseFile(files).Write(TimeSpan.FromSeconds(1));
        Run(ExitCode.Success, "log", "verify", _directory.Path);

        File.WriteAllBytes(_directory[LeaseFile.FileName], []);

        Assert.That(Run(ExitCode.DataDamaged, "log", "verify", _directory.Path), Does.Contain(LeaseFile.FileName));
        Recover();
        AssertRecovered(Writes);
    }

    [Test]
    [LongInGate]
    public void Verify_AcceptsAnOlderCopyOfTheLog()
    {
        CopySurvivor();
        File.Copy(_directory["redisraft.db.0000000001"], _directory["older.db.0000000001"]);

        Assert.That(Run(ExitCode.Success, "log", "verify", _directory.Path), Does.Contain("directory is sound"));
    }

    [Test]
    [LongInGate]
    public void Verify_OfASharedDirectory_ChecksAllNodesOrTheNamedOne([Values] bool isFirstDamaged)
    {
        CopySurvivor();
        string second = Directory.CreateDirectory(_directory["raft.node.2.db"]).FullName;
        foreach (string path in Directory.GetFiles(_directory.Path))
            File.Copy(path, Path.Combine(second, Path.GetFileName(path)));

        File.Move(Path.Combine(second, "dump.rdb"), Path.Combine(second, "2.rdb"));
        File.WriteAllText(Path.Combine(second, "raft.owner"), "2\n2.db\n2.rdb\n");
        File.Delete(Path.Combine(isFirstDamaged ? _directory.Path : second, "raft.meta"));

        Run(ExitCode.DataDamaged, "log", "verify", _directory.Path);
        Run(ExitCode.Success, "log", "verify", _directory.Path, "--dbfilename", isFirstDamaged ? "2.rdb" : "dump.rdb");
    }

    [Test]
    public void Recover_WithoutSnapshotAndFirstEntry_ChangesNothing()
    {
        CopySurvivor();
        File.Delete(_directory["dump.rdb"]);
        File.Delete(_directory["redisraft.db.0000000001"]);
        string[] before = Directory.GetFileSystemEntries(_directory.Path);

        Assert.That(Run(ExitCode.DataDamaged, "recover", "--yes", "--force", "--dir", _directory.Path),
            Does.Contain("backup"));
        Assert.That(Directory.GetFileSystemEntries(_directory.Path), Is.EquivalentTo(before));
    }

    [Test]
    public void Skip_InAShortLog_WarnsAndKeepsTheEvidence()
    {
        CopySurvivor();
        Inflict("cut last segment");
        Dictionary<string, byte[]> before =
            Directory.GetFiles(_directory.Path, "redisraft.db.*").ToDictionary(path => path, File.ReadAllBytes);

        string output = Run(ExitCode.Success, "skip", "5", "--force", "--dir", _directory.Path);

        Assert.That(before.Keys.Where(path => !File.ReadAllBytes(path).SequenceEqual(before[path])), Is.Empty);
        Assert.That(output, Does.Contain("WARNING"));
    }

    [Test]
    public void Restore_WarnsOnlyOfAShortLog([Values] bool isShort)
    {
        CopySurvivor();
        if (isShort)
            Inflict("no last segment");

        using StringWriter output = new();
        using PointInTimeBackup backup = new(SimulatedTools.Context with { Output = output }, default);
        backup.AddSource(_directory.Path, downloads: null!);

        Assert.That($"{output}", isShort ? Does.Contain("WARNING").And.Contain("is missing") : Is.Empty);
    }

    private static string KeyOf(int write) => $"write-{write:D2}";

    private static string Run(int code, string command, params string[] arguments)
    {
        using StringWriter output = new();
        Assert.That(Tool.Run(command, arguments, output), Is.EqualTo(code), $"{output}");
        return $"{output}";
    }

    private string Recover() => Run(ExitCode.Success, "recover", "--yes", "--force", "--dir", _directory.Path);

    private void AssertRecovered(int kept)
    {
        string snapshot = File.ReadAllText(_directory["dump.rdb"], Encoding.Latin1);
        Assert.That(Enumerable.Range(1, Writes).Where(i => snapshot.Contains(KeyOf(i), StringComparison.Ordinal)),
            Is.EqualTo(Enumerable.Range(1, kept)));
        Assert.That(snapshot, Does.Not.Contain("overwritten"));
        Run(ExitCode.Success, "log", "verify", _directory.Path);
    }

    /// <summary>Each write has a segment of its own. The log is whole, and has an entry that was truncated.</summary>
    private void CopySurvivor()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        SimulatedNode node = cluster[1];
        for (int write = 1; write <= Writes; write++)
        {
            Assert.That(cluster.Leader.Call($"SET {KeyOf(write)} {new string('x', 10_000)}"), Is.EqualTo("OK"));
            cluster.Converge();
            if (write == InSnapshot)
            {
                cluster[2].Compact();
                File.WriteAllBytes(_directory["dump.rdb"], cluster[2].ReadSnapshot());
                OverwriteEntry(cluster);
            }
        }

        cluster.RunFor(1000);
        CopyFiles(node);
    }

    private void CopyFiles(SimulatedNode node)
    {
        foreach (string path in node.Disk.Paths)
            File.WriteAllBytes(_directory[Path.GetFileName(path)], node.Disk[path].Content());

        File.WriteAllBytes(_directory["raft.applying"], node.MarkFile);
    }

    private static void OverwriteEntry(SimulatedCluster cluster)
    {
        cluster.Network.Partition([1]);
        cluster[1].Connect().Send("SET overwritten 1");
        cluster.RunUntil(() => cluster.CurrentLeader is { Id: > 1 });
        cluster[1].Restart();
        cluster.Network.Heal();
        cluster.Converge();
    }

    private void Inflict(string fault)
    {
        string[] words = fault.Split(' ', 2);
        string[] paths = words[1] switch
        {
            "metadata" => [_directory["raft.meta"]],
            "record of skips" => [_directory["raft.held"]],
            "snapshot" => [_directory["dump.rdb"]],
            "log" => Directory.GetFiles(_directory.Path, "redisraft.db.*"),
            "last segment" => [SegmentOf(Writes)],
            "middle segment" => [SegmentOf(8)],
            _ => [SegmentOf(2)],
        };
        foreach (string path in paths)
        {
            if (words[0] == "no")
                File.Delete(path);
            else
                File.WriteAllBytes(path, words[0] == "cut" ? File.ReadAllBytes(path)[..8000] : []);
        }
    }

    private string SegmentOf(int write) => Directory.GetFiles(_directory.Path, "redisraft.db.*")
        .Single(path => File.ReadAllText(path, Encoding.Latin1).Contains(KeyOf(write), StringComparison.Ordinal));
}
