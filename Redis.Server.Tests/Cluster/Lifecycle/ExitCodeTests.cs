using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;
using Redis.Server.Runtime;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>The exit codes of rare failures, by which a supervisor decides whether to restart a node.</summary>
internal sealed class ExitCodeTests
{
    [TestCase(true, ExpectedResult = ExitCode.OutOfMemory)]
    [TestCase(false, ExpectedResult = ExitCode.DataDamaged)]
    public int? ARefusedSnapshot_IsDamageUnlessMemoryIsShort(bool lacksMemory)
    {
        Exception cause = lacksMemory ? new InsufficientMemoryException() : new FormatException();
        return NodeProcess.ExitCodeOf(new SnapshotRefusedException("dump.rdb", "cannot be loaded", "", cause));
    }

    [Test]
    public void OtherFailures_HaveACodeUnlessTheyAreBugs()
    {
        Assert.That(NodeProcess.ExitCodeOf(new IOException()), Is.EqualTo(ExitCode.DirectoryUnusable));
        Assert.That(NodeProcess.ExitCodeOf(new UnauthorizedAccessException()), Is.EqualTo(ExitCode.DirectoryUnusable));
        Assert.That(NodeProcess.ExitCodeOf(new RestartException()), Is.EqualTo(ExitCode.MustRestart));
        Assert.That(NodeProcess.ExitCodeOf(new InvalidOperationException()), Is.Null);
    }
}
