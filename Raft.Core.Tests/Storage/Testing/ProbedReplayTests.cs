using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Serialization;
using static Raft.Core.Tests.Storage.StateMachines.HashOrderTests;
using Names = System.Collections.Immutable.ImmutableHashSet<string>;

namespace Raft.Core.Tests.Storage.Testing;

/// <summary>The test cluster finds the faults that its nodes, which share one process, do not show.</summary>
[Category("Threads")]
internal sealed class ProbedReplayTests
{
    private const string OrderFault = "depends on the order of a hash table";
    private const string IdentityFault = "result at entry .* differs at a node that has loaded a snapshot";

    private static readonly string[] Jobs = [.. Enumerable.Range(0, 40).Select(number => $"job-{number}")];

    private static IEnumerable<TestCaseData> TablesWithoutOneOrder =>
    [
        Case("set", () => Jobs.ToImmutableHashSet()),
        Case("dictionary", () => Jobs.ToImmutableDictionary(job => job)),
        Case("any case", () => Jobs.ToImmutableHashSet(StringComparer.OrdinalIgnoreCase)),
        Case("builder", () => Jobs.ToImmutableHashSet().ToBuilder()),
        Case("tuples", () => Jobs.ToImmutableDictionary(job => (job, 1))),
        Case("own equality", () => Jobs.Select(job => new AnyCase(job)).ToImmutableHashSet()),
        Case("frozen", () => Jobs.Select(job => (job, 1)).ToFrozenSet()),
        Case("concurrent", () => new ConcurrentDictionary<string, string>(Jobs.ToDictionary(job => job))),
    ];

    private static IEnumerable<TestCaseData> TablesWithOneOrder =>
    [
        Case("numbers", () => Enumerable.Range(0, 9).ToImmutableHashSet()),
        Case("Dictionary", () => Jobs.ToDictionary(job => job)),
        Case("sorted", () => Jobs.ToImmutableSortedSet(StringComparer.Ordinal)),
        Case("frozen strings", () => Jobs.ToFrozenSet()),
    ];

    [TestCaseSource(nameof(TablesWithoutOneOrder))]
    public void AResultInTheOrderOfATableThatApplyHasCreated_Fails(Func<bool, Task> run)
    {
        AssertFault(() => run(true), $"result at entry .* {OrderFault}");
        AssertFault(() => run(false), pattern: null);
    }

    [TestCaseSource(nameof(TablesWithOneOrder))]
    public void AResultInAnOrderThatAllProcessesShare_Passes(Func<bool, Task> run) =>
        AssertFault(() => run(true), pattern: null);

    [Test]
    public void AListInTheOrderOfATable_Fails_ButNoSet([Values] bool isList)
    {
        Task Run() => RunAsync(() => new Desk([], []), (desk, step) => (step == 0
            ? desk with { Waiting = [.. Jobs] }
            : desk with { Done = isList ? desk.Waiting.ToList() : desk.Waiting.ToHashSet() }, 0));
        AssertFault(Run, isList ? $"state at entry .* {OrderFault}" : null);
    }

    [Test]
    public void ATableThatIsUsedAsSoonAsItIsInTheState_Fails()
    {
        static async Task RunOnceAsync()
        {
            TypedMachine<Names, int, string> machine = null!;
            await using RaftTestCluster<string> cluster = await RaftTestCluster.StartAsync(1, _ => machine = new(
                [], (self, _) =>
                {
                    self.Current = [.. Jobs];
                    return self.Current.First();
                }));
            await machine.ProposeAsync(0);
        }

        AssertFault(RunOnceAsync, OrderFault);
    }

    [Test]
    public void AQueryOverATable_CountsByItsElements() => AssertFault(
        () => RunAsync(() => new Desk([], []), (desk, step) =>
            (step == 0 ? desk with { Waiting = [.. Jobs] } : desk, desk.Waiting.Take(1))),
        OrderFault);

    [Test]
    public void TheOrderOfAnInitialTable_Passes_UnlessTheSerializerIsCustom([Values] bool isCustom) => AssertFault(
        () => RunAsync(() => Jobs.ToImmutableHashSet(), (all, _) => (all.Remove(all.First()), all.First()),
            serializer: isCustom ? new PlainJson() : null),
        isCustom ? OrderFault : null);

    [Test]
    public void TheOrderOfInitialKeysWithTheirOwnEquality_Fails() => AssertFault(
        () => RunAsync(() => Jobs.Select(job => (new AnyCase(job), 0L)).ToImmutableHashSet(),
            (all, _) => (all, all.First().Item1.Text)),
        OrderFault);

