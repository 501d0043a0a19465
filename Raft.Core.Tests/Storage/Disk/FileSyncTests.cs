using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Disk;

[TestFixture]
internal sealed class FileSyncTests
{
    [Test]
    public void BufferedBytes_AreWrittenBeforeTheSync()
    {
        using TemporaryDirectory temporary = new();
        using FileStream file = new(temporary["file"], FileMode.Create, FileAccess.Write, FileShare.ReadWrite);
        file.Write("buffered"u8);
        FileSync.Sync(file);
        Assert.That(RandomAccess.GetLength(file.SafeFileHandle), Is.EqualTo(8));
    }

    /// <summary>Linux refuses to sync /dev/null, with an error that FileStream.Flush(true) ignores.</summary>
    [Test]
    [Platform("Linux")]
    public void AFailedSync_IsAnError()
    {
        using FileStream file = new("/dev/null", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        Assert.That(() => FileSync.Sync(file), Throws.InstanceOf<IOException>().With.Message.Contains("fsync failed"));
        Assert.That(() => FileSync.SyncData(file.SafeFileHandle, file.Name), Throws.InstanceOf<IOException>());
    }

    /// <summary>The file system of /proc answers EINVAL, as some shared folders of virtual machines do.</summary>
    [Test]
    [Platform("Linux")]
    public void AFileSystemThatCannotSyncDirectories_IsTolerated() =>
        Assert.That(() => new PosixDisk().SyncDirectory("/proc"), Throws.Nothing);

    [Test]
    public void ADirectoryWithARelativePath_IsCreated()
    {
        string parent = $"relative-{Guid.NewGuid():N}";
        new PosixDisk().CreateDirectory(Path.Combine(parent, "node"));
        bool exists = Directory.Exists(Path.Combine(parent, "node"));
        Directory.Delete(parent, recursive: true);
        Assert.That(exists);
    }

    [Test]
    [Platform(Exclude = "Win")]
    public void AMissingDirectory_CannotBeSynced()
    {
        using TemporaryDirectory temporary = new();
        Assert.That(() => new PosixDisk().SyncDirectory(temporary["missing"]),
            Throws.InstanceOf<IOException>().With.Message.Contains("opening the directory"));
    }
}
