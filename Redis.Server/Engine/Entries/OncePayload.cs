using System.Buffers.Text;

namespace Redis.Server.Engine;

/// <summary>
/// Wraps an idempotent request with its token and the RESP version of its reply, as the RESP request <c>RAFT.ANSWER
/// version token payload</c>. The token field is used only for transactions. A single command already contains its
/// token (RAFT.ONCE token …), so the field is empty, and for a RESP2 client such a command needs no wrapper at all.
/// </summary>
/// <remarks>
/// The wrapper is RESP so that older releases read it as an unknown command and change nothing. Newer members also
/// change nothing until the group has reached <see cref="GroupVersion.Once"/>. All members thus agree, and the
/// proposing node need not know the group version.
/// </remarks>
internal static class OncePayload
{
    private static ReadOnlySpan<byte> Begin => "*4\r\n$11\r\nRAFT.ANSWER\r\n$1\r\n"u8;

    private static int TokenAt => Begin.Length + "2\r\n".Length;

    public static byte[] Wrap(int version, byte[] token, ReadOnlySpan<byte> payload)
    {
        using RespWriter head = new();
        head.Raw(Begin);
        head.Raw([(byte)('0' + version), (byte)'\r', (byte)'\n']);
        head.BulkString(token);
        Span<byte> length = stackalloc byte[Numbers.MaxIntegerLength];
        length = length[..Numbers.FormatInteger(payload.Length, length)];
        return [.. head.Written, (byte)'$', .. length, .. "\r\n"u8, .. payload, .. "\r\n"u8];
    }

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Begin);

    /// <summary>Strips the wrapper and returns the RESP version; 0 if there is no wrapper.</summary>
    public static int Take(scoped ref ReadOnlySpan<byte> payload, out ReadOnlySpan<byte> token)
    {
        token = default;
        if (!Is(payload))
            return 0;

        int version = payload[Begin.Length] - '0';
        Range place = BulkAt(payload, TokenAt);
        token = payload[place];
        payload = payload[BulkAt(payload, place.End.Value + "\r\n".Length)];
        return version;
    }

    /// <summary>The range of the contents of the bulk string that starts at <paramref name="at"/>.</summary>
    private static Range BulkAt(ReadOnlySpan<byte> payload, int at)
    {
        _ = Utf8Parser.TryParse(payload[(at + 1)..], out int length, out int digits);
        int start = at + 1 + digits + "\r\n".Length;
        return start..(start + length);
    }
}
