using NUnit.Framework;
using Redis.Server.Frontend.Connections;

namespace Redis.Server.Tests.Cluster.Limits;

[Platform("Linux")]
[Category("Long")]
[NonParallelizable] // the limit is the process's, and a node of another fixture would raise it
internal sealed class OpenFilesTests
{
    [Test]
    public void ATypicalSoftLimit_IsRaisedToTheHardLimit()
    {
        if (InstalledProgram.Find("prlimit") is not { } program)
        {
            Assert.Ignore("prlimit is not installed.");
            return;
        }

        long most = OpenFiles.RaiseLimit();
        string[] arguments = ["--pid", $"{Environment.ProcessId}", $"--nofile={most - 1}:"];
        ExternalProcess.Run(program, arguments);
        Assert.That(Limits(), Does.Match($"Max open files +{most - 1} +{most} "));
        Assert.That(OpenFiles.RaiseLimit(), Is.EqualTo(most));
        Assert.That(Limits(), Does.Match($"Max open files +{most} +{most} "));
    }

    private static string Limits() => File.ReadAllText("/proc/self/limits");
}
