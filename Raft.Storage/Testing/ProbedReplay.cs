using Raft.Storage.Node;

namespace Raft.Storage.Testing;

/// <summary>
/// Replays a test cluster's log in new instances of a typed state machine, to find faults that nodes in one process do
/// not show: a dependence on the order or the identity of a hash table, and a change of a state that is declared to be
/// immutable. It needs no digest of the program's.
/// </summary>
/// <param name="create">Creates an instance of the state machine.</param>
/// <param name="entries">All entries from the first on.</param>
internal sealed class ProbedReplay<TResult>(Func<IStateMachine<TResult>> create, IReadOnlyList<RecordedEntry> entries)
{
    // A state is digested after each of the first entries, and then whenever their number has grown by an eighth.
    private const int FirstCheckpoints = 32;
    private const int CheckpointsPerDoubling = 8;

    // The state is searched for new tables at each entry and assignment, within this many values in all.
    private const long FirstVisits = 1_000_000;
    private const long VisitsPerEntry = 200;

    /// <summary>Describes the first fault; null if there is none.</summary>
    /// <param name="sample">An instance of the same build, whose types show what needs to be checked.</param>
    public string? FindFault(IStateProbe<TResult> sample) =>
        (sample.MayBreakImmutability ? FindChangeOfFormerState() : null)
        ?? (sample.MayDependOnHashOrder ? FindDependenceOnOrder() ?? FindDependenceOnIdentity() : null);

    private static (TResult? Result, Exception? Exception) Apply(IStateMachine<TResult> machine, RecordedEntry recorded)
    {
        machine.SetVersion(recorded.ActiveVersion);
        try
        {
            return (machine.Apply(recorded.Entry), null);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return (default, exception);
        }
    }

    private static int FirstDifference(List<Observation> one, List<Observation> other) =>
        one.Zip(other).TakeWhile(pair => pair.First == pair.Second).Count();

    private string? FindChangeOfFormerState()
    {
        if (Start() is not ({ } machine, { } probe))
            return null;

        for (int first = 0, end; first < entries.Count; first = end)
        {
            Func<long?> digestFormerState = probe.PinState();
            long? before = digestFormerState();

            // A serializer or a callback may add something new each time, such as the time.
            if (digestFormerState() != before)
                return null;

            end = NextCheckpoint(first);
            for (int i = first; i < end; i++)
                Apply(machine, entries[i]);

            if (digestFormerState() != before)
            {
                return $"a command up to entry {entries[end - 1].Entry.Index} has changed an object of the former "
                    + "state, although IsStateImmutable is true. Replace that object, or remove IsStateImmutable";
            }
        }

        return null;
    }

    private string? FindDependenceOnOrder()
    {
        Observation? first = FindDifference(
            static (probe, maxVisits) => probe.TryOrder(reverses: false, maxVisits),
            static (probe, maxVisits) => probe.TryOrder(reverses: true, maxVisits));
        return first is not var (index, subject, _, _) ? null
            : $"the {subject} at entry {index} depends on the order of a hash table, which differs between processes. "
                + "Sort the keys, or use a sorted collection with StringComparer.Ordinal";
    }

    // A table that loses its last key becomes the instance Empty only while it has the default comparer.
    private string? FindDependenceOnIdentity()
    {
        Observation? first =
            FindDifference(static (_, _) => { }, static (probe, maxVisits) => probe.TryLoadedTables(maxVisits));
        return first is not var (index, subject, _, _) ? null
            : $"the {subject} at entry {index} differs at a node that has loaded a snapshot, where a hash table is "
                + "another instance. Use IsEmpty, and not == on the table or on a record that holds it";
    }

    /// <summary>The first observation that a disturbance changes. Each action runs before each entry.</summary>
    private Observation? FindDifference(
        Action<IStateProbe<TResult>, long> usually, Action<IStateProbe<TResult>, long> disturb)
    {
        if (Observe(disturb) is not ({ } disturbed, HasTriedTable: true) || Observe(usually).Seen is not { } usual)
            return null;

        int first = FirstDifference(usual, disturbed);
        if (first == usual.Count)
            return null;

        // What differs even undisturbed, such as a private timestamp, is left to the comparison of the digests.
        return Observe(usually).Seen is { } again && FirstDifference(usual, again) > first ? usual[first] : null;
    }

    /// <summary>Digests each result, and the state at each checkpoint.</summary>
    private (List<Observation>? Seen, bool HasTriedTable) Observe(Action<IStateProbe<TResult>, long> beforeEntry)
    {
        if (Start() is not ({ } machine, { } probe))
            return (null, false);

        List<Observation> seen = [];
        int checkpoint = NextCheckpoint(0);
        foreach ((int position, RecordedEntry recorded) in entries.Index())
        {
            beforeEntry(probe, FirstVisits + (position * VisitsPerEntry));
            long index = recorded.Entry.Index;
            (TResult? result, Exception? exception) = Apply(machine, recorded);
            seen.Add(new(index, "result", exception is null ? probe.DigestOf(result!) : null, exception?.GetType()));
            if (position + 1 == checkpoint)
            {
                seen.Add(new(index, "state", probe.DigestOfState(), Exception: null));
                checkpoint = NextCheckpoint(checkpoint);
            }
        }

        return (seen, probe.HasTriedTable);
    }

    private int NextCheckpoint(int applied) =>
        Math.Min(entries.Count, applied + (applied < FirstCheckpoints ? 1 : applied / CheckpointsPerDoubling));

    /// <summary>The probe is null if the test has returned an instance that has been used.</summary>
    private (IStateMachine<TResult> Machine, IStateProbe<TResult>? Probe) Start()
    {
        IStateMachine<TResult> machine = create();
        return (machine, machine.PrepareForReplay());
    }

    private readonly record struct Observation(long Index, string Subject, long? Digest, Type? Exception);
}
