namespace Redis.Server.Engine;

/// <summary>
/// Parses the optional headers that wrap a request in a log entry. The fields are listed from the outermost header to
/// the innermost. The proposal id (<c>ProposalIdPayload</c>) precedes all of them and must already be stripped.
/// </summary>
internal readonly ref struct Envelope
{
    /// <summary>The header of a transaction that depends on WATCH (<see cref="WatchedPayload"/>); else empty.</summary>
    public readonly ReadOnlySpan<byte> Watched;

    /// <summary>
    /// Whether the entry carries <see cref="User"/>, whose permissions are then checked when the entry is applied.
    /// </summary>
    public readonly bool HasUser;

    public readonly RequestUser User;

    /// <summary>The original deadline of a resumed blocking command; 0 for any other request.</summary>
    public readonly long ResumedDeadline;

    /// <summary>The original fingerprint of a resumed command that has an idempotency token, if known.</summary>
    public readonly ulong? ResumedFingerprint;

    public readonly int Database;

    /// <summary>Whether the client sent ASKING before the request.</summary>
    public readonly bool IsAsking;

    public readonly ScriptLimits Limits;

    /// <summary>Whether the request runs on behalf of a restricted user.</summary>
    public readonly bool HasCaller;

    /// <summary>The restricted user's name and ACL rules.</summary>
    public readonly ReadOnlySpan<byte> Caller;

    /// <summary>The RESP version of the stored reply to a request with a token; 0 if unspecified.</summary>
    public readonly int ReplyVersion;

    /// <summary>The idempotency token of a transaction; empty if it has none.</summary>
    public readonly ReadOnlySpan<byte> Token;

    /// <summary>The innermost payload: a command, a transaction or an internal entry.</summary>
    public readonly ReadOnlySpan<byte> Request;

    public Envelope(ReadOnlySpan<byte> payload)
    {
        Watched = WatchedPayload.Take(ref payload);
        HasUser = UserPayload.Take(ref payload, out User);
        ResumedDeadline = ResumedPayload.Take(ref payload, out ResumedFingerprint);
        Database = DatabasePayload.Take(ref payload);
        IsAsking = AskingPayload.Take(ref payload);
        Limits = LimitsPayload.Take(ref payload);
        HasCaller = CallerPayload.Take(ref payload, out Caller);
        ReplyVersion = OncePayload.Take(ref payload, out Token);
        Request = payload;
    }

    /// <summary>Whether the payload is a command without headers. This common case needs no envelope parsing.</summary>
    public static bool IsBareCommand(ReadOnlySpan<byte> payload) =>
        payload[0] == EntryPayload.Command && !DatabasePayload.Is(payload) && !OncePayload.Is(payload);

    /// <summary>Strips the headers that are meaningful only in this group's log.</summary>
    public static ReadOnlySpan<byte> WithoutLogHeaders(ReadOnlySpan<byte> payload)
    {
        WatchedPayload.Take(ref payload);
        UserPayload.Take(ref payload, out _);
        // The caller may add an ASKING header, which must not precede the header of a resumed command.
        ResumedPayload.Take(ref payload, out _); // the deadline is in this group's cluster time
        return payload;
    }

    /// <summary>
    /// Converts a span within <paramref name="payload"/> to a memory slice that can be stored, without copying.
    /// </summary>
    public static ReadOnlyMemory<byte> AsMemory(ReadOnlySpan<byte> part, ReadOnlyMemory<byte> payload) =>
        payload.Span.Overlaps(part, out int start) ? payload.Slice(start, part.Length) : default;
}
