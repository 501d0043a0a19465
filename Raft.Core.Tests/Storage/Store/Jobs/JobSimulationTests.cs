using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Queues, schedules and locks under generated faults.</summary>
internal sealed class JobSimulationTests
{
    private static IEnumerable<int> Seeds => Enumerable.Range(0, TestScale.Of(24));

    [TestCaseSource(nameof(Seeds))]
    [LongInGate(DefaultCases = 3)]
    public void JobsOccurrencesAndFences_KeepTheirRules_UnderFaults(int seed) =>
        Assert.That(JobWorld.Play(seed), Is.Null, $"to see the run: Raft.Core.Tests.dll jobs {seed}");
}
