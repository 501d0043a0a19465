using System.Text;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>Compares the typed state that another build has saved with the one that this build has replayed.</summary>
/// <remarks>
/// This build restores both states, so that only their data can differ. The first of these steps that decides counts:
/// <code>
/// compared                                              if equal     if different
/// the timers                                                         Differs
/// the program's own digests, if it has them             Equal        Differs
/// all stored fields, with JSON options                  Equal
/// the public members, without those that were added     see below    Differs
/// </code>
/// A private field may be a cache that reads have filled, and an added member was never acknowledged. A difference in
/// them alone is therefore Undecided.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="states">Serializes the state.</param>
/// <param name="commands">Serializes the commands of timers.</param>
/// <param name="types">Has the JSON options for the state's classes.</param>
/// <param name="save">Writes a snapshot of the current state.</param>
/// <param name="captureOwnDigest">The program's digest of a state; null if it has none.</param>
internal sealed class TypedReplayJudge<TState, TCommand>(
    IRaftSerializer serializer, StateCodec<TState> states, CommandCodec<TCommand> commands, StateTypes types,
    Action<Stream> save, Func<TState, UInt128?> captureOwnDigest) : IReplayJudge
{
    private bool UsesJson => serializer is JsonRaftSerializer;

    private PublicMembers Members => field ??= types.Json.Extend(typeof(TState), initial: null).PublicMembers;

    /// <summary>Writes the names of this build's public members, and then a snapshot.</summary>
    public bool TrySave(Stream destination)
    {
        using (BinaryWriter writer = new(destination, Encoding.UTF8, leaveOpen: true))
            writer.Write(string.Join('\n', Members.List()));

        save(destination);
        return true;
    }

    public ReplayVerdict Compare(Stream saved)
    {
        using BinaryReader reader = new(saved, Encoding.UTF8, leaveOpen: true);
        string[] earlierMembers = reader.ReadString().Split('\n');
        (TState before, UInt128 timersBefore) = Restore(saved);

        using ChunkStream replayed = new();
        save(replayed);
        replayed.Position = 0;
        (TState now, UInt128 timersNow) = Restore(replayed);
        return timersBefore == timersNow ? Compare(before, now, earlierMembers) : ReplayVerdict.Differs;
    }

    private static UInt128? Hash(Action<Stream>? write) => write is null ? null : StateMachineDigests<bool>.Hash(write);

    private static bool? AreEqual(TState one, TState other, Func<TState, UInt128?> digestOf) =>
        digestOf(one) is { } first && digestOf(other) is { } second ? first == second : null;

    private ReplayVerdict Compare(TState before, TState now, string[] earlierMembers)
    {
        if (AreEqual(before, now, captureOwnDigest) is { } haveEqualDigests)
            return haveEqualDigests ? ReplayVerdict.Equal : ReplayVerdict.Differs;

        if (AreEqual(before, now, DigestOfStoredForm) == true)
            return ReplayVerdict.Equal;

        Func<object?, UInt128?> digestOf = Members.DigestWithoutAdded(earlierMembers);
        if (digestOf(before) is not { } first || digestOf(now) is not { } second || first == second)
            return ReplayVerdict.Undecided;

        // A computed property may read the clock, and then differs even from itself.
        return digestOf(before) == first ? ReplayVerdict.Differs : ReplayVerdict.Undecided;
    }

    private UInt128? DigestOfStoredForm(TState state) => UsesJson
        ? Hash(states.TryCaptureDigest(state, long.MaxValue)) : Hash(bytes => bytes.Write(serializer.ToBytes(state)));

    private (TState State, UInt128 Timers) Restore(Stream snapshot)
    {
        ReplicatedTimers timers = new();
        TState state = states.Read(snapshot, timers);

        // With a schema, a timer's command keeps the bytes of the build that has set it.
        return (state, Hash(timers.Capture(UsesJson ? commands.DigestOf : static _ => []))!.Value);
    }
}
