using System.Diagnostics;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage;

/// <summary>A replaced snapshot is freed in steps, unless somebody can still read it.</summary>
[Platform("Linux")]
[NonParallelizable] // a process that another test starts has all open files for a moment
internal sealed class GradualRemovalTests
{
    private const long Length = 3 * GradualRemoval.Step;

    private TemporaryDirectory _directory = null!;

    private string Snapshot => Path.Combine(_directory.Path, "dump.rdb");

    [SetUp]
    public void Write()
    {
        _directory = new TemporaryDirectory();
        File.WriteAllBytes(Snapshot, new byte[Length]);
    }

    [TearDown]
    public void Delete() => _directory.Dispose();

    [Test]
    public void AFileThatNobodyHasGoesInSteps() => Assert.That(Remove(), Is.True);

    [Test]
    public void AFileThatIsBeingCopiedStaysWhole()
    {
        using FileStream copying = File.OpenRead(Snapshot);
        Assert.That(Remove(), Is.False);
        Assert.That(copying.Length, Is.EqualTo(Length));
    }

    [Test]
    public void AFileWithAnotherNameStaysWhole()
    {
        using (Process link = Process.Start("ln", [Snapshot, Snapshot + ".kept"]))
            link.WaitForExit();

        Assert.That(Remove(), Is.False);
        Assert.That(new FileInfo(Snapshot + ".kept").Length, Is.EqualTo(Length));
    }

    private bool Remove()
    {
        using var file = File.OpenHandle(Snapshot, share: FileShare.ReadWrite | FileShare.Delete);
        File.Delete(Snapshot);
        return GradualRemoval.Close(file);
    }
}
