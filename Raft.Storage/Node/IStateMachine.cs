using System.Runtime.Serialization;
using System.Text.Json;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// The state that a <see cref="RaftNode{TResult}"/> replicates, with entries and snapshots as bytes;
/// <see cref="RaftStateMachine{TState, TCommand, TResult}"/> is the typed form. The state machine's methods and the
/// functions given to <see cref="RaftNode{TResult}.ReadAsync"/> never run concurrently, so it needs no lock. An
/// exception from any of its methods stops the node. However, <see cref="Apply"/> may throw to reject an invalid entry
/// without stopping the node (<see cref="IsRefusal"/>).
/// </summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
public interface IStateMachine<TResult>
{
    /// <summary>
    /// Whether an entry's payload is used after <see cref="Apply"/> has returned, by the state or by a result. Return
    /// false if it is not: the node then reuses the memory instead of allocating it, and a payload that was kept all
    /// the same eventually throws <see cref="ObjectDisposedException"/>. Read once, when the node is created.
    /// </summary>
    bool KeepsPayloads => true;

    /// <summary>
    /// The application version in force (<see cref="RaftNodeOptions.ApplicationVersion"/>). To branch on it, implement
    /// this as an automatic property, which begins at 0. The node sets it between two entries, also during a replay,
    /// and before <see cref="Restore"/>. The node stores the version itself, and the setter must change nothing else.
    /// </summary>
    int ActiveVersion
    {
        get => 0;
        set => _ = value;
    }

    /// <summary>
    /// Applies a committed entry. It must be deterministic: use only the state and the entry, with the entry's time as
    /// the clock and its id as a random seed.
    /// </summary>
    /// <param name="entry">The payload, with its index, term and time.</param>
    /// <returns>The result for the proposer.</returns>
    /// <exception cref="Exception">
    /// If <see cref="IsRefusal"/> returns true for the exception, the entry is refused and the proposer gets the
    /// exception. Otherwise the node stops.
    /// </exception>
    TResult Apply(in LogEntry entry);

    /// <summary>
    /// Whether an exception from <see cref="Apply"/> refuses the entry. A refusal must be deterministic, so that every
    /// node throws it. Validate before changing the state, because only the immutable state of a
    /// <see cref="RaftStateMachine{TState, TCommand, TResult}"/> is rolled back. Any other exception stops the
    /// node, because its state might have diverged. Default: the exceptions by which parsers reject their input, which
    /// are <see cref="ArgumentException"/>, <see cref="FormatException"/>, <see cref="JsonException"/>,
    /// <see cref="SerializationException"/>, <see cref="EndOfStreamException"/> and <see cref="InvalidDataException"/>.
    /// Treat fewer types as refusals if <see cref="Apply"/> also reads local files, because these exceptions may then
    /// occur on one node only.
    /// </summary>
    /// <param name="exception">The exception from <see cref="Apply"/>.</param>
    bool IsRefusal(Exception exception) => IsParserException(exception);

    internal static bool IsParserException(Exception exception) => exception is ArgumentException or FormatException
        or JsonException or SerializationException or EndOfStreamException or InvalidDataException;

    /// <summary>
    /// Returns a function that writes a point-in-time view of the state, in the format of <see cref="Save"/>. The
    /// function runs on another thread while later entries are applied, and must not see their changes. The default is
    /// null: <see cref="Save"/> is called instead, and the node answers nothing until it returns.
    /// </summary>
    Action<Stream>? Capture() => null;

    /// <summary>
    /// Returns a function that writes bytes which identify the current state; the nodes compare their hashes. The
    /// function runs on another thread, like that of <see cref="Capture"/>. Equal states must give equal bytes, also
    /// after <see cref="Restore"/> and in another process, so sort unordered collections. The default is null: no
    /// comparison.
    /// </summary>
    Action<Stream>? CaptureDigest() => null;

    /// <summary>
    /// The version of the digest format. Digests are compared only between nodes with the same version. The default
    /// identifies the build of this type's assembly, so that a rolling upgrade raises no false alarm.
    /// </summary>
    long DigestVersion => BuildOf(GetType());

    internal static long BuildOf(Type type) => BitConverter.ToInt64(type.Module.ModuleVersionId.ToByteArray());

    /// <summary>
    /// Writes the whole state. No entry is applied meanwhile. If the snapshot was only meant to shorten a restart or to
    /// retire a version, an exception postpones it, and the node goes on. A snapshot to shorten a restart is also
    /// postponed if nothing is written.
    /// </summary>
    /// <param name="snapshot">A write-only stream.</param>
    void Save(Stream snapshot);

    /// <summary>Replaces the whole state with one that <see cref="Save"/> wrote, on this node or another.</summary>
    /// <param name="snapshot">Exactly the bytes that were written.</param>
    void Restore(Stream snapshot);
}
