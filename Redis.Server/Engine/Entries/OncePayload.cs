using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Wraps the log payload of a RAFT.ONCE request. The wrapper is the RESP request <c>RAFT.ANSWER version token
/// payload</c>, where version is the RESP version of the reply. The token field is filled only for transactions,
/// because a single command already contains its token (RAFT.ONCE token …). A single command from a RESP2 client
/// therefore needs no wrapper.
/// </summary>
/// <remarks>
/// The wrapper is a RESP request, which releases before <see cref="GroupVersion.Once"/> read as an unknown command. So
/// below that version, the entry changes no data.
/// </remarks>
internal static class OncePayload
{
    private static ReadOnlySpan<byte> Prefix => "*4\r\n$11\r\nRAFT.ANSWER\r\n$1\r\n"u8;

    // The token follows the one-digit version.
    private static int TokenOffset => Prefix.Length + "2\r\n".Length;

    public static int LengthOf(int token, int payload) =>
        TokenOffset + PayloadBulk.LengthOf(token) + PayloadBulk.LengthOf(payload);

    public static Span<byte> Write(Span<byte> to, int version, ReadOnlySpan<byte> token, int payload)
    {
        new ByteWriter(to).Put(Prefix).Put((byte)('0' + version)).Put("\r\n"u8);
        return PayloadBulk.WriteField(to[TokenOffset..], token, payload);
    }

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Prefix);

    /// <summary>Strips the wrapper and returns the RESP version; 0 if there is no wrapper.</summary>
    public static int Take(scoped ref ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> token)
    {
        token = default;
        if (!Is(payload))
            return 0;

        int version = payload[Prefix.Length] - '0';
        token = PayloadBulk.TakeField(ref payload, TokenOffset);
        return version;
    }
}
