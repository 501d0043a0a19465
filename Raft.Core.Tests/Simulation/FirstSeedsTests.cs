using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// Runs the first schedules without shrinking. This gives feedback within seconds after a change to the algorithm, and
/// for each mutant in mutation testing. <see cref="SimulationProperties"/> finds deeper bugs.
/// </summary>
public sealed class FirstSeedsTests
{
    private const int Seeds = 100;

    [Test]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem()
    {
        for (int seed = 0; seed < Seeds; seed++)
            Assert.That(ScheduleGenerator.Generate(seed).Run().Failure, Is.Null, $"seed {seed}");
    }
}
