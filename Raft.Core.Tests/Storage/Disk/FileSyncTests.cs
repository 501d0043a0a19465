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

    [Test]
    [Platform(Exclude = "Win")]
    public void AMissingDirectory_CannotBeSynced()
    {
        using TemporaryDirectory temporary = new();
        Assert.That(() => new PosixDisk().SyncDirectory(temporary["missing"]),
            Throws.InstanceOf<IOException>().With.Message.Contains("opening the directory"));
    }
}
