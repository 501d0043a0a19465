namespace Raft.Storage.Node;

/// <summary>Lets the test cluster examine and disturb a typed state machine that no node runs.</summary>
internal interface IStateProbe<in TResult>
{
    /// <summary>Whether the state or a command may hold a hash table.</summary>
    bool MayDependOnHashOrder { get; }

    /// <summary>Whether the state is declared to be immutable, although its types do not ensure that.</summary>
    bool MayBreakImmutability { get; }

    /// <summary>Whether a trial has replaced the comparer of a table.</summary>
    bool HasTriedTable { get; }

    /// <summary>Gives the initial state's tables their order, as a node does.</summary>
    void Prepare();

    /// <summary>From now on, gives a trial comparer to each table whose order may differ between nodes.</summary>
    /// <param name="reverses">Whether that changes the order. It must be the same in all calls.</param>
    /// <param name="maxVisits">States are searched until this many of their values have been examined in all.</param>
    void TryOrder(bool reverses, long maxVisits);

    /// <summary>Gives the state's tables the comparers that they would have after a snapshot was loaded.</summary>
    void TryLoadedTables(long maxVisits);

    /// <summary>Returns a function that digests the present value of State, even once it is replaced.</summary>
    Func<long?> PinState();

    /// <summary>A digest of the state and the timers, which ignores only the order of sets and dictionaries.</summary>
    long? DigestOfState();

    /// <summary>Such a digest of a result.</summary>
    long? DigestOf(TResult result);
}
