using FsCheck;
using FsCheck.Fluent;
using static Raft.Core.Tests.Harness.Grammar;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The FsCheck generators of a schedule's settings and steps. Each schedule has a subset of the kinds of fault, because
/// many different mixes reach more corner cases than runs in which every fault occurs at once.
/// </summary>
internal sealed class ScheduleGenerator(SimulationSettings settings, bool repeatsFaults)
{
    /// <summary>The clock drift, in permille, that a lease margin of a quarter tolerates.</summary>
    private const int LeaseDrift = 140;

    private const string Recover = "heal; resume all; restart all";

    private static readonly string Drift = $"clock leader {1000 - LeaseDrift}; clock followers {1000 + LeaseDrift}";

    private static readonly Gen<string> Wait = Text(
        $"run {Pick(Between(0, 3), Between(1, 10), Between(10, 40), Between(40, 200), Between(150, 400))}");

    private static readonly Gen<string> AnyLeader = Pick("leader", "leader", "stale");

    private static readonly Gen<string> Mixture = Text($"""
        spares={Pick(0, 1, 1, 2, 3)} tick={Pick(5, 10, 20)} lazyticks={Pick(0, 0, 1)}
        idleheartbeat={Pick(0, 0, 50, 200, 1000)} clockdrift={Pick(0, 0, 50, 300)}
        maxdelay={Pick(1, 3, 10, 30)} slowchance={Pick(0, 0, 20, 100)} slowdelay={Pick(100, 300, 600)}
        drop={Pick(0, 0, 20, 100, 250)} duplicate={Pick(0, 50, 200)} echo={Pick(0, 0, 20, 100)}
        rate={Pick(0, 0, 0, 20, 100)} pipelinedepth={Pick(0, 0, 3, 40)}
        maxsync={Pick(0, 1, 5, 20)} slowsyncchance={Pick(0, 20, 100)} slowsync={Pick(50, 150, 400)}
        applylag={Pick(0, 0, 5, 30)} snapshotevery={Pick(0, 0, 3, 10, 30)} snapshottime={Pick(0, 5, 50)}
        snapshotsdiffer={Pick(0, 1)} chunkbytes={Pick(32, 64, 200, 1000)} chunksinflight={Pick(0, 1, 2)}
        writes={Pick(0, 20, 100, 300)} reads={Pick(0, 20, 100)} eagerreads={Pick(0, 1)} stalereads={Pick(0, 1, 1)}
        maxappendentries={Pick(0, 0, 1, 3)} maxappendsinflight={Pick(0, 1, 3)} maxappendbytes={Pick(0, 0, 16, 100)}
        maxunappliedbytes={Pick(0, 1, 64, 200)} maxuncommittedbytes={Pick(0, 0, 64, 200)}
        keptentries={Pick(0, 2, 10, 10_000)} staydown={Pick(0, 0, 1, 3)} leasereads={Pick(0, 0, 1)}
        announcements={Pick(0, 300, 1000)} prioritystep={Pick(0, 0, 10, 50)}
        """);

    /// <summary>Schedules for FsCheck. They shrink to fewer steps, smaller numbers and simpler settings.</summary>
    public static Arbitrary<Schedule> Arbitrary { get; } = Schedules(repeatsFaults: false);

    /// <summary>Schedules in which further faults hit the recovery from an earlier one.</summary>
    private static Arbitrary<Schedule> WithRepeatedFaults { get; } = Schedules(repeatsFaults: true);

    private static Gen<SimulationSettings> Settings =>
        from seed in ScheduleProperty.Seeds
        from voters in Gen.Elements(1, 2, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
        from witnesses in voters < 3 ? Gen.Constant(0) : Gen.Elements(0, 0, 0, 1, (voters - 1) / 2)
        from words in Mixture
        let drawn = SimulationSettings.Parse(words.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries))
        select drawn with
        {
            Seed = seed,
            Voters = voters,
            Witnesses = witnesses,
            ClockDrift = drawn.LeaseReads == 0 ? drawn.ClockDrift : Math.Min(drawn.ClockDrift, LeaseDrift),
        };

    private Gen<string> Steps =>
        from faults in Gen.SubListOf(Faults)
        from steps in Sequence(
            Text($"run {Pick(0, 150, 300)}"),
            Maybe(settings.Voters >= 3 ? 50 : 0, Text($"run {Between(150, 300)}; {Depose}")),
            Repeat(5, 36, Sequence(Wait, Pick([Propose, Read, .. faults, .. Relapses]))),
            Ending)
        select steps;

    private Gen<string>[] Relapses => repeatsFaults ? [Relapse, Relapse, Relapse] : [];

