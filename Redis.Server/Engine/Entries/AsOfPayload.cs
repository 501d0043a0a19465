namespace Redis.Server.Engine.Entries;

/// <summary>The state that a proxy's read asks for. The values are part of the wire format.</summary>
internal enum AsOfKind : byte
{
    /// <summary>The present state, for a WATCH whose reply is to have a position.</summary>
    Present = (byte)'N',

    /// <summary>The state before the request with a token.</summary>
    Token = (byte)'T',

    /// <summary>The state at a <see cref="Formats.ProxyPosition"/>, for a WATCH that another node has begun.</summary>
    Position = (byte)'P',
}

/// <summary>
/// Wraps a proxy's read as the RESP request <c>RAFT.PAST point request</c>, where the point is an
/// <see cref="AsOfKind"/> and its token or position. The wrapper is the innermost header.
/// </summary>
internal static class AsOfPayload
{
    public static readonly byte[] Present = [(byte)AsOfKind.Present];

    private static ReadOnlySpan<byte> Prefix => "*3\r\n$9\r\nRAFT.PAST\r\n"u8;

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Prefix);

    public static int LengthOf(int point, int request) =>
        Prefix.Length + PayloadBulk.LengthOf(point) + PayloadBulk.LengthOf(request);

    public static Span<byte> Write(Span<byte> to, ReadOnlySpan<byte> point, int request)
    {
        Prefix.CopyTo(to);
        return PayloadBulk.WriteField(to[Prefix.Length..], point, request);
    }

    /// <summary>Strips the wrapper and returns its point; empty if there is none.</summary>
    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> payload) =>
        Is(payload) ? PayloadBulk.TakeField(ref payload, Prefix.Length) : default;
}
