using FsCheck;
using FsCheck.Fluent;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>A stretch of faults in a schedule. <see cref="ServerScheduleGenerator"/> has their steps.</summary>
internal enum Episode
{
    CleanStop,
    LoseLeader,
    InstallSnapshot,
    OverlapSnapshots,
    LateFrames,
    Lag,
    LoseMajority,
    Disks,
    Restart,
    Links,
    Settings,
    ReplaceNode,
    RollingRestart,
    Administer,
    Transfer,
    JobsOfDepartingWorkers,
    WritesBeforeExec,
    SnapshotUnderClient,
    ReadThatNeedsAnEntry,
    WaitWithoutMajority,
    NearMisses,
    JobsThroughOutage,
    PublishAfterSubscribe,
    LargeValueOnNarrowLinks,
    CommitAtFollower,
    ReadsAtDeposedLeader,
    UncommittedEntries,
    JobsInSnapshot,
    Limp,
    ElectOnSlowDisks,
    FailBehindProxy,
    FailAgain,
    MoveAgain,
}

/// <summary>What FsCheck decides about a schedule.</summary>
/// <param name="Seed">Decides the rest: the cluster's settings, each request, and all latencies.</param>
/// <param name="Features">What the run may use.</param>
/// <param name="Episodes">In their order.</param>
/// <param name="Clients">How many send the general workload.</param>
/// <param name="Pipeline">The most requests that a client sends at a time.</param>
/// <param name="TrafficPercent">How often clients act, relative to the usual.</param>
/// <param name="DamagesDisks">Whether bits flip during a last episode, and a file is lost after it.</param>
internal sealed record ScheduleShape(
    int Seed, Features Features, Episode[] Episodes, int Clients, int Pipeline, int TrafficPercent, bool DamagesDisks)
{
    // Features and RepeatsFaults bring these episodes themselves.
    private static readonly Episode[] Drawn =
    [
        .. Enum.GetValues<Episode>().Except([Episode.RollingRestart, Episode.Administer, Episode.FailBehindProxy,
            Episode.FailAgain, Episode.MoveAgain]),
        Episode.LoseLeader, Episode.InstallSnapshot,
    ];

    // Some runs have few features and some have most, since one feature may hide another's faults. Several groups are
    // rarer, because they rule out databases, most transactions and REPLICAOF.
    private static readonly Gen<Features> SomeFeatures =
        from percent in Gen.Choose(10, 79)
        from chosen in Gen.CollectToArray(Swarm.Each, feature => Gen.Choose(0, feature == Features.Groups ? 249 : 99)
            .Select(draw => draw < percent ? feature : Features.None))
        select chosen.Aggregate(Features.None, (all, one) => all | one);

    /// <summary>A run repeats a few kinds of episodes, so that each also meets its own aftermath.</summary>
    public static Gen<ScheduleShape> Any { get; } =
        from seed in ScheduleProperty.Seeds
        from features in SomeFeatures
        from kinds in Gen.Choose(2, 4).SelectMany(count => Gen.Elements(Drawn).ArrayOf(count))
        from episodes in Gen.Choose(3, 8).SelectMany(count => Gen.Elements(kinds).ArrayOf(count))
        from clients in Gen.Choose(3, 11)
        from pipeline in Gen.Elements(1, 4, 8, 16)
        from traffic in Gen.Elements(30, 100, 100)
        from damagesDisks in Gen.Elements(true, false, false)
        select new ScheduleShape(seed, features, episodes, clients, pipeline, traffic, damagesDisks);

    /// <summary>Whether further episodes disturb the recovery from a fault, and clients repeat their WATCH.</summary>
    public bool RepeatsFaults { get; init; }

    /// <summary>The shape that <c>simulate</c> runs for a seed.</summary>
    public static ScheduleShape Of(int seed) =>
        Any.Sample(1, new Rnd((ulong)Swarm.RandomOf(seed, purpose: 1).NextInt64()), 100)[0] with { Seed = seed };

    /// <summary>Shapes with little traffic, and with exactly these features and episodes.</summary>
    public static Gen<ScheduleShape> Short(Features features, params Episode[] episodes) =>
        from shape in Any
        from order in Gen.Shuffle(episodes)
        select shape with { Features = features, Episodes = order, TrafficPercent = 10, DamagesDisks = false };
}
