namespace Raft.Core;

/// <summary>
/// The kind of a log entry. The values are stored on disk and sent to peers, so they must not change.
/// </summary>
public enum EntryType : byte
{
    /// <summary>A command for the state machine, opaque to Raft.</summary>
    Application = 0,

    /// <summary>
    /// The first entry of a leader's term. Committing it commits the entries of earlier terms (Raft paper, section 8).
    /// </summary>
    Noop = 1,

    /// <summary>The members of the cluster from this entry on (see <see cref="ClusterConfiguration"/>).</summary>
    Configuration = 2,
}

/// <summary>One entry of the log. Raft.Core never copies the payload, so its bytes must never change.</summary>
/// <param name="Id">Term and index.</param>
/// <param name="Type">The kind of entry.</param>
/// <param name="Time">
/// The leader's wall clock when it created the entry, in milliseconds since the Unix epoch. It never decreases along
/// the log: a leader whose clock is slow repeats the time of the previous entry.
/// </param>
/// <param name="Payload">The state machine's bytes, or an encoded configuration.</param>
public readonly record struct LogEntry(EntryId Id, EntryType Type, long Time, ReadOnlyMemory<byte> Payload)
{
    /// <summary>Term of the leader that created the entry.</summary>
    public long Term => Id.Term;

    /// <summary>The 1-based position in the log.</summary>
    public long Index => Id.Index;
}
