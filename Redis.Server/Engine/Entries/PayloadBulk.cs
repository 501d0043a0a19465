using System.Buffers.Text;

namespace Redis.Server.Engine.Entries;

/// <summary>The RESP bulk strings in the wrappers of a log entry's payload, written and found in place.</summary>
internal static class PayloadBulk
{
    private static ReadOnlySpan<byte> LineEnd => "\r\n"u8;

    /// <summary>The length of a whole bulk string whose contents have this length.</summary>
    public static int LengthOf(int contents) =>
        "$\r\n\r\n".Length + Numbers.FormatInteger(contents, stackalloc byte[Numbers.MaxIntegerLength]) + contents;

    /// <summary>Writes the frame of a bulk string, and returns the place of its contents.</summary>
    public static Span<byte> Reserve(Span<byte> to, int contents)
    {
        to[0] = (byte)'$';
        Span<byte> rest = to[(1 + Numbers.FormatInteger(contents, to[1..]))..];
        LineEnd.CopyTo(rest);
        rest = rest[LineEnd.Length..];
        LineEnd.CopyTo(rest[contents..]);
        return rest[..contents];
    }

    /// <summary>Writes a wrapper's last two arguments, a field and the inner payload, whose place it returns.</summary>
    public static Span<byte> WriteField(Span<byte> to, ReadOnlySpan<byte> field, int payload)
    {
        field.CopyTo(Reserve(to, field.Length));
        return Reserve(to[LengthOf(field.Length)..], payload);
    }

    /// <summary>Returns the field that starts at <paramref name="at"/>, and leaves only the inner payload.</summary>
    public static ReadOnlySpan<byte> TakeField(scoped ref ReadOnlySpan<byte> payload, int at)
    {
        Range range = ContentsAt(payload, at);
        ReadOnlySpan<byte> field = payload[range];
        payload = payload[ContentsAt(payload, range.End.Value + LineEnd.Length)];
        return field;
    }

    /// <summary>The range of the contents of the bulk string that starts at <paramref name="at"/>.</summary>
    public static Range ContentsAt(ReadOnlySpan<byte> payload, int at)
    {
        _ = Utf8Parser.TryParse(payload[(at + 1)..], out int length, out int digits);
        int start = at + 1 + digits + LineEnd.Length;
        return start..(start + length);
    }
}
