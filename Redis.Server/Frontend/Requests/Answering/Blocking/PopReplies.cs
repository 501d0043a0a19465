using System.Diagnostics.CodeAnalysis;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// A write of this node's client that the node never applies, because it gets a snapshot instead of the entry. Number
/// is the request's sequence number on its connection, and Ordinal its position among the requests of the entry.
/// </summary>
internal readonly record struct MissedWrite(
    RequestQueue Queue, long Number, ProposalId Proposal, EntryPosition Entry, int Ordinal);

/// <summary>
/// Keeps popped elements from being lost when a node catches up by snapshot. Such a node cannot compute the replies to
/// its clients' pops (including scripts), so the other nodes record their latest ones, and save them in their
/// snapshots. Apply thread only.
/// </summary>
/// <remarks>
/// This class captures the replies, and <see cref="PopReplyStore"/> keeps them. Applying an entry never depends on
/// them, and members keep different ones.
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "The writer's buffer lives as long as the engine.")]
internal sealed class PopReplies(CommandContext context) : ISnapshotPart
{
    private readonly PopReplyStore _store = new();
    private readonly PayloadCommands _commands = new(context.Table);

    // Captures a reply. If that outgrows MaxReplyBytes or the free memory, it is "dropped", and nothing is recorded.
    private readonly RespWriter _reply =
        new() { CanBeDropped = true, MayGrowTo = static length => length <= PopReplyStore.MaxReplyBytes };

    // The engine's own writer, while _reply takes its place from TryBeginReply to EndReply.
    private RespWriter? _engineWriter;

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
        // The reply to a request with an idempotency token (RAFT.ONCE) is stored in the replicated state.
        if (request.HasToken)
            return false;

        // Any script can be missed once it pauses (OnScriptWaits), and a transaction may contain a script.
        bool isScript = request.Command is ScriptCommand;
        bool mayBeTransaction = request.Command is null;
        bool mayBeNeeded = mayBeMissed || isScript || mayBeTransaction;
        if (!mayBeNeeded || !IsEnabled || !IsCapturablePop(payload, request))
            return false;

        bool isNeededOnlyAfterPause = isScript && !mayBeMissed;
        BeginCapture(payload, isMuted: isNeededOnlyAfterPause);
        return true;
    }

    /// <summary>
    /// Called when a long script pauses until a later entry says whether it may continue. The client's node may miss
    /// that entry and never finish the script, so the writer is unmuted. That is in time, because a script writes its
    /// reply at its end. A writer that has dropped its reply stays muted.
    /// </summary>
    public void OnScriptWaits() => _reply.IsMuted = _reply.IsDropped;

    /// <summary>
    /// Records the captured reply, and restores the engine's writer. Called after the request has run, and before it
    /// wakes any blocked command.
    /// </summary>
    /// <param name="id">The entry's proposal id.</param>
    /// <param name="entry">The entry.</param>
    /// <param name="ordinal">The request's place in the entry.</param>
    /// <param name="isNeeded">Whether the request has run, and the client's node may miss its reply.</param>
    public void EndReply(ProposalId id, EntryPosition entry, int ordinal, bool isNeeded)
    {
        if (isNeeded && HasFinalReply())
            _store.Add(PopRecordId.OfReply(id, entry, ordinal, _reply.Version), _reply.Written, context.Now);

        _reply.Clear();
        context.Reply = _engineWriter!;
        _engineWriter = null;
    }

    /// <summary>
    /// Records that a blocked command has claimed the elements reserved for it. Its client's node already holds the
    /// reply, and only needs to learn that it may send it.
    /// </summary>
    public void AddClaim(BlockedClient waiter)
    {
        if (IsEnabled)
            _store.Add(PopRecordId.OfClaim(session: waiter.IncarnationId, waiter.Id), reply: [], context.Now);
    }

    /// <summary>The recorded reply to a write; empty if there is none in the client's RESP version.</summary>
    public byte[] Find(MissedWrite write)
    {
        PopRecordId id = PopRecordId.OfReply(write.Proposal, write.Entry, write.Ordinal, write.Queue.ProtocolVersion);
        return _store.Find(id).ToArray();
    }

    /// <summary>Whether a claim is recorded for the command that blocked at this entry.</summary>
    public bool WasClaimed(EntryPosition waiter) => _store.HasClaim(waiter);

    public void Save(RdbExtras extras) => _store.Save(extras, context.Now);

    /// <summary>Saves nothing, because members keep different replies.</summary>
    public void SaveForDigest(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras) => _store.Restore(extras);

    private void BeginCapture(ReadOnlySpan<byte> payload, bool isMuted)
    {
        _reply.Version = new Envelope(payload).IsResp3 ? 3 : 2;
        _reply.ErrorWritten = context.Reply.ErrorWritten;
        _reply.IsMuted = isMuted;
        _engineWriter = context.Reply;
        context.Reply = _reply;
    }

    private bool IsCapturablePop(ReadOnlySpan<byte> payload, in PreparedRequest request) =>
        request.Command is { } command ? command.Pops(request.Args) : IsCapturableTransaction(payload, request);

    /// <summary>
    /// Whether the request is a transaction that pops and has no local command. Only the client's node can build the
    /// reply to a local command.
    /// </summary>
    private bool IsCapturableTransaction(ReadOnlySpan<byte> payload, in PreparedRequest request) =>
        request.Payload.Span is [EntryPayload.Transaction, ..]
        && _commands.Pops(payload) && !_commands.Any(payload, static command => command.Has(CommandFlags.Local));

    private bool HasFinalReply()
    {
        bool hasBlocked = context.State.Waiting.IsWaiting;
        bool isComplete = _reply is { IsDropped: false, Length: > 0 and <= PopReplyStore.MaxReplyBytes };
        return !hasBlocked && isComplete && !IsRetryableError(_reply.Written);
    }

    private static bool IsRetryableError(ReadOnlySpan<byte> reply) =>
        Refusal.Parse(reply) is { } refusal && refusal.Has(RefusalTraits.Retryable);
}
