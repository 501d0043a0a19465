using System.Buffers.Text;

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
/// <remarks>
/// It is a RESP request so that a shard group of an older release, to which it is relayed, replies with an error.
/// </remarks>
internal static class AsOfPayload
{
    public static readonly byte[] Present = [(byte)AsOfKind.Present];

    private static ReadOnlySpan<byte> Prefix => "*3\r\n$9\r\nRAFT.PAST\r\n"u8;

    public static bool Is(ReadOnlySpan<byte> payload) => payload.StartsWith(Prefix);

    /// <summary>Wraps the request in a payload that has no token.</summary>
    public static byte[] Wrap(ReadOnlySpan<byte> point, ReadOnlySpan<byte> payload)
    {
        ReadOnlySpan<byte> request = new Envelope(payload).Request;
        using RespWriter wrapped = new();
        wrapped.Raw(payload[..^request.Length]);
        wrapped.Raw(Prefix);
        wrapped.BulkString(point);
        wrapped.BulkString(request);
        return wrapped.Written.ToArray();
    }

    /// <summary>Strips the wrapper and returns its point; empty if there is none.</summary>
    public static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> payload)
    {
        if (!Is(payload))
            return default;

        ReadOnlySpan<byte> point = ReadBulk(payload[Prefix.Length..], out ReadOnlySpan<byte> rest);
        payload = ReadBulk(rest, out _);
        return point;
    }

    private static ReadOnlySpan<byte> ReadBulk(ReadOnlySpan<byte> from, out ReadOnlySpan<byte> rest)
    {
        _ = Utf8Parser.TryParse(from[1..], out int length, out int digits);
        int start = 1 + digits + "\r\n".Length;
        rest = from[(start + length + "\r\n".Length)..];
        return from.Slice(start, length);
    }
}
