using Redis.Server.Data;

namespace Redis.Server.Entries;

/// <summary>
/// All that members put around a request on its way into the log, in its order from the outside in. Each is left out
/// where it has nothing to say. Whoever looks at a request in a payload finds it by this; the name of its proposer
/// (<see cref="NamedPayload"/>), which is outermost, has been taken off before.
/// </summary>
internal readonly ref struct Envelope
{
    /// <summary>The header of a transaction that depends on WATCH (<see cref="WatchedPayload"/>); else empty.</summary>
    public readonly ReadOnlySpan<byte> Watched;

    /// <summary>Whether <see cref="User"/> is known, and its permissions are checked in log order.</summary>
    public readonly bool HasUser;

    public readonly RequestUser User;

    /// <summary>Until when a command that has waited before goes on waiting; 0: it has not.</summary>
    public readonly long ResumedDeadline;

    /// <summary>The fingerprint that such a command had when it first came with its token, if known.</summary>
    public readonly ulong? ResumedSum;

    public readonly int Database;

    /// <summary>Whether its client has sent ASKING before.</summary>
    public readonly bool IsAsking;

    public readonly ScriptLimits Limits;

    /// <summary>Whether it runs on behalf of a restricted user.</summary>
    public readonly bool HasCaller;

    /// <summary>That user's name and rules.</summary>
    public readonly ReadOnlySpan<byte> Caller;

    /// <summary>The version of RESP in which a request with a token is answered; 0: it does not say.</summary>
    public readonly int AnswerVersion;

    /// <summary>Of a transaction; empty: it has none.</summary>
    public readonly ReadOnlySpan<byte> Token;

    /// <summary>The command or the transaction; all of a payload that is neither.</summary>
    public readonly ReadOnlySpan<byte> Request;

    public Envelope(ReadOnlySpan<byte> payload)
    {
        Watched = WatchedPayload.Take(ref payload);
        HasUser = UserPayload.Take(ref payload, out User);
        ResumedDeadline = ResumedPayload.Take(ref payload, out ResumedSum);
        Database = DatabasePayload.Take(ref payload);
        IsAsking = AskingPayload.Take(ref payload);
        Limits = LimitsPayload.Take(ref payload);
        HasCaller = OnBehalfPayload.Take(ref payload, out Caller);
        AnswerVersion = OncePayload.Take(ref payload, out Token);
        Request = payload;
    }

    /// <summary>Whether there is nothing around a command, as with most: then nobody needs to look.</summary>
    public static bool IsBareCommand(ReadOnlySpan<byte> payload) =>
        payload[0] == EntryPayload.Command && !DatabasePayload.Is(payload) && !OncePayload.Is(payload);

    /// <summary>A payload without the headers that have a meaning in this group's log only.</summary>
    public static ReadOnlySpan<byte> WithoutLogHeaders(ReadOnlySpan<byte> payload)
    {
        WatchedPayload.Take(ref payload);
        UserPayload.Take(ref payload, out _);
        ResumedPayload.Take(ref payload, out _); // its deadline is in this group's time, and ASKING may not precede it
        return payload;
    }

    /// <summary>One of these parts, to be kept for as long as its payload.</summary>
    public static ReadOnlyMemory<byte> Keep(ReadOnlySpan<byte> part, ReadOnlyMemory<byte> payload) =>
        payload.Span.Overlaps(part, out int start) ? payload.Slice(start, part.Length) : default;
}
