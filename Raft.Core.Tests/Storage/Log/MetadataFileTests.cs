using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>Tests term and vote without a log, whose syncs of the same directory would mask a missing one.</summary>
[TestFixture]
internal sealed class MetadataFileTests
{
    [Test]
    public void AVoteInANewFile_SurvivesAPowerCut()
    {
        FaultyDisk disk = new();
        Metadata voted;
        using (DataDirectory directory = DataDirectory.Open("/data", disk))
        {
            using MetadataFile file = MetadataFile.Open(directory);
            voted = file.Current with { Term = 3, VotedFor = 2 };
            file.Save(voted);
        }

        disk.Crash(CrashKind.Lost, new Random(1));
        using DataDirectory again = DataDirectory.Open("/data", disk);
        using MetadataFile found = MetadataFile.Open(again);
        Assert.That(found.Current, Is.EqualTo(voted));
    }

    [Test]
    public void AFileThatIsClosedOrHasFailed_IsNotReportedAsDamaged([Values] bool isClosed)
    {
        FaultyDisk disk = new();
        using MetadataFile file = MetadataFile.Open(DataDirectory.Open("/data", disk));
        disk["/data/raft.meta"].Corrupt(25);
        disk.FailAt = disk.Steps + 1;
        if (isClosed)
            file.Dispose();
        else
            Assert.Throws<StorageException>(() => file.Save(file.Current));

        file.Scrub();
        Assert.That(file.Damage, Is.Null);
    }

    [Test]
    public void ARepairAtOpen_WritesTheDamagedCopyFirst([Values(0, 4096)] int damagedAt)
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        MetadataFile.Open(directory).Dispose();
        disk["/data/raft.meta"].Corrupt(damagedAt + 25);
        int intactAt = 4096 - damagedAt;
        byte[] intact = disk["/data/raft.meta"].Content().AsSpan(intactAt, 4096).ToArray();

        disk.FailAt = disk.Steps + 3; // after one copy is written and synced
        Assert.Throws<StorageException>(() => MetadataFile.Open(directory));

        Assert.That(disk["/data/raft.meta"].Content().AsSpan(intactAt, 4096).ToArray(), Is.EqualTo(intact));
    }

    [Test]
    public void ADamagedFile_IsNotLeftOpen()
    {
        FaultyDisk disk = new();
        using DataDirectory directory = DataDirectory.Open("/data", disk);
        MetadataFile.Open(directory).Dispose();
        for (long offset = 25; offset < disk["/data/raft.meta"].Length; offset += 512)
            disk["/data/raft.meta"].Corrupt(offset);

        Assert.Throws<LogDamagedException>(() => MetadataFile.Open(directory));
        Assert.That(disk.OpenFiles, Is.Zero);
    }

    [Test]
    public void AClusterIdThatDoesNotFit_IsRefused()
    {
        FaultyDisk disk = new();
        using MetadataFile file = MetadataFile.Open(DataDirectory.Open("/data", disk));
        Metadata saved = file.Current with { ClusterId = new string('c', Metadata.MaxClusterIdLength) };
        file.Save(saved);
        Assert.That(() => file.Save(saved with { ClusterId = saved.ClusterId + "c" }),
            Throws.ArgumentException.With.Message.Contains("at most 32"));
        Assert.That(MetadataFile.Inspect(disk, "/data/raft.meta"), Is.EqualTo((saved, true)));
    }
}
