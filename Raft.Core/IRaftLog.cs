namespace Raft.Core;

/// <summary>
/// The Raft log. Appended entries are readable at once and become durable later; the host reports that with
/// <see cref="RaftServer.LogSynced"/>. No method here waits for a sync.
/// </summary>
public interface IRaftLog
{
    /// <summary>
    /// The last compacted entry, which precedes the first entry in the log. It is <see cref="EntryId.None"/> if nothing
    /// has been compacted.
    /// </summary>
    EntryId Base { get; }

    /// <summary>The last entry in the log, or <see cref="Base"/> if the log is empty.</summary>
    EntryId Last { get; }

    /// <summary>Term of the entry at an index from Base.Index to Last.Index.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The log does not hold the index.</exception>
    long TermAt(long index);

    /// <summary>
    /// Returns consecutive entries starting at <paramref name="first"/>, limited to <paramref name="maxCount"/> entries
    /// and <paramref name="maxBytes"/> payload bytes. The result may be shorter than the limits allow. If the log holds
    /// the first entry, that entry is always included, whatever its size. The slice is valid until the log next
    /// changes. If the log then reuses the payloads' memory, a host that applies entries later must copy them.
    /// </summary>
    ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes);

    /// <summary>
    /// Like <see cref="Slice"/>, but tolerates disk damage that the host will repair by compacting the log: if the
    /// first entry is damaged, the result is empty. A leader can then keep running, and send the follower a snapshot
    /// once the log is compacted. An entry that is yet to be applied sets <see cref="RaftServer.DamagedAt"/>.
    /// </summary>
    ReadOnlyMemory<LogEntry> SliceIfIntact(long first, int maxCount, long maxBytes) => Slice(first, maxCount, maxBytes);

    /// <summary>
    /// Whether <see cref="Slice"/> can return an entry without a long wait, during which a leader would send no
    /// heartbeats. If not, the log begins to load it. The server tries again at the next
    /// <see cref="RaftServer.Replicate"/>, or reply of the member that needs it. True for an index outside the log.
    /// </summary>
    bool TryPrefetch(long index) => true;

    /// <summary>
    /// Returns the payload size of an entry, or a slight overestimate. Compaction and a new leader call this for
    /// thousands of entries, so a log on disk should answer from its index.
    /// </summary>
    long SizeOf(long index) => Slice(index, 1, long.MaxValue).Span[0].Payload.Length;

    /// <summary>
    /// Returns the timestamp of an entry. Called for the last entry of each snapshot, which may be large and no longer
    /// cached.
    /// </summary>
    long TimeAt(long index) => Slice(index, 1, long.MaxValue).Span[0].Time;

    /// <summary>Appends the entry after <see cref="Last"/>; the log keeps a reference to the payload.</summary>
    void Append(in LogEntry entry);

    /// <summary>
    /// Removes the entries from <paramref name="index"/> on. The removal must be durable no later than the next entry
    /// appended.
    /// </summary>
    void TruncateFrom(long index);

    /// <summary>
    /// Discards the entries up to and including <paramref name="through"/>, which becomes <see cref="Base"/>.
    /// </summary>
    void CompactThrough(EntryId through);

    /// <summary>Discards all entries. The log continues after <paramref name="snapshot"/>.</summary>
    void ResetTo(EntryId snapshot);
}