    [Test]
    public void AComparisonWithTheEmptyTable_Fails_ButIsNotBlamedOnTheOrder() => AssertFault(
        () => RunAsync(() => new Desk([], []), (desk, _) => (new Desk([], []), desk.Waiting == Names.Empty)),
        IdentityFault);

    [Test]
    public void ALookupBySpan_Passes() => AssertFault(
        () => RunAsync(() => new ConcurrentDictionary<string, int> { ["a"] = 1 },
            (all, _) => (all, all.GetAlternateLookup<ReadOnlySpan<char>>()["a"])),
        pattern: null);

    [Test]
    public void AComparisonWithAnEmptyRecord_Fails_ButNotIsEmpty([Values] bool usesEquality) => AssertFault(
        () => RunAsync(() => ImmutableList<Cart>.Empty, (carts, step) =>
        {
            if (step == 0)
                return (carts.Add(new Cart(Cart.Empty.Items.Add("tea", 1))), false);

            Cart emptied = new(carts[0].Items.Remove("tea"));
            return (carts, usesEquality ? emptied == Cart.Empty : emptied.Items.IsEmpty);
        }),
        usesEquality ? IdentityFault : null);

    [Test]
    public void APrivateTimestamp_IsNotBlamedOnTheOrder() => AssertFault(
        () => RunAsync(() => new Stamped([]), (_, _) => (new Stamped([.. Jobs]), 0)), pattern: null);

    [Test]
    public void ACommandThatChangesTheFormerState_Fails([Values(0, 40)] int changedAt, [Values] bool isCustom)
    {
        Task Run(bool changes) => RunAsync(() => new int[1], (numbers, step) =>
        {
            int[] next = changes && step == changedAt ? numbers : [.. numbers];
            next[0]++;
            return (next, 0);
        }, isImmutable: true, steps: changedAt + 1, isCustom ? new PlainJson() : null);
        AssertFault(() => Run(changes: true), "changed an object of the former state");
        AssertFault(() => Run(changes: false), pattern: null);
    }

    /// <summary>Runs a test cluster, which must report the given fault, or none if that is null.</summary>
    private static void AssertFault(Func<Task> run, string? pattern)
    {
        if (pattern is null)
            Assert.That(run, Throws.Nothing);
        else
            Assert.That(run, Throws.InvalidOperationException.With.Message.Match(pattern));
    }

    /// <summary>The first command creates a table within a list. The second lists its keys, or counts them.</summary>
    private static TestCaseData Case<T>(string name, Func<T> create)
        where T : System.Collections.IEnumerable
    {
        return new TestCaseData((Func<bool, Task>)Run).SetArgDisplayNames(name);

        Task Run(bool usesOrder) => RunAsync(() => ImmutableList<T>.Empty, (tables, step) =>
        {
            string[] keys = [.. tables.SelectMany(table => table.Cast<object>()).Select(key => $"{key}")];
            return (step == 0 ? tables.Add(create()) : tables, usesOrder ? keys : [$"{keys.Length}"]);
        });
    }

    private static async Task RunAsync<TState, TResult>(
        Func<TState> initial, Func<TState, int, (TState, TResult)> apply, bool isImmutable = false, int steps = 2,
        IRaftSerializer? serializer = null)
    {
        Machine<TState, TResult> machine = null!;
        await using RaftTestCluster<TResult> cluster = await RaftTestCluster.StartAsync(1, _ => machine =
            new(initial(), apply, isImmutable, serializer ?? new JsonRaftSerializer(JsonSerializerOptions.Default)));
        await Task.WhenAll(Enumerable.Range(0, steps).Select(step => machine.ProposeAsync(step)));
    }

    private sealed record Desk(Names Waiting, IReadOnlyCollection<string> Done);

    private sealed record Cart(ImmutableDictionary<string, int> Items)
    {
        public static readonly Cart Empty = new([]);
    }

    private sealed record Stamped(Names Waiting)
    {
        private readonly Guid _stamp = Guid.NewGuid();

        public override string ToString() => $"{_stamp}";
    }

    private sealed class Machine<TState, TResult>(
        TState initial, Func<TState, int, (TState, TResult)> apply, bool isImmutable, IRaftSerializer serializer)
        : RaftStateMachine<TState, int, TResult>(initial, serializer)
    {
        protected override bool IsStateImmutable => isImmutable;

        protected override TResult Apply(int command)
        {
            (State, TResult result) = apply(State, command);
            return result;
        }
    }
}
