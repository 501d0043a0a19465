using System.Buffers;
using System.Text;
using System.Text.Unicode;

namespace Redis.Server.Protocol;

/// <summary>
/// Converts between bytes and strings without loss. Valid UTF-8 is decoded, so names and paths are readable. Any other
/// byte becomes the lone surrogate U+DC00 + byte (surrogateescape, PEP 383), so that a binary password, for example,
/// survives the round trip.
/// </summary>
internal static class ByteText
{
    private const char FirstEscape = '\uDC80';
    private const char LastEscape = '\uDCFF';
    private const char Escape = '\uDC00';

    public static string Decode(ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes))
            return Encoding.UTF8.GetString(bytes);

        StringBuilder text = new(bytes.Length);
        while (bytes.Length > 0)
        {
            bool isCharacter = Rune.DecodeFromUtf8(bytes, out Rune rune, out int length) == OperationStatus.Done;
            if (isCharacter)
            {
                text.Append(rune);
            }
            else
            {
                foreach (byte invalid in bytes[..length])
                    text.Append((char)(Escape | invalid));
            }

            bytes = bytes[length..];
        }

        return text.ToString();
    }

    /// <summary>
    /// Converts a string back to bytes. A lone surrogate that escapes no byte becomes U+FFFD, as in .NET's UTF-8.
    /// </summary>
    public static byte[] Encode(string text)
    {
        if (!text.AsSpan().ContainsAnyInRange(FirstEscape, LastEscape))
            return Encoding.UTF8.GetBytes(text);

        byte[] bytes = new byte[Encoding.UTF8.GetMaxByteCount(text.Length)];
        int written = 0;
        for (ReadOnlySpan<char> left = text; left.Length > 0;)
        {
            bool isCharacter = Rune.DecodeFromUtf16(left, out Rune rune, out int length) == OperationStatus.Done;
            if (!isCharacter && left[0] is >= FirstEscape and <= LastEscape)
                bytes[written++] = (byte)left[0];
            else
                written += rune.EncodeToUtf8(bytes.AsSpan(written));

            left = left[length..];
        }

        return bytes[..written];
    }

    /// <summary>
    /// Whether the char at an index is an escaped byte rather than the second half of a surrogate pair.
    /// </summary>
    public static bool IsEscapedByte(string text, int at) =>
        text[at] is >= FirstEscape and <= LastEscape && (at == 0 || !char.IsHighSurrogate(text[at - 1]));

    /// <summary>Whether the string contains escaped bytes, which were not valid UTF-8.</summary>
    public static bool HasEscapedBytes(string text)
    {
        for (int i = 0; i < text.Length; i++)
        {
            if (IsEscapedByte(text, i))
                return true;
        }

        return false;
    }
}
