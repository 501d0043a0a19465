using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Captures the digests of a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>. A capture is a function that
/// writes the bytes to hash; null means no digest.
/// </summary>
/// <param name="serializer">The program's serializer.</param>
/// <param name="states">Serializes the state.</param>
/// <param name="commands">Serializes the commands of timers.</param>
/// <param name="timers">The pending timers, which are replicated like the state.</param>
/// <param name="nodeLogger">Returns null until the state machine is given to a node.</param>
internal sealed class TypedDigests<TState, TCommand>(
    IRaftSerializer serializer, StateCodec<TState> states, CommandCodec<TCommand> commands, ReplicatedTimers timers,
    Func<ILogger?> nodeLogger)
{
    // Serializing a mutable state blocks all requests. This many bytes take a few milliseconds.
    private const int MaxMutableBytes = 1024 * 1024;

    // Finding out that a state is too large costs as much as a digest.
    private const int RoundsSkippedWhenLarge = 30;

    private string? _loggedReason;
    private int _roundsToSkip;

    public bool SupportsJson => serializer is JsonRaftSerializer { HasNoReferences: true };

    /// <summary>
    /// Only digests of the same version are compared. Releases of the library differ in how they digest JSON, so the
    /// number of their method is mixed into the top byte.
    /// </summary>
    public long CombineWithLibraryVersion(long programVersion) => programVersion ^ ((long)states.DigestVersion << 56);

    /// <summary>Leaves the serialization to the returned function, so the state may have any size.</summary>
    public Action<Stream> CaptureImmutable(TState state) => digest =>
    {
        Action<Stream> writeState = states.TryCaptureDigest(state, long.MaxValue)
            ?? throw new SerializationException("The state cannot be written for a digest.");
        writeState(digest);
    };

    /// <summary>For a state that may change despite its declaration. A small one is serialized at once.</summary>
    public Action<Stream> CaptureDoubtful(TState state) =>
        states.TryCaptureDigest(state, MaxMutableBytes) ?? CaptureImmutable(state);

    /// <summary>Serializes the state at once, before the next command changes it.</summary>
    public Action<Stream>? CaptureMutable(TState state)
    {
        if (states.TryCaptureDigest(state, MaxMutableBytes) is not { } writeState)
        {
            WarnOfNoDigest("it is mutable and takes over 1 MiB as JSON, or cannot be written");
            return null;
        }

        _loggedReason = null;
        return writeState;
    }

    /// <summary>The digest of a small state in JSON, for a program that has none of its own.</summary>
    public Action<Stream>? CaptureAdvisory(TState state)
    {
        _roundsToSkip = Math.Max(0, _roundsToSkip - 1);
        if (!SupportsJson || _roundsToSkip > 0)
            return null;

        if (states.TryCaptureDigest(state, MaxMutableBytes) is { } writeState)
            return WithTimers(writeState);

        _roundsToSkip = RoundsSkippedWhenLarge;
        return null;
    }

    public Action<Stream> WithTimers(Action<Stream> writeState) => timers.Capture(commands.DigestOf) + writeState;

    /// <summary>
    /// The test cluster compares its nodes by this digest if the program supplies none. It leaves out the state's
    /// private members, which may be caches that differ between nodes.
    /// </summary>
    public Action<Stream>? CaptureForTest(TState state) =>
        SupportsJson && states.TryWritePublic(state) is { } json
            ? WithTimers(digest => JsonDigest.Write(json, digest)) : null;

    /// <summary>
    /// With this digest, the test cluster compares a state restored from an earlier build's snapshot with a replay of
    /// the log by the new build. Null makes it use the digest by which it compares its nodes.
    /// </summary>
    /// <param name="state">The restored or the replayed state.</param>
    /// <param name="captureProgramDigest">The program's own digest, which a custom serializer needs.</param>
    /// <param name="coversAllFields">Whether the state's private fields are compared too.</param>
    public Action<Stream>? CaptureForDeploy(
        TState state, Func<Action<Stream>?> captureProgramDigest, bool coversAllFields)
    {
        // With JSON, the usual digest serves, unless the caller also wants the private fields compared.
        if (serializer is JsonRaftSerializer)
            return coversAllFields ? states.TryCaptureDigest(state, long.MaxValue) : null;

        // Leave out the timers' commands, because they are still encoded as the earlier build wrote them.
        return captureProgramDigest() is { } writeState ? timers.Capture(static _ => []) + writeState : null;
    }

    public void WarnOfNoDigest(string reason)
    {
        if (nodeLogger() is { } logger && _loggedReason != reason)
        {
            _loggedReason = reason;
            logger.LogWarning(
                "CaptureJsonDigest gives no digest of the state, because {Reason}. The nodes are not compared until "
                + "CaptureDigest returns one", reason);
        }
    }
}