    /// <summary>A restart, an election or a snapshot transfer, and more faults at the stages that follow.</summary>
    private Gen<string> Relapse => Sequence(
        Pick(
            Text($"{Crash}; until Following 300"),
            Text($"{Pick("isolate leader", "crash leader 1")}; until {Pick("Campaigning", "Leading")} 500"),
            SnapshotTransfer),
        Repeat(1, 3, Text($"run {Between(0, 5)}; {NextFault}; until {Pick([.. LaterStages])} 300")),
        Recover);

    private static IEnumerable<string> LaterStages =>
        Enum.GetNames<RecoveryStage>().Except([nameof(RecoveryStage.Starting)]);

    private Gen<string> SnapshotTransfer =>
        from node in Any
        from steps in Text($"""
            isolate {node}; propose leader 5; run {Between(20, 80)}; snapshot all; run {Between(5, 60)}; heal;
            send leader {node}; until {Pick("SendingSnapshot", "InstallingSnapshot", "InstallingSnapshot")} 300
            """)
        select steps;

    private Gen<string> NextFault => Pick(
        Text($"crash {Pick("recovering", "recovering", "leader", Any)} {Pick(0, 1, 100)}; restart all"),
        Text($"crashat recovering {Between(1, 6)}; run {Between(1, 20)}; restart all"),
        Text($"heal; {Pick("isolate", "deafen")} recovering"),
        Text($"campaign {Pick("recovering", Any)}"),
        Text($"propose leader 2; run {Between(2, 20)}; snapshot {Pick("leader", "all")}; send leader {Any}"));

    private Gen<string>[] Faults =>
    [
        Crash, Disk, Clock, Members, Members, Snapshot, TakeVote, StaleLeader, DeafTransfer, Usurp, Depose,
        LostQuestion, Newcomer, LostChange,
        Text($"crashat {Node} {Between(1, 12)}; {Later}; restart all"),
        Text($"crash all {Pick(0, 0, 1, 100)}; {Later}; restart all"),
        Text($"wipe {Node}; {Later}; restart all"),
        Text($"pause {Node}; {Later}; resume all"),
        Text($"cut {Node} {Any}; {Later}; heal"),
        Text($"isolate {Node}; {Later}; heal"),
        Text($"split {SomeUpTo(settings.Voters + settings.Spares)}; {Later}; heal"),
        Text($"disconnect all leader"),
        Text($"transfer {Pick("leader", "stale")} {Pick(0, Any, Any)}"),
        Text($"campaign {Node}"),
        Text($"send {AnyLeader} {Any}"),
    ];

    private Gen<string> Ending =>
        Maybe(settings is { Spares: > 0, Voters: >= 3 } ? 20 : 0, MissChanges,
        Maybe(settings is { Voters: >= 5, LeaseReads: 0 } ? 30 : 0, AskStaleSide,
        Maybe(settings is { Voters: 3, LeaseReads: not 0 } ? 80 : 0, AnswerLate,
        Maybe(settings.Spares > 0 ? 50 : 0, ReplaceVoters))));

    private bool HasLeases => settings.LeaseReads != 0;

    private Gen<string> Any => Between(1, settings.Voters + settings.Spares);

    private Gen<string> Voter => Between(1, settings.Voters);

    private Gen<string> Spare => Between(settings.Voters + 1, settings.Voters + Math.Max(1, settings.Spares));

    private Gen<string> Node => field ??= Pick("leader", "leader", "follower", Any, Any, Any);

    /// <summary>What happens before a fault ends.</summary>
    private Gen<string> Later =>
        field ??= Sequence(Wait, Maybe(50, Sequence(Pick(Propose, Read, Snapshot, Members, Wait), Wait)));

    private Gen<string> Propose => Text($"propose {Pick("leader", "leader", "stale", "all", Any)} {Pick(1, 1, 2, 5)}");

    private Gen<string> Read => Text($"read {Pick("leader", "stale", "all", "all", Any)}");

    private Gen<string> Snapshot => Text($"snapshot {Pick("leader", "all", Any)}");

    private Gen<string> Members => Maybe(settings.Spares > 0 ? 60 : 0,
        Text($"{OrLearner("add")} {AnyLeader} {Spare}"), Text($"remove {AnyLeader} {Pick("leader", Any, Any)}"));

    private Gen<string> Crash =>
        from node in Node
        let again = Pick("all", node is "leader" or "follower" ? "all" : node)
        from steps in Text($"crash {node} {Pick(0, 0, 1, 3, 100)}; {Later}; restart {again}")
        select steps;

