using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The server's guarantees over the first generated schedules, each of which runs once for all properties. A property
/// names the rules (<see cref="SimulationException.Rule"/>) that make it up.
/// </summary>
public sealed class GuaranteeProperties
{
    // Each attempt runs a whole cluster.
    private const int ShrinkRuns = 40;

    private readonly Dictionary<ServerSchedule, RunResult> _results = [];

    private readonly ServerSchedule[] _schedules =
    [
        ServerScheduleGenerator.Generate(0), ServerScheduleGenerator.Generate(1, Features.All & ~Features.Groups),
        ServerScheduleGenerator.Generate(2),
    ];

    [Test]
    public void RepliesAreLinearizable() => Check("wrong reply", "extra reply", "wrong database");

    [Test]
    public void AWrite_TakesEffectAtMostOnce() =>
        Check("applied twice", "false refusal", "entry without request", "token runs twice");

    [Test]
    public void Exec_AbortsExactlyIfAWatchedKeyMayHaveChanged() => Check("missed change", "needless abort");

    [Test]
    public void Permissions_HoldInLogOrder() => Check("permission", "token of another");

    [Test]
    public void NoPushedElementIsLost() => Check("lost job", "lost element");

    [Test]
    public void SubscribersAndCaches_MissNothing() => Check("messages", "subscribers", "stale cache");

    [Test]
    public void ReplicasAndTheArchive_EqualTheHistory() =>
        Check("replicas differ", "options differ", "archive", "backup");

    [Test]
    public void RestoredFollowedAndMovedData_ArrivesWhole() => Check("restore", "source", "groups");

    [Test]
    public void NothingIsRepaired_WithoutCorruption() => Check("digests", "false damage");

    [Test]
    public void OnceFaultsEnd_EveryNodeServes() => Check("no service", "no reply", "no rest", "node stops");

    [Test]
    public void OnceClientsHaveLeft_NothingOfTheirsRemains() => Check("leak", "orphaned waiter");

    /// <summary>Any failure counts here, also one that no other property names.</summary>
    [Test]
    public void NoRuleIsBroken()
    {
        Check(_ => true);

        Assert.That(_schedules.Select(schedule => _results[schedule].Requests), Has.All.GreaterThan(100));
    }

    private void Check(params string[] rules) => Check(rule => rules.Contains(rule));

    private void Check(Predicate<string> counts)
    {
        (int next, int shrinks) = (0, 0);
        Arbitrary<ServerSchedule> schedules = Arb.From(
            Gen.Fresh(() => _schedules[next++]), schedule => schedule.Shorter().TakeWhile(_ => shrinks++ < ShrinkRuns));
        Property property = Prop.ForAll(schedules, schedule =>
        {
            if (!_results.TryGetValue(schedule, out RunResult? result))
                _results[schedule] = result = GeneratedRun.Run(schedule);

            return (result.Failure is null || !counts(result.Failure.Rule)).Label($"{result.Failure}");
        });
        FsCheck.Check.One(Config.QuickThrowOnFailure.WithMaxTest(_schedules.Length).WithReplay(1, 1), property);
    }
}
