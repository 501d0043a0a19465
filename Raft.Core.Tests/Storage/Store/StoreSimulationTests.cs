using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>The store under generated faults, and the checker that judges it.</summary>
internal sealed class StoreSimulationTests
{
    private static IEnumerable<int> Seeds => Enumerable.Range(0, TestScale.Of(24))
        .Concat(Enumerable.Range(SuiteSeeds.Count, 100).Where(SuiteSeeds.RepeatsFaults).Take(6));

    private static IEnumerable<int> SeedsWithIndexes =>
        Enumerable.Range(0, TestScale.Of(16)).Select(seed => StoreWorld.FirstSeedWithIndexes + (2 * seed));

    [TestCaseSource(nameof(SeedsWithIndexes))]
    [LongInGate(DefaultCases = 2)]
    public void QueriesOfDifferentBuilds_EqualFullScans_UnderFaults(int seed) =>
        Assert.That(StoreWorld.Play(seed), Is.Null, $"to see the run: Raft.Core.Tests.dll store {seed}");

    [TestCaseSource(nameof(Seeds))]
    [LongInGate(DefaultCases = 3)]
    public void TransactionsUnderFaults_AreStrictlySerializable_AndFinish(int seed) =>
        Assert.That(StoreWorld.Play(seed), Is.Null, $"to see the run: Raft.Core.Tests.dll store {seed}");

    [TestCase("1", "2", new[] { 0, 1 }, null)]
    [TestCase("1", "1", new[] { 0, 1 }, "in the order of the commits it gives 2")]
    [TestCase("2", "1", new[] { 1, 0 }, "before a call that had ended earlier")]
    [TestCase("1", "3", new[] { 0, 0, 1 }, "twice")]
    [TestCase("1", "2", new[] { 0 }, "has written nothing")]
    public void TheChecker_AcceptsOnlyTheRightHistory(string first, string second, int[] marks, string? violation)
    {
        StoreCall[] calls =
        [
            new(0, 1, StorePrograms.Increment, began: 1) { Ended = 2, Outcome = first },
            new(1, 1, StorePrograms.Increment, began: 3) { Ended = 4, Outcome = second },
        ];

        Assert.That(() => StoreHistory.Check(calls, marks.Select(call => (call, 0L))),
            violation is null ? Throws.Nothing : Throws.Exception.With.Message.Contains(violation));
    }

    [TestCase(2, "", false)]
    [TestCase(2, "1", true)]
    [TestCase(9, "", true)]
    public void TheChecker_AcceptsAnOldValue_OnlyWhileTheWriteRuns(long writeEnded, string seen, bool isRight)
    {
        StoreProgram read = new("read", tables => $"{tables.Get("counters", "hot")}");
        StoreCall[] calls =
        [
            new(0, 1, StorePrograms.Increment, began: 1) { Ended = writeEnded, Outcome = "1" },
            new(1, 1, read, began: 3) { Ended = 4, Outcome = seen },
        ];

        Assert.That(() => StoreHistory.Check(calls, [(0, 0)]),
            isRight ? Throws.Nothing : Throws.InstanceOf<SafetyViolationException>());
    }
}
