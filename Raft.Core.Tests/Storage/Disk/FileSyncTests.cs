using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Disk;

[TestFixture]
internal sealed class FileSyncTests
{
    [Test]
    public void Buffered_bytes_are_written_before_the_sync()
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
    public void A_failed_sync_is_an_error()
    {
        using FileStream file = new("/dev/null", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        Assert.That(() => FileSync.Sync(file), Throws.InstanceOf<IOException>().With.Message.Contains("fsync failed"));
        Assert.That(() => FileSync.SyncData(file.SafeFileHandle, file.Name), Throws.InstanceOf<IOException>());
    }

    [Test]
    [Platform(Exclude = "Win")]
    public void A_missing_directory_cannot_be_synced()
    {
        using TemporaryDirectory temporary = new();
        Assert.That(() => new PosixDisk().SyncDirectory(temporary["missing"]),
            Throws.InstanceOf<IOException>().With.Message.Contains("opening the directory"));
    }
}