    private Gen<string> Disk => Pick(
        Text($"stall {Node} {Pick(50, 200, 500)}"), Text($"stalled {Node}"), Text($"fail {Node}; {Later}; restart all"),
        Text($"damage {Node}"), Text($"crash {Node} 1; restart all"));

    private Gen<string> ClockRate =>
        HasLeases ? Pick(1000 - LeaseDrift, 1000 + LeaseDrift) : Pick(200, 700, 1000, 1500, 3000);

    private Gen<string> Clock =>
        Pick(Text($"clock {Node} {ClockRate}"), Text($"jump {Node} {Pick(-100_000, -50, 50, 100_000)}"));

    /// <summary>An operator demotes a voter, and may promote it again.</summary>
    private Gen<string> TakeVote =>
        from voter in Pick("leader", Any, Any)
        from steps in Text($"""
            {OrLearner("demote")} {AnyLeader} {voter}; {Later};
            {Maybe(40, "voter", "promote")} leader {(voter == "leader" ? Any : voter)}
            """)
        select steps;

    /// <summary>A partitioned leader keeps getting requests while the others may elect a new one.</summary>
    private Gen<string> StaleLeader => Text($"""
        {Maybe(40, "pause", "isolate")} leader; {Maybe(50, Text($"propose leader {Between(1, 3)}"))};
        run {Between(80, 350)}; propose leader 1; run {Between(5, 30)}; resume all; read stale; {Later}; heal
        """);

    /// <summary>A leader transfers leadership, does not learn of its successor, and keeps getting requests.</summary>
    private Gen<string> DeafTransfer => Text($"""
        run {Between(20, 200)}; deafen leader; transfer leader 0; run {Between(3, 30)}; propose leader 1;
        run {Between(3, 30)}; read stale; {Later}; heal
        """);

    /// <summary>
    /// A leader is isolated or paused while the others, possibly restarted, elect a new one as early as allowed. Then
    /// the old leader gets requests.
    /// </summary>
    private Gen<string> Usurp => Text($"""
        {Maybe(HasLeases ? 50 : 0, Text($"{Drift}; run {Between(20, 200)}"))}; {Maybe(30, "pause", "isolate")} leader;
        {Maybe(50, "crash followers 100; restart all")}; run {Pick(Between(0, 20), Between(60, 120))};
        {Repeat(1, 4, Text($"campaign {Pick("followers", "follower", Any)}; run {Between(2, 8)}"))};
        propose leader 1; run {Between(2, 8)}; resume all; read stale; {Later}; heal
        """);

    /// <summary>
    /// A leader's clock almost stops, so it leads on long after the others have replaced it. The replies to its last
    /// round may reach it only then. Leases do not allow such a clock.
    /// </summary>
    private Gen<string> Depose => HasLeases ? Usurp : Text($"""
        clock leader 100; read leader; {Pick("isolate leader", "split leader,follower", "clog leader; run 1")};
        disconnect all leader; campaign {Voter}; {Repeat(2, 5, Text($"run {Between(20, 90)}; propose leader 1"))};
        run {Between(5, 60)}; read all; {Pick("heal", Wait)}; run {Between(1, 10)}; clock all 1000; heal
        """);

    /// <summary>A follower's read index request is lost, or answered only after the follower has restarted.</summary>
    private Gen<string> LostQuestion =>
        from node in Any
        from steps in Text($"""
            {Maybe(50, $"cut {node} leader")}; read {node}; run {Between(0, 12)};
            {Maybe(60, Text($"crash {node} 100; propose leader 1; restart {node}; run {Between(5, 60)}"))};
            heal; propose leader 1; run {Between(2, 30)}; read {node}
            """)
        select steps;

    /// <summary>A non-voter joins and is wiped or lost before its promotion.</summary>
    private Gen<string> Newcomer =>
        from spare in Spare
        let fault = Pick(
            Text($"{Pick($"wipe {spare}", $"crash {spare} 100")}; run {Between(0, 60)}; restart {spare}"),
            Text($"cut {spare} leader; run {Between(20, 120)}; heal"))
        from steps in Text($"""
            {OrLearner("add")} leader {spare}; run {Between(0, 15)}; {fault}; run {Between(0, 30)}; propose leader 1
            """)
        select steps;

    /// <summary>A partly partitioned leader changes the membership and then is unavailable for a while.</summary>
    private Gen<string> LostChange => Text($"""
        cut leader {Any}; cut leader {Any}; {Members}; run {Between(0, 10)}; crash leader {Pick(0, 1, 100)}; {Later};
        heal; restart all
        """);

