using System.Buffers;
using System.Diagnostics.CodeAnalysis;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// A write of this node's client that the node never applies, because it gets a snapshot instead of the entry. Number
/// is the request's sequence number on its connection, and Ordinal its position among the requests of the entry.
/// </summary>
internal readonly record struct MissedWrite(
    RequestQueue Queue, long Number, ProposalId Proposal, EntryPosition Entry, int Ordinal);

/// <summary>
/// Keeps popped elements from being lost when a node catches up by snapshot. Suppose that node A forwards an LPOP,
/// lags, and gets a snapshot instead of that entry. The element is gone from the data, so A cannot compute the reply.
/// The other nodes therefore record their latest replies to such pops (including scripts), and save them in their
/// snapshots, where A finds its own. Apply thread only.
/// </summary>
/// <remarks>
/// Applying an entry never depends on these records, and members keep different ones. They are grouped by "source".
/// That is the session (one run) of the client's node, whose id a blocked command stores as its IncarnationId. For the
/// replies to a leader's own proposals, it is the leader's term instead. A node that is cut off proposes nothing more,
/// so the replies that it lacks are the latest of its source.
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "The writer's buffer lives as long as the engine.")]
internal sealed class PopReplies(CommandContext context) : ISnapshotPart
{
    /// <summary>
    /// The size of one generation of records. Each source keeps two, and drops the older when the newer is full.
    /// </summary>
    public const int KeptBytes = 1024 * 1024;

    private const string Field = "raft-pop-replies";
    private const byte Format = 1;
    private const int MaxSources = 16;
    private const int RecordHeaderSize = sizeof(long) + (2 * sizeof(byte)) + sizeof(int);
    private const int MaxReplyBytes = KeptBytes - RecordHeaderSize;
    private const long KeptMilliseconds = 60 * 60 * 1000;

    private readonly SortedList<long, Source> _sources = [];
    private readonly PayloadCommands _commands = new(context.Table);

    // Captures a reply. If that outgrows MaxReplyBytes or the free memory, it is "dropped", and nothing is recorded.
    private readonly RespWriter _reply =
        new() { CanBeDropped = true, MayGrowTo = static length => length <= MaxReplyBytes };

    // The engine's own writer, while _reply takes its place from TryBeginReply to EndReply.
    private RespWriter? _engineWriter;

    // Built by the first search in the replies of a snapshot.
    private Dictionary<RecordId, ReadOnlyMemory<byte>>? _index;

    private Dictionary<RecordId, ReadOnlyMemory<byte>> Records => _index ??= BuildIndex();

    private bool IsEnabled => context.Version >= GroupVersion.PopReplies && context.State.Majority > 1;

    public static PopReplies Of(CommandContext context) =>
        context.State.Parts.Get(static engine => new PopReplies(engine));

    /// <summary>
    /// If the request is a pop whose reply may be needed, replaces the engine's reply writer to capture it, and returns
    /// true. The caller then runs the request, and must call <see cref="EndReply"/>, which keeps or discards the reply.
    /// </summary>
    /// <param name="payload">Another node's request with its headers.</param>
    /// <param name="request">The decoded request, which is about to run.</param>
    /// <param name="mayBeMissed">Whether the client's node may get a snapshot instead of the entry, as far as is known
    /// before the request runs.</param>
    public bool TryBeginReply(ReadOnlySpan<byte> payload, in PreparedRequest request, bool mayBeMissed)
    {
        // mayBeMissed can become true while a script runs (OnScriptWaits). So a script's reply may always be needed,
        // as may that of a transaction (Command is null), which can contain one. A request with an idempotency token
        // (RAFT.ONCE) needs no record, because its reply is stored in the replicated state.
        bool mayBeNeeded = mayBeMissed || request.Command is null or ScriptCommand;
        if (!mayBeNeeded || request.HasToken || !IsEnabled)
            return false;

        bool pops = request.Command?.Pops(request.Args) ?? IsCapturableTransaction(payload, request);
        if (!pops)
            return false;

        _reply.Version = new Envelope(payload).IsResp3 ? 3 : 2;
        _reply.ErrorWritten = context.Reply.ErrorWritten;

        // This script's reply is needed only if it pauses. OnScriptWaits then unmutes the writer, which is in time
        // because a script writes its reply at its end.
        _reply.IsMuted = !mayBeMissed && request.Command is ScriptCommand;
        _engineWriter = context.Reply;
        context.Reply = _reply;
        return true;
    }

    /// <summary>
    /// Called when a long script pauses until a later entry says whether it may continue. The client's node may miss
    /// that entry and never finish the script, so the writer is unmuted, unless it has dropped the reply.
    /// </summary>
    public void OnScriptWaits() => _reply.IsMuted = _reply.IsDropped;

    /// <summary>
    /// Records the captured reply, and restores the engine's writer. Called after the request has run, and before it
    /// wakes any blocked command.
    /// </summary>
    /// <param name="id">The entry's proposal id.</param>
    /// <param name="entry">The entry.</param>
    /// <param name="ordinal">The request's place in the entry.</param>
    /// <param name="isNeeded">Whether to keep the reply. This is mayBeMissed, evaluated again after the request has
    /// run. It is also false for a transaction that did not run because its WATCH is undecided.</param>
    public void EndReply(ProposalId id, EntryPosition entry, int ordinal, bool isNeeded)
    {
        if (isNeeded && HasFinalReply())
            Add(RecordId.OfReply(id, entry, ordinal, _reply.Version), _reply.Written);

        _reply.Clear();
        context.Reply = _engineWriter!;
        _engineWriter = null;
    }

