using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <param name="serializer">The program's serializer.</param>
/// <param name="types">Describes the state.</param>
/// <param name="order">Gives the hash tables their comparers.</param>
/// <param name="results">Evaluates the queries in a result.</param>
/// <param name="timers">The pending timers.</param>
/// <param name="state">Gets and sets the state.</param>
/// <param name="isDeclaredImmutable">The value of IsStateImmutable.</param>
internal sealed class StateProbe<TState, TResult>(
    IRaftSerializer serializer, StateTypes types, HashOrder order, ResultCodec<TResult> results,
    ReplicatedTimers timers, (Func<TState> Get, Action<TState> Set) state, bool isDeclaredImmutable)
    : IStateProbe<TResult>
{
    public bool MayDependOnHashOrder => order.MayMatter;

    public bool MayBreakImmutability => isDeclaredImmutable && !types.Copier.Root.Shape.IsDeeplyImmutable;

    public bool HasTriedTable => order.HasTriedTable;

    private DigestRules AllFields => field ??= new(types.Stored);

    private Place Anywhere => field ??= new(types.Stored, typeof(object), "");

    public void Prepare() => state.Set(order.OfInitial(state.Get()));

    public void TryOrder(bool reverses, long maxVisits)
    {
        order.TryOrder(reverses, maxVisits);
        state.Set(state.Get()); // for the tables that the latest command has put into a mutable state
    }

    public void TryLoadedTables(long maxVisits) => state.Set(order.TryLoadedTables(state.Get(), maxVisits));

    // Only a custom serializer knows which fields it leaves out.
    public Func<long?> PinState()
    {
        TState pinned = state.Get();
        return serializer is JsonRaftSerializer
            ? () => Digest(pinned) : () => Hash(bytes => bytes.Write(serializer.TryToBytes(pinned)));
    }

    public long? DigestOfState() => Digest(state.Get()) ^ Hash(timers.Capture(static _ => []));

    public long? DigestOf(TResult result) => Digest(results.Detach(result));

    private static long Hash(Action<Stream> write) => unchecked((long)StateMachineDigests<bool>.Hash(write));

    private long? Digest(object? value)
    {
        try
        {
            return FieldDigest.Of(value, Anywhere, AllFields).Hash;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return null; // a converter or a callback of the program has failed
        }
    }
}
