using FsCheck;
using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The server's guarantees over a few generated schedules, each of which runs once for all properties. A property
/// names the rules (<see cref="SimulationException.Rule"/>) that make it up. The first schedule combines memory limits,
/// eviction, fatal entries, an outage and narrow links.
/// </summary>
public sealed class GuaranteeProperties
{
    private static readonly Gen<ScheduleShape>[] Shapes =
    [
        ScheduleShape.Short(Features.All & ~Features.Groups & ~Features.Upgrade & ~Features.ReplicaOf,
            Episode.LoseLeader, Episode.OverlapSnapshots, Episode.JobsThroughOutage, Episode.LargeValueOnNarrowLinks),
        ScheduleShape.Short(Features.ReplicaOf | Features.Upgrade | Features.Password | Features.RedisReplica,
            Episode.LoseLeader, Episode.InstallSnapshot, Episode.Disks),
        ScheduleShape.Short(Features.Subscribers | Features.TinyLimits | Features.RedisReplica | Features.LargeValues,
            Episode.OverlapSnapshots, Episode.LateFrames, Episode.SnapshotUnderClient, Episode.CleanStop),
    ];

    private readonly Dictionary<string, RunResult> _results = [];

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
    public void NoWaiterStaysBlocked_OnAKeyThatCouldServeIt() => Check("missed wake-up");

    [Test]
    public void SubscribersAndCaches_MissNothing() =>
        Check("messages", "order of arrival", "subscribers", "stale cache");

    [Test]
    public void ReplicasAndTheArchive_EqualTheHistory() =>
        Check("replicas differ", "options differ", "snapshot", "archive", "backup", "redis replica", "effects");

    [Test]
    public void RestoredFollowedAndMovedData_ArrivesWhole() => Check("restore", "source", "groups");

    [Test]
    public void NothingIsRepaired_WithoutCorruption() => Check("digests", "false damage");

    [Test]
    public void AHealthyMajority_Serves() => Check("not served", "needless error", "connection closed");

    [Test]
    public void OnceFaultsEnd_EveryNodeServes() => Check("no service", "no reply", "no rest", "node stops");

    [Test]
    public void OnceClientsHaveLeft_NothingOfTheirsRemains() => Check("leak", "orphaned waiter");

    /// <summary>Any failure counts here, also one that no other property names.</summary>
    [Test]
    public void NoRuleIsBroken()
    {
        Check(_ => true);

        Assert.That(_results.Values.Select(result => result.Requests), Has.Exactly(3).Items.And.All.GreaterThan(100));
    }

    private void Check(params string[] rules) => Check(rule => rules.Contains(rule));

    private void Check(Predicate<string> counts)
    {
        foreach ((int part, Gen<ScheduleShape> shapes) in Shapes.Index())
            ServerProperties.Of(shapes, RunOnce).Check(1, part, Violates);

        bool Violates(Exception failure) => counts(((SimulationException)failure).Rule);
    }

    private RunResult RunOnce(ServerSchedule schedule)
    {
        string text = schedule.ToString();
        return _results.TryGetValue(text, out RunResult? result) ? result : _results[text] = GeneratedRun.Run(schedule);
    }
}
