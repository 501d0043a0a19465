using System.Buffers.Text;
using Redis.Server.Data;
using Redis.Server.Protocol;

namespace Redis.Server.Entries;

/// <summary>
/// A request with a token and the version of RESP in which it is answered: <c>RAFT.ANSWER version token payload</c> as
/// a request. A single command says its token itself, so here that is empty, and in RESP2 it goes without
/// this. Members of earlier releases take it for an unknown command, which does nothing: so where it stands in the log
/// decides whether it counts (<see cref="GroupVersion.Once"/>), and nobody has to know beforehand.
/// </summary>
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

    /// <summary>Removes version and token from the payload, and returns the version; 0: it does not say.</summary>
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

    /// <summary>The text whose length is said at a place.</summary>
    private static Range BulkAt(ReadOnlySpan<byte> payload, int at)
    {
        _ = Utf8Parser.TryParse(payload[(at + 1)..], out int length, out int digits);
        int start = at + 1 + digits + "\r\n".Length;
        return start..(start + length);
    }
}
