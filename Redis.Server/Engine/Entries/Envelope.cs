using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Parses the optional headers that wrap a request in a log entry. The fields are listed from the outermost header to
/// the innermost. The entry's proposal id (<c>ProposalIdPayload</c>) precedes these headers, and must be stripped
/// before the payload is passed to the constructor. <see cref="RequestHeaders"/> writes the headers.
/// </summary>
internal readonly ref struct Envelope
{
    /// <summary>The header of a transaction that depends on WATCH (<see cref="WatchedPayload"/>); else empty.</summary>
    public readonly ReadOnlySpan<byte> Watched;

    /// <summary>
    /// Whether the entry carries <see cref="User"/>, which identifies the user who sent the request but holds no ACL
    /// rules. If so, that user's permissions are checked when the entry is applied.
    /// </summary>
    public readonly bool HasUser;

    public readonly RequestUser User;

    /// <summary>The bytes that encode <see cref="User"/>.</summary>
    public readonly ReadOnlySpan<byte> UserHeader;

    /// <summary>Whether the request is a pop, such as LPOP, whose client speaks RESP3.</summary>
    public readonly bool IsResp3;

    /// <summary>
    /// The original deadline of a resumed command; 0 for any other request. A blocking command is resumed (proposed
    /// again) if the cluster dropped it because its node was wrongly presumed dead.
    /// </summary>
    public readonly long ResumedDeadline;

    /// <summary>For a resumed command with an idempotency token: the hash of the original request, if known.</summary>
    public readonly ulong? ResumedFingerprint;

    public readonly int Database;

    public readonly bool IsAsking;

    /// <summary>Null if the entry states none.</summary>
    public readonly ScriptLimits? Limits;

    public readonly RequestFlags Flags;

    /// <summary>
    /// Whether the entry carries <see cref="Caller"/>, which unlike <see cref="User"/> includes a copy of the user's
    /// ACL rules. Only scripts and SORT need that copy, because they check further permissions while they run. The copy
    /// is omitted for a user without ACL restrictions.
    /// </summary>
    public readonly bool HasCaller;

    /// <summary>The name and ACL rules of the user who sent the request, as text.</summary>
    public readonly ReadOnlySpan<byte> Caller;

    /// <summary>
    /// For a request with an idempotency token: the RESP version in which its reply is stored for retries; 0 if
    /// unspecified.
    /// </summary>
    public readonly int ReplyVersion;

    /// <summary>The idempotency token of a transaction; empty if it has none.</summary>
    public readonly ReadOnlySpan<byte> Token;

    /// <summary>Whether a transaction with a token is wrapped in a <see cref="LocalRepliesPayload"/>.</summary>
    public readonly bool HasLocalReplies;

    /// <summary>The state that a proxy's read asks for (<see cref="AsOfPayload"/>); else empty.</summary>
    public readonly ReadOnlySpan<byte> AsOf;

    /// <summary>The innermost payload: a command, a transaction or an internal entry.</summary>
    public readonly ReadOnlySpan<byte> Request;

    public Envelope(ReadOnlySpan<byte> payload)
    {
        Watched = WatchedPayload.Take(ref payload);
        ReadOnlySpan<byte> fromUser = payload;
        HasUser = UserPayload.Take(ref payload, out User);
        UserHeader = fromUser[..^payload.Length];
        IsResp3 = TakeMarker(ref payload, EntryPayload.Resp3);
        ResumedDeadline = ResumedPayload.Take(ref payload, out ResumedFingerprint);
        Database = DatabasePayload.Take(ref payload);
        IsAsking = TakeMarker(ref payload, EntryPayload.Asking);
        Limits = LimitsPayload.Take(ref payload, out Flags);
        HasCaller = CallerPayload.Take(ref payload, out Caller);
        ReplyVersion = OncePayload.Take(ref payload, out Token);
        HasLocalReplies = !Token.IsEmpty && LocalRepliesPayload.Take(ref payload);
        AsOf = AsOfPayload.Take(ref payload);
        Request = payload;
    }

    /// <summary>Whether the payload is a command without headers. This common case needs no envelope parsing.</summary>
    public static bool IsBareCommand(ReadOnlySpan<byte> payload) =>
        payload[0] == EntryPayload.Command && !DatabasePayload.Is(payload) && !OncePayload.Is(payload)
        && !AsOfPayload.Is(payload);

    /// <summary>
    /// Prepares a request for forwarding to another shard group, by stripping the headers that are meaningful only in
    /// this group's log.
    /// </summary>
    public static ReadOnlySpan<byte> WithoutLogHeaders(ReadOnlySpan<byte> payload)
    {
        WatchedPayload.Take(ref payload);
        UserPayload.Take(ref payload, out _);
        TakeMarker(ref payload, EntryPayload.Resp3);
        ResumedPayload.Take(ref payload, out _); // its deadline refers to this group's clock
        return payload;
    }

    /// <summary>
    /// Converts a span within <paramref name="payload"/> to a memory slice that can be stored, without copying.
    /// </summary>
    public static ReadOnlyMemory<byte> AsMemory(ReadOnlySpan<byte> part, ReadOnlyMemory<byte> payload) =>
        payload.Span.Overlaps(part, out int start) ? payload.Slice(start, part.Length) : default;

    private static bool TakeMarker(scoped ref ReadOnlySpan<byte> payload, byte kind)
    {
        bool isMarked = payload[0] == kind;
        payload = payload[(isMarked ? 1 : 0)..];
        return isMarked;
    }
}
