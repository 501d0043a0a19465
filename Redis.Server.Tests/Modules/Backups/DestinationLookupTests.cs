using NUnit.Framework;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A node asks at its start whether backup-to is a program, but does not depend on an answer.</summary>
internal sealed class DestinationLookupTests
{
    [TestCase(true, 0, true)]
    [TestCase(true, 500, true)]
    [TestCase(false, 0, false)]
    [TestCase(true, 3_600_000, false)]
    public void StorageThatDoesNotAnswer_CountsAsADirectory(bool isFile, int delay, bool expected)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        bool? isProgram = null;
        cluster[1].Post(() => BackgroundThread.Start("start", () => isProgram = BackupsModule.IsProgram("store", _ =>
        {
            Platform.Sleep(delay);
            return isFile;
        })));

        cluster.RunFor(1100);

        Assert.That(isProgram, Is.EqualTo(expected));
    }
}
