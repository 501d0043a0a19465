using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Disk;

namespace Raft.Core.Tests.Storage.Disk;

/// <summary>A replaced snapshot is freed in steps, unless it can still be read.</summary>
[Platform("Linux")]
[NonParallelizable] // another test's child process briefly inherits all open files
internal sealed class GradualRemovalTests
{
    private const long Length = 3 * GradualRemoval.Step;

    private TemporaryDirectory _directory = null!;

    private string Snapshot => Path.Combine(_directory.Path, "dump.rdb");

    private string Former => Snapshot + ".former";

    [SetUp]
    public void Write()
    {
        _directory = new TemporaryDirectory();
        File.WriteAllBytes(Snapshot, new byte[Length]);
    }

    [TearDown]
    public void Delete() => _directory.Dispose();

    [Test]
    public void AnUnusedFileIsTruncatedInSteps()
    {
        Assert.That(Remove(), Is.True);
        Assert.That(Directory.GetFiles(_directory.Path), Is.Empty);
    }

    [Test]
    public void ADeletedFileLeavesNothing_AndItsReaderSeesAllOfIt([Values] bool isOpen)
    {
        using FileStream? reader = isOpen ? File.OpenRead(Snapshot) : null;

        FileSync.DeleteGradually(Snapshot, Former);

        Assert.That(Directory.GetFiles(_directory.Path), Is.Empty);
        Assert.That(reader?.Length, Is.EqualTo(isOpen ? Length : null));
    }

    [Test]
    public void AFileWhoseReplacementFailedStaysIntact()
    {
        Assert.That(GradualRemoval.Begin(Snapshot, Former)!.End(), Is.False);
        Assert.That(Directory.GetFiles(_directory.Path), Is.EqualTo(new[] { Snapshot }));
        Assert.That(new FileInfo(Snapshot).Length, Is.EqualTo(Length));
    }

    [Test]
    public void TheTargetOfASymbolicLinkStaysIntact()
    {
        File.Move(Snapshot, Snapshot + ".elsewhere");
        File.CreateSymbolicLink(Snapshot, Snapshot + ".elsewhere");
        Assert.That(GradualRemoval.Begin(Snapshot, Former), Is.Null);
    }

    [Test]
    public void AStoreKeepsOneFile_AndRemovesLeftoversOfAKilledNode()
    {
        File.WriteAllBytes(Snapshot + ".former.taken.tmp", new byte[Length]);
        using DataDirectory directory = DataDirectory.Open(_directory.Path, new PosixDisk());
        using SnapshotStore store = SnapshotStore.Open(directory, "dump.rdb");
        Assert.That(Directory.GetFiles(_directory.Path, "dump.rdb*"), Is.EqualTo(new[] { Snapshot }));
        for (int index = 1; index <= 2; index++)
        {
            using SnapshotStream next = store.Create(new EntryId(1, index));
            next.Write(new byte[Length + index]);
            next.Commit(0);
            Assert.That(Directory.GetFiles(_directory.Path, "dump.rdb*"), Is.EqualTo(new[] { Snapshot }));
            Assert.That(new FileInfo(Snapshot).Length, Is.EqualTo(Length + index));
        }
    }

    [Test]
    public void AFileThatIsBeingCopiedStaysWhole()
    {
        using FileStream copying = File.OpenRead(Snapshot);
        Assert.That(Remove(), Is.False);
        Assert.That(copying.Length, Is.EqualTo(Length));
    }

    [Test]
    public void AFileWithAnotherHardLinkStaysIntact()
    {
        ExternalProcess.Run("/bin/ln", Snapshot, Snapshot + ".kept");

        Assert.That(Remove(), Is.False);
        Assert.That(new FileInfo(Snapshot + ".kept").Length, Is.EqualTo(Length));
    }

    [Test]
    public void AnotherFileAtThePathOfTheLink_IsNotTakenForIt()
    {
        File.WriteAllText(Former, "other");
        Assert.That(GradualRemoval.Begin(Snapshot, Former), Is.Null);
    }

    private bool Remove()
    {
        GradualRemoval removal = GradualRemoval.Begin(Snapshot, Former)!;
        File.Delete(Snapshot);
        return removal.End();
    }
}
