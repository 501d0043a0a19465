using System.Buffers;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Identifies a record of the <see cref="PopReplyStore"/>, from which a node learns the outcome of its client's pop
/// when it gets a snapshot instead of the entry.
/// </summary>
/// <remarks>
/// There are three kinds of id.
/// <code>
/// record                           Source              Number
/// reply to a forwarded pop         the session         the proposal's sequence number
/// reply to the leader's own pop    the negated term    the entry's index
/// claim of a blocked command       the session         the index of the entry at which it blocked
/// </code>
/// </remarks>
/// <param name="Source">Who proposed the pop.</param>
/// <param name="Number">Which of that source's proposals held it.</param>
/// <param name="Ordinal">The request's position in its entry.</param>
/// <param name="RespVersion">The reply's encoding; 0 for a claim, which has no reply.</param>
internal readonly record struct PopRecordId(long Source, long Number, byte Ordinal, byte RespVersion)
{
    public static PopRecordId OfReply(ProposalId id, EntryPosition entry, int ordinal, int respVersion)
    {
        // A leader's own proposal has no sequence number.
        bool wasForwarded = id.Sequence > 0;
        return wasForwarded
            ? new PopRecordId(id.Session, id.Sequence, (byte)ordinal, (byte)respVersion)
            : new PopRecordId(-entry.Term, entry.Index, (byte)ordinal, (byte)respVersion);
    }

    /// <summary>A claim records that a blocked command has taken the elements that were reserved for it.</summary>
    public static PopRecordId OfClaim(long session, EntryPosition waiter) =>
        new(session, waiter.Index, Ordinal: 0, RespVersion: 0);
}

/// <summary>Keeps the latest replies to other nodes' pops, and saves them in snapshots. Apply thread only.</summary>
/// <remarks>
/// A blocked command, such as BLPOP, takes ("claims") elements that were reserved for it. Its client's node already
/// holds the reply, and only needs to learn that it may send it. So a claim is stored as a record without a reply.
/// <para>
/// Each source (<see cref="PopRecordId.Source"/>) has its own space. A node that is cut off proposes nothing more, so
/// the replies that it lacks remain the latest of its source.
/// </para>
/// </remarks>
internal sealed class PopReplyStore
{
    /// <summary>
    /// The size of one generation of records. Each source keeps two, and drops the older when the newer is full.
    /// </summary>
    public const int KeptBytes = 1024 * 1024;

    public const int MaxReplyBytes = KeptBytes - RecordHeaderSize;

    private const string Field = "raft-pop-replies";
    private const byte Format = 1;
    private const int MaxSources = 16;
    private const int RecordHeaderSize = sizeof(long) + (2 * sizeof(byte)) + sizeof(int);
    private const long KeptMilliseconds = 60 * 60 * 1000;

    private readonly SortedList<long, Generations> _sources = [];

    // Built by the first search in the replies of a snapshot.
    private Dictionary<PopRecordId, ReadOnlyMemory<byte>>? _index;

    private Dictionary<PopRecordId, ReadOnlyMemory<byte>> Records => _index ??= BuildIndex();

    public void Add(PopRecordId id, ReadOnlySpan<byte> reply, long now)
    {
        Generations kept = GetOrAddSource(id.Source);
        int size = RecordHeaderSize + reply.Length;
        if (kept.Newer.WrittenCount + size > KeptBytes)
        {
            (kept.Older, kept.Newer) = (kept.Newer, kept.Older);
            kept.Newer.ResetWrittenCount();
        }

        new ByteWriter(kept.Newer.GetSpan(size))
            .Put(id.Number).Put(id.Ordinal).Put(id.RespVersion).Put(reply.Length).Put(reply);
        kept.Newer.Advance(size);
        kept.LastAddedAt = now;
        _index = null;
    }

    /// <summary>The recorded reply; empty if there is none.</summary>
    public ReadOnlyMemory<byte> Find(PopRecordId id) => Records.GetValueOrDefault(id);

    /// <summary>
    /// Whether a claim is recorded for the command that blocked at this entry. The caller has only the entry, not the
    /// session, so every source is searched. An entry has at most one blocked command, so no other claim can match.
    /// </summary>
    public bool HasClaim(EntryPosition waiter) =>
        _sources.Keys.Any(source => Records.ContainsKey(PopRecordId.OfClaim(source, waiter)));

    /// <summary>Adds the records to a snapshot, and drops the sources without a new one for KeptMilliseconds.</summary>
    public void Save(RdbExtras extras, long now)
    {
        ByteBuilder writer = new ByteBuilder().Put(Format);
        foreach ((long source, Generations kept) in _sources.ToArray())
        {
            if (kept.LastAddedAt < now - KeptMilliseconds)
            {
                _sources.Remove(source);
                continue;
            }

            writer.Put(source).Put(kept.LastAddedAt).PutWord(kept.Older.WrittenSpan).PutWord(kept.Newer.WrittenSpan);
        }

        if (_sources.Count > 0)
            extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        _sources.Clear();
        _index = null;
        if (extras.Find(Field) is not { } bytes)
            return;

        ByteReader reader = new(bytes, 0);
        if (reader.Byte() != Format)
            throw new FormatException("the replies of pops have an unknown format");

        while (!reader.IsAtEnd)
        {
            long source = reader.Long();
            Generations kept = new() { LastAddedAt = reader.Long() };
            _sources[source] = kept;
            kept.Older.Write(reader.Take(reader.Int()));
            kept.Newer.Write(reader.Take(reader.Int()));
        }
    }

    private Generations GetOrAddSource(long source)
    {
        if (_sources.TryGetValue(source, out Generations? kept))
            return kept;

        if (_sources.Count == MaxSources)
            _sources.Remove(_sources.MinBy(static one => one.Value.LastAddedAt).Key);

        kept = new Generations();
        _sources.Add(source, kept);
        return kept;
    }

    private Dictionary<PopRecordId, ReadOnlyMemory<byte>> BuildIndex()
    {
        Dictionary<PopRecordId, ReadOnlyMemory<byte>> index = [];
        foreach ((long source, Generations kept) in _sources)
        {
            foreach (ArrayBufferWriter<byte> records in (ArrayBufferWriter<byte>[])[kept.Older, kept.Newer])
            {
                for (ByteReader reader = new(records.WrittenMemory, 0); !reader.IsAtEnd;)
                {
                    PopRecordId id = new(source, reader.Long(), Ordinal: reader.Byte(), RespVersion: reader.Byte());
                    index[id] = reader.Bytes(reader.Int());
                }
            }
        }

        return index;
    }

    /// <summary>
    /// One source's records, in two generations. Each record has a number (8 bytes), an ordinal (1), a RESP version
    /// (1), a length (4) and the reply.
    /// </summary>
    private sealed class Generations
    {
        public ArrayBufferWriter<byte> Older { get; set; } = new();

        public ArrayBufferWriter<byte> Newer { get; set; } = new();

        /// <summary>The cluster time of the last record.</summary>
        public long LastAddedAt { get; set; }
    }
}
