using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Gives the hash tables of a state machine one order on all nodes, as far as the library can reach them: in the
/// initial state, in a loaded state and in commands. Tables that Apply derives from those inherit their comparers. Used
/// on the apply loop.
/// </summary>
/// <remarks>
/// A table that Apply creates anew keeps the order of its process. The test cluster finds a dependence on that order by
/// reversing it.
/// </remarks>
internal sealed class HashOrder(IRaftSerializer serializer, StateTypes state, StateTypes command)
{
    private readonly TableRewriter _ofState = CreateStable(state, serializer);
    private readonly TableRewriter _ofCommands = CreateStable(command, serializer);
    private bool _isEnabled = true;

    // These are set only in the replays of the test cluster.
    private TableRewriter? _trialOfState;
    private TableRewriter? _trialOfCommands;
    private TableRewriter? _trialOfLoads;
    private long _maxVisits;

    /// <summary>Whether the declared types allow for a hash table in the state or in a command.</summary>
    public bool MayMatter => _ofState.MayFindTables | _ofCommands.MayFindTables;

    /// <inheritdoc cref="Node.IStateProbe{TResult}.HasTriedTable"/>
    public bool HasTriedTable =>
        _trialOfState?.Replacements > 0 || _trialOfCommands?.Replacements > 0 || _trialOfLoads?.Replacements > 0;

    private bool HasCustomSerializer => serializer is not JsonRaftSerializer;

    /// <inheritdoc cref="Node.IStateProbe{TResult}.TryOrder"/>
    public void TryOrder(bool reverses, long maxVisits)
    {
        // A custom serializer fills a table before that has its stable comparer. So keys with equal hash codes may
        // change places when a node loads a snapshot.
        _trialOfState ??= CreateTrial(state, trustsStable: !HasCustomSerializer, reverses);
        _trialOfCommands ??= CreateTrial(command, trustsStable: true, reverses);
        _maxVisits = maxVisits;
    }

    /// <inheritdoc cref="Node.IStateProbe{TResult}.TryLoadedTables"/>
    public T TryLoadedTables<T>(T present, long maxVisits)
    {
        _trialOfLoads ??= CreateStable(state, serializer);
        return _isEnabled && _trialOfLoads.Visits < maxVisits ? _trialOfLoads.Rewrite(present) : present;
    }

    /// <summary>Called for each value that is assigned to State. On a node, it returns that value.</summary>
    public T OfAssigned<T>(T assigned) =>
        _trialOfState is { } trial && trial.Visits < _maxVisits ? trial.Rewrite(assigned) : assigned;

    public T OfInitial<T>(T initial)
    {
        // The types of the commands are examined now too, so that the first one does not wait for that.
        bool needsTrial = MayMatter && HasCustomSerializer && _ofState.MayFindTables;
        if (!needsTrial || serializer.TryToBytes(initial) is not { } before)
            return _ofState.Rewrite(initial);

        // A serializer that stores comparers would fail at a substitute, or would store other data.
        T stable = _ofState.Rewrite(initial);
        _isEnabled = _ofState.Replacements == 0
            || (serializer.TryToBytes(stable) is { } after && (_ofState.HasMovedKeys || before.SequenceEqual(after)));
        return _isEnabled ? stable : new TableRewriter(state, ChooseOriginal).Rewrite(stable);
    }

    /// <summary>An image gives its tables their comparers itself, but not those of added members and caches.</summary>
    public T OfLoaded<T>(T loaded) => _isEnabled ? _ofState.Rewrite(loaded) : loaded;

    public T OfCommand<T>(T decoded)
    {
        T stable = _isEnabled ? _ofCommands.Rewrite(decoded) : decoded;
        return _trialOfCommands is { } trial ? trial.Rewrite(stable) : stable;
    }

    private static TableRewriter CreateTrial(StateTypes types, bool trustsStable, bool reverses) =>
        new(types, (shape, table, _) => TrialComparer.For(shape, shape.ComparerInUse(table)!, trustsStable, reverses));

    private static TableRewriter CreateStable(StateTypes types, IRaftSerializer serializer) =>
        new(types, (shape, table, isConverted) =>
            ChooseStable(shape, table, isStoredByProgram: isConverted || serializer is not JsonRaftSerializer));

    private static StableComparer? ChooseStable(CollectionShape shape, object table, bool isStoredByProgram)
    {
        // The program's own code may store which equality it has chosen, and would not recognize a substitute.
        object? comparer = shape.ComparerInUse(table);
        bool hasDefaultEquality = comparer == shape.DefaultComparer || comparer == StringComparer.Ordinal;
        if (isStoredByProgram && !hasDefaultEquality)
            return null;

        // A table that has its substitute gets none, because that is no comparer of .NET.
        return StableComparer.For(shape, comparer, shape.CountOf(table));
    }

    private static object? ChooseOriginal(CollectionShape shape, object table, bool isConverted) =>
        (shape.ComparerInUse(table) as SubstituteComparer)?.Original;
}
