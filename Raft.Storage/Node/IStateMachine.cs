using System.Runtime.Serialization;
using System.Text.Json;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// What a program replicates with <see cref="RaftNode{TResult}"/>. Its methods are called one at a time and never at
/// the same time as a function given to <see cref="RaftNode{TResult}.ReadAsync"/>, so it needs no lock. An exception
/// from one of them stops the node, unless <see cref="Apply"/> refuses an entry by it (<see cref="IsRefusal"/>).
/// </summary>
/// <typeparam name="TResult">The answer to a proposal.</typeparam>
public interface IStateMachine<TResult>
{
    /// <summary>
    /// Changes the state by one committed entry. It has to do the same on every node: it may use the state and the
    /// entry, whose time and id stand for a clock and a seed, and nothing else.
    /// </summary>
    /// <param name="entry">What was proposed, with its place and time.</param>
    /// <returns>The answer to the proposer.</returns>
    /// <exception cref="Exception">The entry is refused, and the proposer gets this; or the node stops. See
    /// <see cref="IsRefusal"/>.</exception>
    TResult Apply(in LogEntry entry);

    /// <summary>
    /// Whether an exception that <see cref="Apply"/> threw refuses the entry: every node throws it there, because of
    /// the entry and the state alone. What was changed before stays, so check an entry first. Any other exception stops
    /// the node: going on, it might differ from the others. Default: the exceptions by which parsers reject their
    /// input, which are <see cref="ArgumentException"/>, <see cref="FormatException"/>, <see cref="JsonException"/>,
    /// <see cref="SerializationException"/>, <see cref="EndOfStreamException"/> and <see cref="InvalidDataException"/>.
    /// Narrow it if <see cref="Apply"/> also reads local files, where these may be a fault of one node.
    /// </summary>
    /// <param name="exception">What was thrown.</param>
    bool IsRefusal(Exception exception) => IsParserException(exception);

    internal static bool IsParserException(Exception exception) => exception is ArgumentException or FormatException
        or JsonException or SerializationException or EndOfStreamException or InvalidDataException;

    /// <summary>
    /// A view of the whole state as it is now: a function that writes what <see cref="Save"/> would. It is called on
    /// another thread while entries go on, and must not see what they change. Null, the default: <see cref="Save"/> is
    /// called, and this node answers nothing until it is done.
    /// </summary>
    Action<Stream>? Capture() => null;

    /// <summary>Writes the whole state. No entry is applied meanwhile.</summary>
    /// <param name="snapshot">Where to; only written.</param>
    void Save(Stream snapshot);

    /// <summary>Replaces the whole state by one that <see cref="Save"/> wrote, here or on another node.</summary>
    /// <param name="snapshot">What was written, from its beginning to its end.</param>
    void Restore(Stream snapshot);
}
