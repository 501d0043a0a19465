using System.Runtime.Serialization;

namespace Raft.Storage;

/// <summary>
/// A proposal or other call to a node failed. It had no effect and never will, so it is safe to retry.
/// <see cref="IsTransient"/> tells whether a retry can succeed.
/// </summary>
public sealed class RaftUnavailableException : Exception
{
    /// <inheritdoc/>
    public RaftUnavailableException(string message)
        : base(message)
    {
    }

    /// <inheritdoc/>
    public RaftUnavailableException(string message, Exception? cause)
        : base(message, cause)
    {
    }

    /// <summary>
    /// Whether the same call to the same node may succeed later. False if the node has stopped or is a witness, or if
    /// the requested change of members is impossible.
    /// </summary>
    public bool IsTransient { get; init; } = true;

    internal static RaftUnavailableException Permanent(string message, Exception? cause = null) =>
        new(message, cause) { IsTransient = false };
}

/// <summary>
/// The state machine failed at an entry, so the node has stopped. It would stop there again after a restart: fix the
/// state machine, or skip the entry on all nodes (<see cref="RaftNodeOptions.SkippedEntries"/>).
/// </summary>
public sealed class RaftEntryFailedException(long index, Exception cause) : Exception(
    $"The state machine failed at entry {index}: {cause.Message} Fix it, or start the build that wrote the entry. "
    + "Only if no node has ever applied it, skip the entry on all nodes"
    + $" ({nameof(RaftNodeOptions)}.{nameof(RaftNodeOptions.SkippedEntries)}), which discards its write.", cause)
{
    /// <summary>The entry's index in the log.</summary>
    public long Index { get; } = index;
}

/// <summary>
/// A watch has ended, because it would have missed changes, or its node has stopped or is cut off from the majority.
/// </summary>
public sealed class RaftWatchEndedException(string reason) : Exception($"The watch has ended: {reason}.")
{
    /// <summary>
    /// The version after which a new watch continues this one without a gap, on any node. Null if none can: then read
    /// the state again, or watch a store without a version.
    /// </summary>
    public long? ResumeAfterVersion { get; init; }
}

/// <summary>
/// The outcome of a call to a node is unknown: it may have taken effect, may do so later, or may never do so. Retry a
/// proposal only with an idempotency token, or if applying it twice is harmless.
/// </summary>
public sealed class RaftOutcomeUnknownException : Exception
{
    /// <inheritdoc/>
    public RaftOutcomeUnknownException(string message)
        : base(message)
    {
    }

    /// <inheritdoc/>
    public RaftOutcomeUnknownException(string message, Exception? cause)
        : base(message, cause)
    {
    }
}

/// <summary>A retry cannot be given the result of its command. This fails the retry, and not the node.</summary>
internal sealed class LostResultException(string reason)
    : SerializationException($"The command was applied earlier, but its result is not available. {reason}");
