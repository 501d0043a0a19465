using System.Buffers.Binary;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Driver;
using Raft.Storage.Holds;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>What a data directory records, reports and archives.</summary>
internal sealed class ReplicaFilesTests
{
    [Test]
    public void TheWitnessMarker_SurvivesAPowerCut()
    {
        FaultyDisk disk = new();
        foreach (bool isWitness in (bool[])[true, true, false])
        {
            Open(disk).IsWitness = isWitness;
            disk.Crash(CrashKind.Lost, new Random(1));
            using ReplicaFiles restarted = Open(disk);
            Assert.That(restarted.IsWitness, Is.EqualTo(isWitness));
        }
    }

    [Test]
    public void DamagedMetadataWithoutALog_PreventsStartup()
    {
        FaultyDisk disk = new();
        Open(disk).Dispose();
        disk["/data/raft.meta"].Replace([]);
        Assert.Throws<LogDamagedException>(() => Open(disk));
    }

    [Test]
    public void ATornTail_IsLogged()
    {
        FaultyDisk disk = new();
        using ReplicaFiles files = Open(disk);
        RaftLog.Open(files.Directory, StorageNode.Options).Dispose();
        disk["/data/log.0000000001"].Corrupt(5000);
        using LogLines log = new();
        files.OpenLog(static _ => StorageNode.Options, log);
        Assert.That(log.Lines.Single(), Does.Contain("not completely written"));
    }

    [Test]
    public void AnArchive_TakesSpareAndUnfinishedSegments_ButNotTheOperatorsFiles()
    {
        FaultyDisk disk = new();
        using ReplicaFiles files = Open(disk);
        foreach (string name in (string[])["0000000001.spare", "0000000002.tmp", "0000000003.bak", "tmp"])
            disk.Open($"/data/log.{name}", DiskOpen.Create).Dispose();

        files.Archive("old");
        Assert.That(disk.List("/data"), Is.EquivalentTo(["log.0000000003.bak", "log.tmp", "raft.lock"]));
    }

    [Test]
    public void AClosedNoteWriter_LeavesTheDirectoryAlone()
    {
        FaultyDisk disk = new();
        using ReplicaFiles files = Open(disk);
        DurableNoteWriter writer = new(files.Directory, files.MetadataFile);
        writer.Dispose();
        Dictionary<string, byte[]> before = disk.Contents();
        writer.WriteBoth();
        Assert.That(disk.ChangedSince(before), Is.Empty);
    }

    [Test]
    public void SkipsInANewerFormat_AreRefused_ButNotAsDamage()
    {
        FaultyDisk disk = new();
        using ReplicaFiles files = Open(disk);
        new HoldFile(files).Save();
        byte[] bytes = disk["/data/raft.held"].Content();
        bytes[0]++;
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(^4), Crc32C.Of(bytes.AsSpan(..^4)));
        disk.Put("/data/raft.held", bytes);
        Assert.That(() => new HoldFile(files), Throws.TypeOf<FilesRefusedException>());
    }

    [TestCase("6379", 6379)]
    [TestCase("x", null)]
    public void TheNoteOfAnOwner_CountsOnlyWithAPort(string text, int? port)
    {
        using TemporaryDirectory directory = new();
        File.WriteAllText(directory[OwnerNote.FileName], $"{text}\nlog\nsnapshot\n");
        Assert.That(OwnerNote.Read(directory.Path)?.Port, Is.EqualTo(port));
    }

    [Test]
    public void ARecovery_NotesOnlySmallEntries()
    {
        using ReplicaFiles files = Open(new FaultyDisk());
        using (RaftLog log = RaftLog.Open(files.Directory, StorageNode.Options))
        {
            log.Append(new LogEntry(new EntryId(1, 1), EntryType.Application, 0, new byte[RecordReader.WindowSize]));
            log.Append(new LogEntry(new EntryId(1, 2), EntryType.Application, 0, new byte[1]));
        }

        using RaftLog recovered = RaftLog.Open(files.Directory, StorageNode.Options with { NotedKind = 0 });
        Assert.That(recovered.NotedIndexes.Single(), Is.EqualTo(2));
    }

    private static ReplicaFiles Open(FaultyDisk disk) => new("/data", "log", "snapshot", disk);
}
