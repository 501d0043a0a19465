using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>Executes requests with a token (RAFT.ONCE) at most once. Apply thread only.</summary>
/// <remarks>
/// <para>
/// A client that loses its connection or times out cannot know whether its write was committed, and a plain retry could
/// apply it twice. With a token, every node stores the first execution's reply in the replicated state. A retry through
/// any node gets that reply and is not executed. The once-retention option sets how long the reply is kept.
/// </para>
/// <para>
/// The caller first checks <see cref="TryReplyToDuplicate"/>, and runs a new request between <see cref="Begin"/> and
/// <see cref="End"/>. A token reused for a different request is an error. If a request fails with a transient error
/// such as MOVED or OOM and had no effect, its reply is not stored, so that a retry can succeed. A retry of a command
/// that is still blocked takes the place of the earlier attempt.
/// </para>
/// <para>
/// At the hard limit, only requests that add no data succeed. They must not be refused, because they free the memory.
/// Their replies therefore get a reserve, and they are refused only once that is used up (RequestMemoryCheck).
/// </para>
/// </remarks>
internal sealed class OnceExecutor(CommandContext context)
{
    /// <summary>
    /// A request runs at the hard limit only if such a reply fits. A longer reply of a pop takes the place of its data.
    /// </summary>
    public const int AdmittedReplyBytes = 64;

    // A reply longer than this is sent once and not stored. The token is still recorded, so the request does not run
    // again.
    private const int MaxStoredReplyBytes = 512 * 1024 * 1024;

    // The most that a connection's output can hold.
    private const int MaxSentReplyBytes = 1024 * 1024 * 1024;

    // A writer may reserve this much more than it writes.
    private const int SpareBytes = 64;

    // All rationed fences together take at most this part of maxmemory, and at most this many bytes.
    private const int RationDivisor = 256;
    private const long MaxRationBytes = 256 * 1024;

    private const string TooLongError = ProxyProtocol.ReplyNotStored + ", but the answer is too long";

    // The elements of the captured reply that the client gets in another form, in their order.
    private readonly List<(Range Stored, byte[] Sent)> _localParts = [];

    private RespWriter? _capturedReply;
    private RespWriter? _clientReply; // set from Begin to End, while CapturedReply takes its place
    private long _bufferLimit; // the same on all nodes; unlimited while the group has no memory budget
    private long _changedKeysAtBegin;
    private bool _hasScriptWritten;
    private bool _hadSpaceAtBegin;
    private bool _hasOutgrownLimit; // only the client's node may still have the captured reply

    /// <summary>Whether the reply being written is captured, to be stored on all nodes.</summary>
    public bool IsRecording => _clientReply is not null;

    /// <summary>
    /// The length of the reply that is being captured. An overlong reply counts as the buffer's limit, whether or not
    /// this node has dropped it.
    /// </summary>
    public long CapturedBytes
    {
        get
        {
            if (!IsRecording)
                return 0;
            return IsTooLongToStore ? _bufferLimit : CapturedReply.Length;
        }
    }

    private bool IsTooLongToStore =>
        CapturedReply.IsDropped || _hasOutgrownLimit || CapturedReply.Length > _bufferLimit;

    private bool RunsAtHardLimit => context.Version >= GroupVersion.TokensAtHardLimit;

    // Earlier versions have checked the space before they ran the request.
    private bool HasSpaceForAnyReply => !RunsAtHardLimit || context.Budget.HasSpaceForWrite;

    // Captures the reply that will be stored. A short request such as SRANDMEMBER can produce a reply of gigabytes. The
    // buffer is bounded, because otherwise every node would run out of memory at the same entry.
    private RespWriter CapturedReply => _capturedReply ??= new RespWriter { MayGrowTo = MayGrowCapturedReply };

    private long RetainedUntil => context.Now + context.Options.OnceRetention;

    private StoredReplies Replies => context.Databases.StoredReplies;

    /// <summary>
    /// Whether <paramref name="reply"/> is being captured, and may be dropped at a length that differs between nodes.
    /// </summary>
    public bool MayTruncate(RespWriter reply) => reply == CapturedReply && context.Version >= GroupVersion.StrictTokens;

