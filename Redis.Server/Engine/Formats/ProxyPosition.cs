using System.Buffers.Text;
using System.Globalization;
using System.Text.Unicode;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// A place in a group's log, which one node gives to a proxy and another node gets back. Its text is the three numbers,
/// separated by dots.
/// </summary>
/// <param name="Group">A hash of the group's cluster id.</param>
/// <param name="Index">A log index.</param>
/// <param name="Detail">For WATCH, the entry's time. For a subscriber, a number of the entry's messages.</param>
internal readonly record struct ProxyPosition(ulong Group, long Index, long Detail)
{
    public const int MaxLength = 64; // with space for CRLF

    public static ProxyPosition? Parse(ReadOnlySpan<byte> text)
    {
        if (!Utf8Parser.TryParse(text, out ulong group, out int length, 'x') || text[length..] is not [(byte)'.', ..])
            return null;

        ReadOnlySpan<byte> numbers = text[(length + 1)..];
        int dot = numbers.IndexOf((byte)'.');
        if (dot < 0 || !Numbers.TryParseInteger(numbers[..dot], out long index))
            return null;

        return Numbers.TryParseInteger(numbers[(dot + 1)..], out long detail) ? new(group, index, detail) : null;
    }

    /// <summary>Writes the text, and returns its length.</summary>
    public int Format(Span<byte> text)
    {
        Utf8.TryWrite(text, CultureInfo.InvariantCulture, $"{Group:x}.{Index}.{Detail}", out int length);
        return length;
    }
}
