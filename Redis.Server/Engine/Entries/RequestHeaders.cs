using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Writes the optional headers that wrap a request in a log entry. It is the mirror of <see cref="Envelope"/>, which
/// reads them and describes each. No other code knows their order. A header with its default value is left out.
/// </summary>
internal struct RequestHeaders
{
    /// <summary>The result of <see cref="WatchedPayload.Header"/>.</summary>
    public byte[]? Watched { get; set; }

    /// <summary>A header that <see cref="UserPayload"/> has built.</summary>
    public byte[]? User { get; set; }

    public bool IsResp3 { get; set; }

    public long ResumedDeadline { get; set; }

    public ulong? ResumedFingerprint { get; set; }

    public int Database { get; set; }

    public bool IsAsking { get; set; }

    public ScriptLimits? Limits { get; set; }

    public RequestFlags Flags { get; set; }

    public byte[]? Caller { get; set; }

    public int ReplyVersion { get; set; }

    public byte[]? Token { get; set; }

    public bool HasLocalReplies { get; set; }

    public byte[]? AsOf { get; set; }

    private readonly bool HasLimits => Flags != default || (Limits is { } limits && limits != ScriptLimits.Default);

    // A single command contains its token, and its reply is stored in RESP2 unless a header says otherwise.
    private readonly bool HasOnce => Token is not null || ReplyVersion > 2;

    /// <summary>Strips all headers from a payload, and returns a copy of them that can be changed.</summary>
    public static RequestHeaders Take(scoped ref ReadOnlySpan<byte> payload)
    {
        Envelope envelope = new(payload);
        payload = envelope.Request;
        return new RequestHeaders
        {
            Watched = CopyOrNull(envelope.Watched),
            User = CopyOrNull(envelope.UserHeader),
            IsResp3 = envelope.IsResp3,
            ResumedDeadline = envelope.ResumedDeadline,
            ResumedFingerprint = envelope.ResumedFingerprint,
            Database = envelope.Database,
            IsAsking = envelope.IsAsking,
            Limits = envelope.Limits,
            Flags = envelope.Flags,
            Caller = envelope.HasCaller ? envelope.Caller.ToArray() : null,
            ReplyVersion = envelope.ReplyVersion,
            Token = CopyOrNull(envelope.Token),
            HasLocalReplies = envelope.HasLocalReplies,
            AsOf = CopyOrNull(envelope.AsOf),
        };

        static byte[]? CopyOrNull(ReadOnlySpan<byte> part) => part.IsEmpty ? null : part.ToArray();
    }

    /// <summary>The length of the payload for a request of this length.</summary>
    public readonly int LengthOf(int request)
    {
        int inner = LengthInDatabase(request);
        return (Watched?.Length ?? 0) + (User?.Length ?? 0) + (IsResp3 ? 1 : 0)
            + (ResumedDeadline == 0 ? 0 : ResumedPayload.LengthOf(ResumedFingerprint))
            + (Database == 0 ? inner : DatabasePayload.LengthOf(inner));
    }

    public readonly byte[] Wrap(ReadOnlySpan<byte> request)
    {
        byte[] payload = GC.AllocateUninitializedArray<byte>(LengthOf(request.Length));
        Write(payload, request);
        return payload;
    }

    /// <summary>Writes the headers and the request. Each step returns the place for what follows its header.</summary>
    public readonly void Write(Span<byte> to, ReadOnlySpan<byte> request)
    {
        if (Watched is not null)
            to = Put(to, Watched);
        if (User is not null)
            to = Put(to, User);
        if (IsResp3)
            to = Put(to, [EntryPayload.Resp3]);
        if (ResumedDeadline != 0)
            to = ResumedPayload.Write(to, ResumedDeadline, ResumedFingerprint);
        if (Database != 0)
            to = DatabasePayload.Write(to, Database, LengthInDatabase(request.Length));
        if (IsAsking)
            to = Put(to, [EntryPayload.Asking]);
        if (HasLimits)
            to = LimitsPayload.Write(to, Limits ?? ScriptLimits.Default, Flags);
        if (Caller is not null)
            to = CallerPayload.Write(to, Caller);
        if (HasOnce)
            to = OncePayload.Write(to, ReplyVersion, Token, LengthInOnce(request.Length));
        if (HasLocalReplies)
            to = LocalRepliesPayload.Write(to, LengthInLocalReplies(request.Length));
        if (AsOf is not null)
            to = AsOfPayload.Write(to, AsOf, request.Length);

        request.CopyTo(to);
    }

    private static Span<byte> Put(Span<byte> to, scoped ReadOnlySpan<byte> header)
    {
        if (header is [byte only])
            to[0] = only; // the usual header, which is not worth a call
        else
            header.CopyTo(to);

        return to[header.Length..];
    }

    // Four headers are RESP arrays, whose last element is all that follows them. They must state its length.
    private readonly int LengthInDatabase(int request)
    {
        int inner = LengthInOnce(request);
        return (IsAsking ? 1 : 0) + (HasLimits ? LimitsPayload.LengthOf(Flags) : 0)
            + (Caller is null ? 0 : CallerPayload.LengthOf(Caller.Length))
            + (HasOnce ? OncePayload.LengthOf(Token?.Length ?? 0, inner) : inner);
    }

    private readonly int LengthInOnce(int request) =>
        HasLocalReplies ? LocalRepliesPayload.LengthOf(LengthInLocalReplies(request)) : LengthInLocalReplies(request);

    private readonly int LengthInLocalReplies(int request) =>
        AsOf is null ? request : AsOfPayload.LengthOf(AsOf.Length, request);
}