    /// <summary>
    /// Replies to a duplicate request or a misused token. Returns false if the request must be executed, after ending
    /// an earlier attempt that is still blocked.
    /// </summary>
    /// <param name="request">The request to look up.</param>
    /// <param name="repeated">The stored reply that was sent; empty if none was.</param>
    public bool TryReplyToDuplicate(in OnceRequest request, out ReadOnlySpan<byte> repeated)
    {
        repeated = default;
        if (Replies.TryFind(request.Token, request.Hash, context.Now, out StoredReply stored))
        {
            if (!request.Fingerprint.Matches(stored.Fingerprint))
            {
                context.Reply.Error(ProxyProtocol.TokenReused);
            }
            else if (stored.Reply.IsEmpty) // the reply was too long to store
            {
                context.Reply.Error(TooLongError);
            }
            else
            {
                repeated = stored.Reply;
                Send(repeated, stored.Version, context.Reply);
            }

            return true;
        }

        if (FindBlockedAttempt(request.Token) is not { } waiter)
            return false;

        if (!request.Fingerprint.Matches(waiter.Once!.Fingerprint))
        {
            context.Reply.Error(ProxyProtocol.TokenReused);
            return true;
        }

        // The client has retried, so it no longer waits for the reply to the earlier attempt.
        context.State.Waiting.Supersede(waiter);
        return false;
    }

    /// <summary>Sends the reply that is stored for this very request, if there is one. It changes nothing.</summary>
    public bool TryRepeatInRead(ReadOnlySpan<byte> token, Command command, CommandArgs args)
    {
        bool isStored = Replies.TryFind(token, SipHash.Hash(token), context.Now, out StoredReply stored)
            && !stored.Reply.IsEmpty && OnceCommand.FingerprintOf(context, command, args).Matches(stored.Fingerprint);
        if (isStored)
            Send(stored.Reply, stored.Version, context.Reply);

        return isStored;
    }

    /// <summary>Replies 1 if the token's request has run, or 0 if it was fenced before; else returns false.</summary>
    public bool TryAnswerFence(in OnceRequest fence)
    {
        bool isKnown = Replies.TryFind(fence.Token, fence.Hash, context.Now, out StoredReply stored);
        if (isKnown)
            context.Reply.Integer(stored.Fingerprint is not (StoredReplies.Fenced or StoredReplies.Rationed));

        return isKnown;
    }

    /// <summary>
    /// Uses up a token that has no stored reply, so that no copy of its request can run, and replies 0. A copy that is
    /// blocked has had no effect yet, and is ended.
    /// </summary>
    public void Fence(in OnceRequest fence, bool isRationed)
    {
        if (isRationed && !FitsInRation(fence))
        {
            context.Reply.Error("OOM no space to fence a request that is no write of its user"u8);
            return;
        }

        if (!HasSpaceForAnyReply && !FitsInReserve(fence, replyLength: 0, isReleasedSoon: true))
        {
            context.Reply.Error(Errors.OverHardLimit(context.Version));
            return;
        }

        if (FindBlockedAttempt(fence.Token) is { } waiter)
            context.State.Waiting.Supersede(waiter);

        ulong fingerprint = isRationed ? StoredReplies.Rationed : StoredReplies.Fenced;
        Replies.Add(new OnceRequest(fence.Token, fingerprint, fence.Slot, fence.Version), [], RetainedUntil);
        context.Reply.Integer(0);
    }

    /// <summary>Makes the client get other bytes for a part of the captured reply than those that are stored.</summary>
    public void ReplaceForClient(Range stored, ReadOnlySpan<byte> sent) => _localParts.Add((stored, sent.ToArray()));

    public void Begin(int respVersion)
    {
        long limit = context.Budget.MeasureBufferLimit();
        _bufferLimit = limit == MemoryBudget.Unlimited ? limit : Math.Min(limit, MaxStoredReplyBytes);
        _clientReply = context.Reply;
        CapturedReply.Version = respVersion;
        CapturedReply.ErrorWritten = _clientReply.ErrorWritten;
        context.Reply = CapturedReply;
        // Like a reply to a script, this reply is built on every node.
        context.Request.RepliesToScript = true;
        _changedKeysAtBegin = context.Databases.ChangedKeys;
        _hasScriptWritten = false;
        _hadSpaceAtBegin = HasSpaceForAnyReply;
        _hasOutgrownLimit = false;
    }

    /// <summary>
    /// Notes that a script ran a command that may have an effect. Counting changed keys is not enough: consumer group
    /// deliveries and published messages change no key. The note takes effect only once all nodes support this rule
    /// (<c>StrictTokens</c>).
    /// </summary>
    public void OnScriptWrite() => _hasScriptWritten = context.Version >= GroupVersion.StrictTokens;

