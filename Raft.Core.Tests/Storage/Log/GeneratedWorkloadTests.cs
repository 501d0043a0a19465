using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Log;

/// <summary>Random workloads with a power cut at a random step.</summary>
[TestFixture]
internal sealed class GeneratedWorkloadTests
{
    private static readonly Gen<Operation> Operations = Gen.Frequency(
        (6, Gen.Choose(1, 5).SelectMany(
            count => Gen.Elements(1, 30, 400, 1800, 9000).Select(size => new Operation(Verb.Append, count, size)))),
        (6, Gen.Constant(new Operation(Verb.Sync))),
        (2, Gen.Choose(0, 5).Select(count => new Operation(Verb.Truncate, count))),
        (2, Gen.Choose(0, 5).Select(count => new Operation(Verb.Snapshot, count))),
        (1, Gen.Choose(1, 9).Select(count => new Operation(Verb.Receive, count))),
        (1, Gen.Choose(1, 3).Select(node => new Operation(Verb.Vote, node))),
        (1, Gen.Elements(new Operation(Verb.Restart), new Operation(Verb.Kill), new Operation(Verb.Idle))));

    // A segment holds about two of these entries, so that files are prepared, recycled and removed all the time.
    private static readonly Gen<Operation[]> Interleaved = Gen.Frequency(
        (8, from count in Gen.Choose(1, 4)
            from size in Gen.Elements(900, 1800, 5000)
            select new Operation[] { new(Verb.Append, count, size), new(Verb.Sync) }),
        (6, from number in Gen.Choose(0, 5)
            from failing in Gen.Elements(0, 0, 0, 0, 1, 2, 3, 4, 5)
            select new Operation[] { new(Verb.Background, number, failing) }),
        (9, from verb in Gen.Elements(Verb.Snapshot, Verb.Snapshot, Verb.BeginSnapshot, Verb.BeginSnapshot,
                Verb.EndSnapshot, Verb.BeginReceive, Verb.LowSpace)
            from count in Gen.Choose(0, 2)
            select new Operation[] { new(verb, count) }),
        (8, Operations.Select(operation => new[] { operation })));

    private static readonly Arbitrary<Operation[]> Workloads = Arb.From(Operations.ArrayOf(), ScheduleProperty.Shorten);

    [FsCheck.NUnit.Property(MaxTest = 60, EndSize = 25)]
    public Property APowerCut_LosesNothingAcknowledged(int seed) => Prop.ForAll(Workloads, workload =>
    {
        Random random = new(seed);
        bool fillsFiles = random.Next(2) == 0;
        int steps = new CrashExplorer(workload, CrashKind.Lost, seed, fillsFiles).CountSteps();
        foreach (CrashKind kind in Enum.GetValues<CrashKind>())
            new CrashExplorer(workload, kind, seed, fillsFiles).CutAt(random.Next(1, steps + 2), cutRecovery: true);

        return true;
    });

    /// <summary>The log's background work runs late, in any order, and may fail. So does a snapshot's commit.</summary>
    [FsCheck.NUnit.Property(MaxTest = 100)]
    [Category(ScheduleProperty.Category)]
    [LongInGate]
    public Property BackgroundWork_AtAnyMoment_LosesNothing() => Prop.ForAll(
        Arb.From(Interleaved.ArrayOf(40).Select(steps => steps.SelectMany(step => step).ToArray()),
            ScheduleProperty.Shorten),
        Arb.From(ScheduleProperty.Seeds),
        (operations, seed) =>
        {
            Random random = new(seed);
            CrashKind kind = random.GetItems(Enum.GetValues<CrashKind>(), 1)[0];
            CrashExplorer explorer = new([new(Verb.Defer), .. operations], kind, seed, fillsFiles: seed % 2 == 0);
            int steps = explorer.CountSteps();
            explorer.CutAt(steps + 1, cutRecovery: false);
            explorer.CutAt(random.Next(1, steps + 1), cutRecovery: false);
        });
}
