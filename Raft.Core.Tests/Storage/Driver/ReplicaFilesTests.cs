using NUnit.Framework;
using Raft.Storage;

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

    private static ReplicaFiles Open(FaultyDisk disk) => new("/data", "log", "snapshot", disk);
}