    /// <summary>Applies a shortened once-retention to the replies that are already stored.</summary>
    public void OnOptionsChanging(DataOptions next)
    {
        if (context.Version >= GroupVersion.StrictTokens && next.OnceRetention < context.Options.OnceRetention)
            Replies.ExpireBy(context.Now + next.OnceRetention);
    }

    /// <summary>
    /// Stores and sends the captured reply. If the command blocked, attaches the token to the blocked command instead.
    /// </summary>
    public void End(in OnceRequest request)
    {
        RespWriter reply = _clientReply!;
        context.Reply = reply;
        _clientReply = null;
        context.Request.RepliesToScript = false;
        if (!_hadSpaceAtBegin)
            context.Budget.UpdateUsedBytes(); // the request may have made space for its reply

        if (IsTooLongToStore)
        {
            // An empty reply records that the request has run, but that its reply was too long to store.
            Store(request, [], _hadSpaceAtBegin);
            if (RunsAtHardLimit && !CapturedReply.IsDropped)
                SendCaptured(request.Version, reply);
            else
                reply.Error(TooLongError);
        }
        else if (context.State.Waiting.IsWaiting)
        {
            // The command has blocked, and has no reply yet. If Serve is running it again, it has its token already.
            bool hasBlockedBefore = context.State.Waiting.IsServing;
            if (!hasBlockedBefore)
                context.Databases.Blocked.AttachToken(context.Step.Entry, new OnceWaiter(request));
        }
        else
        {
            StoreNowOrOnClaim(request);
            SendCaptured(request.Version, reply);
        }

        CapturedReply.Clear();
        _localParts.Clear();
        if (CapturedReply.UsesBlocks)
        {
            CapturedReply.Dispose();
            _capturedReply = null;
        }
    }

    /// <summary>Runs a blocked client's command again, and stores the reply if the command has a token.</summary>
    public void Serve(BlockedClient client, Command command, CommandArgs args)
    {
        if (client.Once is not { } once)
        {
            RunBlockedCommand(command, args);
            return;
        }

        Begin(once.Version);
        RunBlockedCommand(command, args);
        End(once.Request);
    }

    /// <summary>Stores the reply of a blocked command whose elements can no longer be put back.</summary>
    public void OnClaimed(Reservation reservation)
    {
        if (reservation is { Waiter.Once: { } once, TokenReply.Length: > 0 })
            Store(once.Request, reservation.TokenReply, HasSpaceForAnyReply);
    }

    /// <summary>
    /// Stores the null reply of a blocked command that timed out, so that a retry gets the same result.
    /// </summary>
    public void OnWaitTimedOut(BlockedClient client)
    {
        if (client.Once is { } once)
            Store(once.Request, once.Version == 3 ? "_\r\n"u8 : "*-1\r\n"u8, HasSpaceForAnyReply);
    }

    /// <summary>Any login can send such fences, so they must not take the memory that others' writes need.</summary>
    private bool FitsInRation(in OnceRequest fence)
    {
        long bytes = StoredReplies.CountedSizeOf(fence.Token.Length, replyLength: 0);
        long maxMemory = context.Budget.MaxMemory;
        long ration = Math.Min(maxMemory / RationDivisor, MaxRationBytes);
        return Replies.CountRationedBytes(context.Now) + bytes <= ration
            && context.Budget.UsedBytes + bytes <= maxMemory;
    }

    /// <summary>An earlier attempt has no stored reply while it is blocked, or has only reserved elements.</summary>
    private BlockedClient? FindBlockedAttempt(ReadOnlySpan<byte> token)
    {
        BlockedClients blocked = context.Databases.Blocked;
        return blocked.Find(token) ?? blocked.Reservations.Find(token)?.Waiter;
    }

    /// <summary>
    /// Runs a blocked command. As for any command, a deterministic bug becomes an error reply instead of stopping every
    /// node.
    /// </summary>
    private void RunBlockedCommand(Command command, CommandArgs args)
    {
        int replyAt = context.Reply.Length;
        try
        {
            context.Budget.Run(command, args);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            DeterministicFault.Reply(context, exception, replyAt, command);
        }
    }

    /// <summary>Writes a captured reply, translated if the client now speaks another version of RESP.</summary>
    private static void Send(ReadOnlySpan<byte> answer, int respVersion, RespWriter reply)
    {
        reply.ErrorCount += answer.StartsWith("-"u8) ? 1 : 0;
        if (respVersion == reply.Version)
            reply.Raw(answer);
        else if (!reply.IsMuted)
            ReplyTranslation.Write(answer, reply);
    }

