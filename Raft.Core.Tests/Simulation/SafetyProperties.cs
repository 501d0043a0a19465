using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

/// <summary>
/// Raft's safety properties (Raft paper, figure 3) over generated schedules, each of which runs once for all
/// properties. This gives feedback within seconds after a change to the algorithm, and for each mutant in mutation
/// testing. <see cref="SimulationProperties"/> finds deeper bugs.
/// </summary>
public sealed class SafetyProperties
{
    private const int Count = 100;

    private readonly Dictionary<string, Exception?> _failures = [];

    [Test]
    public void ElectionSafety() => Check(nameof(VoteRules.Persisting), nameof(VoteRules.Elected));

    /// <summary>Raft.Core asserts this itself, before the simulator can see a truncation.</summary>
    [Test]
    public void LeaderAppendOnly() => Check(failure =>
        failure is SafetyViolationException { Check: nameof(LogRules.Discarding) }
        || failure.Message.Contains("Leader Append-Only", StringComparison.Ordinal));

    [Test]
    public void LogMatching() => Check(nameof(LogRules.Appending));

    [Test]
    public void LeaderCompleteness() => Check(nameof(CommitLedger.CheckLeaderComplete), nameof(LogRules.Truncating));

    [Test]
    public void StateMachineSafety() =>
        Check(nameof(CommitLedger.Committing), nameof(CommitLedger.Applying), nameof(CommitLedger.Installing));

    [Test]
    public void ReadsAreLinearizable() => Check(nameof(ReadRules.Releasing), nameof(ReadRules.Answering));

    /// <summary>Any failure counts here, also one that no other property names.</summary>
    [Test]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem() => Check(_ => true);

    private void Check(params string[] checks) =>
        Check(failure => failure is SafetyViolationException violation && checks.Contains(violation.Check));

    private void Check(Predicate<Exception> violates)
    {
        ScheduleGenerator.Property(RunOnce).Check(Count, counts: violates);
        Assert.That(_failures, Has.Count.GreaterThanOrEqualTo(Count), "the schedules differ");
    }

    private Exception? RunOnce(Schedule schedule)
    {
        string text = schedule.ToString();
        return _failures.TryGetValue(text, out Exception? failure) ? failure : _failures[text] = schedule.Run().Failure;
    }
}