    /// <summary>
    /// A follower is partitioned together with its leader, and the others elect a new leader and write. Then the
    /// follower of the stale leader gets a read (thesis, section 6.4).
    /// </summary>
    private Gen<string> AskStaleSide => Text($"""
        {Recover}; run {Between(150, 400)}; split leader,follower;
        {Repeat(1, 3, Text($"campaign {Voter}; run {Between(4, 30)}"))};
        propose leader 1; run {Between(3, 40)}; read all; run {Between(3, 30)}; heal
        """);

    /// <summary>
    /// Two voters with fast clocks time out on a leader with a slow clock. One campaigns. The other hears from the
    /// leader again, which renews the lease, before it hears from the candidate.
    /// </summary>
    private static Gen<string> AnswerLate => Text($"""
        {Recover}; {Drift}; run {Between(150, 400)}; isolate leader; run {Between(82, 96)}; campaign {Between(2, 3)};
        run {Between(1, 4)}; clog follower; campaign follower; run {Between(1, 5)};
        join leader follower; join follower leader; run {Between(5, 24)}; heal;
        {Repeat(3, 3, Text($"run {Between(1, 4)}; read stale"))}
        """);

    /// <summary>
    /// At the end, a voter misses the addition of one voter and the removal of another, and the leader may stay down.
    /// The rest must elect a leader despite that voter's outdated configuration (thesis, section 4.2.2).
    /// </summary>
    private Gen<string> MissChanges => Sequence(
        Text($"{Recover}; run {Between(200, 500)}; isolate follower"),
        Repeat(1, 2, Text($"""
            {OrLearner("add")} leader {Spare}; run {Between(60, 300)};
            remove leader {Pick("leader", Any)}; run {Between(30, 150)}
            """)));

    /// <summary>
    /// All spare nodes replace some number of voters while the leader or one of the spares is briefly unavailable
    /// (thesis, section 4.3).
    /// </summary>
    private Gen<string> ReplaceVoters
    {
        get
        {
            int[] spares = [.. Enumerable.Range(settings.Voters + 1, settings.Spares)];
            Gen<string> fault =
                from hit in Pick("leader", settings.Voters + 1, "follower", Voter)
                from steps in Text($"""
                    run {Pick(Between(0, 4), Between(3, 40), Between(80, 300))}; propose all 1;
                    {Pick("isolate", "pause", "deafen", "campaign")} {hit};
                    {Maybe(40, Text($"crash {hit} {Pick(0, 1, 100)}"))};
                    run {Pick(Between(0, 10), Between(80, 300))}; {Maybe(60, Recover)}
                    """)
                select steps;
            return Sequence([
                Text($"{Recover}; run {Between(200, 500)}"),
                .. spares.Select(spare => Text($"learner leader {spare}; run {Between(30, 200)}")),
                Text($"replace leader {string.Join(',', spares)} {SomeUpTo(settings.Voters)}"),
                Repeat(1, 3, fault)]);
        }
    }

    /// <summary>That these schedules break no rule.</summary>
    public static ScheduleProperty<Schedule> Property(Func<Schedule, Exception?> run, bool repeatsFaults = false) =>
        new(repeatsFaults ? WithRepeatedFaults : Arbitrary, run, "replay")
        {
            RuleOf = failure => (failure as SafetyViolationException)?.Check,
        };

    /// <summary>The schedule of one seed, for runs without FsCheck's runner.</summary>
    public static Schedule Generate(int seed) => (SuiteSeeds.RepeatsFaults(seed) ? WithRepeatedFaults : Arbitrary)
        .Generator.Sample(1, new Rnd(SimulationRandom.Mix((ulong)seed)), size: 1)[0];

    private static Arbitrary<Schedule> Schedules(bool repeatsFaults) => Arb.From(
        from settings in Settings
        from steps in new ScheduleGenerator(settings, repeatsFaults).Steps
        select new Schedule(settings, [.. Parse(steps, mayWipe: settings.Voters >= 3)]),
        schedule => schedule.Shrink());

    private static Gen<string> OrLearner(string verb) => Maybe(20, "learner", verb);

    /// <summary>A cluster survives the loss of one disk, so only the first wipe is kept.</summary>
    private static IEnumerable<ScheduleStep> Parse(string steps, bool mayWipe)
    {
        foreach (string line in steps.Split(';').Where(line => !string.IsNullOrWhiteSpace(line)))
        {
            ScheduleStep step = ScheduleStep.Parse(line.Trim());
            yield return step.Verb == "wipe" && !mayWipe ? new ScheduleStep("crash", step.Words[0], "100") : step;
            mayWipe &= step.Verb != "wipe";
        }
    }
}