    private void SendCaptured(int respVersion, RespWriter reply)
    {
        if (_localParts.Count == 0 && !CapturedReply.UsesBlocks)
        {
            Send(CapturedReply.Written, respVersion, reply);
            return;
        }

        // A fault in a later command replaces the whole transaction's reply with an error.
        if (!CapturedReply.Head.StartsWith("*"u8))
            _localParts.Clear();

        if (respVersion == reply.Version)
        {
            reply.ErrorCount += CapturedReply.Head.StartsWith("-"u8) ? 1 : 0;
            CapturedReply.MoveTo(new ReplyHandover(reply, _localParts));
            return;
        }

        using RespWriter whole = new();
        CapturedReply.MoveTo(new ReplyHandover(whole, _localParts));
        Send(whole.Written, respVersion, reply);
    }

    private bool MayGrowCapturedReply(long length)
    {
        if (!context.Budget.TryAnnounceBuffer(length - SpareBytes, _bufferLimit))
        {
            _hasOutgrownLimit = true;
            return RunsAtHardLimit && TryKeepForClient(length);
        }

        // This bound holds even without a memory budget. It may differ between nodes, but they store the same, because
        // a reply that exceeds it is too long to store anyway.
        return !MayTruncate(CapturedReply) || length <= MaxStoredReplyBytes + context.Databases.UsedMemory;
    }

    /// <summary>
    /// Lets a reply that cannot be stored grow for its client, under the limits of a reply without a token. It may be
    /// the only copy of what its request has removed.
    /// </summary>
    /// <remarks>
    /// Blocks must not be used earlier. They change the lengths at which a reply is checked, and all nodes must find
    /// the same replies too long.
    /// </remarks>
    private bool TryKeepForClient(long length)
    {
        if (_clientReply is not { IsMuted: false } reply || length > MaxSentReplyBytes)
            return false;

        long needed = ReplyBlocks.BlockSize + (CapturedReply.UsesBlocks ? 0L : CapturedReply.Length);
        if (reply.MayGrowTo?.Invoke(length) == false || reply.HasMemoryFor?.Invoke(needed) == false)
            return false;

        if (!CapturedReply.UsesBlocks)
        {
            CapturedReply.ContinueInBlocks();
            CapturedReply.CanBeDropped = true;
        }

        return true;
    }

    private void StoreNowOrOnClaim(in OnceRequest request)
    {
        // Reserved elements are put back if the client has left, so the reply is stored only in OnClaimed.
        if (context.State.Waiting.Reserving is { Taken.Count: > 0 } reservation)
            reservation.TokenReply = CapturedReply.Written.ToArray();
        else
            Store(request, CapturedReply.Written, _hadSpaceAtBegin);
    }

    private void Store(in OnceRequest request, ReadOnlySpan<byte> answer, bool hasSpace)
    {
        if (IsTransientError(answer))
            return;

        // The space for the token and a short reply was checked before the request ran.
        bool isAdmitted = context.Version >= GroupVersion.RecordedTokens;
        bool isReleasedSoon = context.Request.Flags.ReleasesToken;
        bool isShort = isAdmitted && answer.Length <= AdmittedReplyBytes;
        bool fits = hasSpace || isShort || FitsInReserve(request, answer.Length, isReleasedSoon);
        if (answer.Length <= MaxStoredReplyBytes && fits)
            Replies.Add(request, answer, RetainedUntil);
        else if (hasSpace || isAdmitted || FitsInReserve(request, replyLength: 0, isReleasedSoon))
            Replies.Add(request, [], RetainedUntil);
    }

    private bool FitsInReserve(in OnceRequest request, int replyLength, bool isReleasedSoon) =>
        context.Budget.HasReserveForReply(
            StoredReplies.CountedSizeOf(request.Token.Length, replyLength), isReleasedSoon);

    /// <summary>
    /// Whether the reply is a transient error of a request that had no effect. The error code alone is not enough,
    /// because a script can return any error after it has written.
    /// </summary>
    private bool IsTransientError(ReadOnlySpan<byte> answer) =>
        Refusal.Parse(answer)?.Has(RefusalTraits.Transient) == true
        && !_hasScriptWritten && context.Databases.ChangedKeys == _changedKeysAtBegin;
}
