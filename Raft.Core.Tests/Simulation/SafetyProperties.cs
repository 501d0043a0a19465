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

    private readonly Dictionary<string, ScheduleOutcome> _outcomes = [];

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
    public void ReadsAreLinearizable()
    {
        Check(nameof(ReadRules.Releasing), nameof(ReadRules.Granting), nameof(ReadRules.Answering));

        Assert.That(_outcomes.Values.Count(outcome => outcome.StaleReads > 0), Is.GreaterThan(Count / 10),
            "schedules in which a deposed leader gets a read");
    }

    /// <summary>Any failure counts here, also one that no other property names.</summary>
    [Test]
    public void ClusterIsSafeUnderFaultsAndLiveAfterThem() => Check(_ => true);

    private void Check(params string[] checks) =>
        Check(failure => failure is SafetyViolationException violation && checks.Contains(violation.Check));

    private void Check(Predicate<Exception> violates)
    {
        ScheduleGenerator.Property(RunOnce).Check(Count, counts: violates);
        Assert.That(_outcomes, Has.Count.GreaterThanOrEqualTo(Count), "the schedules differ");
    }

    private Exception? RunOnce(Schedule schedule)
    {
        string text = schedule.ToString();
        return (_outcomes.GetValueOrDefault(text) ?? (_outcomes[text] = schedule.Run())).Failure;
    }
}
