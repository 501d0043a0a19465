using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// Wraps the log payload of a RAFT.ONCE request. The wrapper is the RESP request <c>RAFT.ANSWER version token
/// payload</c>, where version is the RESP version of the reply. The token field is filled only for transactions,
/// because a single command already contains its token (RAFT.ONCE token …). A single command from a RESP2 client
/// therefore needs no wrapper.
/// </summary>
/// <remarks>
/// The wrapper is a RESP request so that it is safe in a cluster whose members run different releases. An older release
/// reads the wrapper as an unknown command, and applies the entry without changing any data. A newer release likewise
/// changes no data until all members support RAFT.ONCE (<see cref="Formats.GroupVersion.Once"/>). All members thus
/// agree, and the proposing node need not check their releases.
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
        return PayloadBulk.Reserve(PayloadBulk.Write(to[TokenOffset..], token), payload);
    }

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Prefix);

    /// <summary>Strips the wrapper and returns the RESP version; 0 if there is no wrapper.</summary>
    public static int Take(scoped ref ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> token)
    {
        token = default;
        if (!Is(payload))
            return 0;

        int version = payload[Prefix.Length] - '0';
        Range tokenRange = PayloadBulk.ContentsAt(payload, TokenOffset);
        token = payload[tokenRange];
        payload = payload[PayloadBulk.ContentsAt(payload, tokenRange.End.Value + "\r\n".Length)];
        return version;
    }
}