    /// <summary>
    /// Records that a blocked command has taken ("claimed") the elements reserved for it. Its client's node already
    /// holds the reply, and only needs to learn that it may send it.
    /// </summary>
    public void AddClaim(BlockedClient waiter)
    {
        if (IsEnabled)
            Add(RecordId.OfClaim(waiter.IncarnationId, waiter.Id), []);
    }

    /// <summary>The recorded reply to a write; empty if there is none in the client's RESP version.</summary>
    public byte[] Find(MissedWrite write)
    {
        RecordId id = RecordId.OfReply(write.Proposal, write.Entry, write.Ordinal, write.Queue.ProtocolVersion);
        return Records.GetValueOrDefault(id).ToArray();
    }

    /// <summary>
    /// Whether a claim is recorded for the command that blocked at this entry. The caller has only the entry, not the
    /// session, so every source is searched. An entry has at most one blocked command, so no other claim can match.
    /// </summary>
    public bool WasClaimed(EntryPosition waiter) =>
        _sources.Keys.Any(source => Records.ContainsKey(RecordId.OfClaim(source, waiter)));

    /// <summary>Adds the records to a snapshot, and drops the sources without a new one for KeptMilliseconds.</summary>
    public void Save(RdbExtras extras)
    {
        ByteBuilder writer = new ByteBuilder().Put(Format);
        foreach ((long source, Source kept) in _sources.ToArray())
        {
            if (kept.Time < context.Now - KeptMilliseconds)
            {
                _sources.Remove(source);
                continue;
            }

            writer.Put(source).Put(kept.Time).PutWord(kept.Older.WrittenSpan).PutWord(kept.Newer.WrittenSpan);
        }

        if (_sources.Count > 0)
            extras.Add(Field, writer.ToArray());
    }

    /// <summary>Saves nothing, because members keep different replies.</summary>
    public void SaveForDigest(RdbExtras extras)
    {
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
            Source kept = new() { Time = reader.Long() };
            _sources[source] = kept;
            kept.Older.Write(reader.Take(reader.Int()));
            kept.Newer.Write(reader.Take(reader.Int()));
        }
    }

    /// <summary>
    /// Whether the request is a transaction that pops and has no local command. Only the client's node can build the
    /// reply to a local command.
    /// </summary>
    private bool IsCapturableTransaction(ReadOnlySpan<byte> payload, in PreparedRequest request) =>
        request.Payload.Span is [EntryPayload.Transaction, ..]
        && _commands.Pops(payload) && !_commands.Any(payload, static command => command.Has(CommandFlags.Local));

    /// <summary>Whether the whole reply was captured, and the request has neither blocked nor may be retried.</summary>
    private bool HasFinalReply() => !context.State.Waiting.IsWaiting
        && _reply is { IsDropped: false, Length: > 0 and <= MaxReplyBytes }
        && Refusal.Parse(_reply.Written)?.Has(RefusalTraits.Retryable) != true;

    private void Add(RecordId id, ReadOnlySpan<byte> reply)
    {
        if (!_sources.TryGetValue(id.Source, out Source? kept))
        {
            if (_sources.Count == MaxSources)
                _sources.Remove(_sources.MinBy(static one => one.Value.Time).Key);

            kept = new Source();
            _sources.Add(id.Source, kept);
        }

        int size = RecordHeaderSize + reply.Length;
        if (kept.Newer.WrittenCount + size > KeptBytes)
        {
            (kept.Older, kept.Newer) = (kept.Newer, kept.Older);
            kept.Newer.ResetWrittenCount();
        }

        new ByteWriter(kept.Newer.GetSpan(size))
            .Put(id.Number).Put(id.Ordinal).Put(id.Version).Put(reply.Length).Put(reply);
        kept.Newer.Advance(size);
        kept.Time = context.Now;
        _index = null;
    }

    private Dictionary<RecordId, ReadOnlyMemory<byte>> BuildIndex()
    {
        Dictionary<RecordId, ReadOnlyMemory<byte>> index = [];
        foreach ((long source, Source kept) in _sources)
        {
            foreach (ArrayBufferWriter<byte> records in (ArrayBufferWriter<byte>[])[kept.Older, kept.Newer])
            {
                for (ByteReader reader = new(records.WrittenMemory, 0); !reader.IsAtEnd;)
                {
                    RecordId id = new(source, reader.Long(), reader.Byte(), reader.Byte());
                    index[id] = reader.Bytes(reader.Int());
                }
            }
        }

        return index;
    }

    private readonly record struct RecordId(long Source, long Number, byte Ordinal, byte Version)
    {
        /// <summary>
        /// Identifies a forwarded proposal by its id. A leader's own has no sequence number, and is identified by its
        /// entry, with the negated term as the source.
        /// </summary>
        public static RecordId OfReply(ProposalId id, EntryPosition entry, int ordinal, int version) => id.Sequence > 0
            ? new RecordId(id.Session, id.Sequence, (byte)ordinal, (byte)version)
            : new RecordId(-entry.Term, entry.Index, (byte)ordinal, (byte)version);

        /// <summary>A claim has no reply. Its RESP version of 0 keeps its id apart from those of replies.</summary>
        public static RecordId OfClaim(long session, EntryPosition waiter) => new(session, waiter.Index, 0, Version: 0);
    }

    /// <summary>
    /// Two generations of records: a number (8 bytes), an ordinal (1), a RESP version (1), a length (4) and the reply.
    /// </summary>
    private sealed class Source
    {
        public ArrayBufferWriter<byte> Older { get; set; } = new();

        public ArrayBufferWriter<byte> Newer { get; set; } = new();

        /// <summary>The cluster time of the last record.</summary>
        public long Time { get; set; }
    }
}
