using System.Text;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Decodes text files as editors save them: UTF-8 with or without a byte-order mark, or UTF-16 with one, and lines that
/// end in LF, CRLF or CR. Invalid UTF-8 bytes are preserved (see <see cref="ByteText"/>).
/// </summary>
internal static class TextFile
{
    private static readonly string[] LineEnds = ["\r\n", "\n", "\r"];

    /// <exception cref="IOException">The file cannot be read or is not a text file.</exception>
    /// <exception cref="UnauthorizedAccessException">This process may not read the file.</exception>
    public static string ReadFile(string path) => Decode(File.ReadAllBytes(path));

    /// <exception cref="IOException">The content contains NUL characters, so it is not text.</exception>
    public static string Decode(ReadOnlySpan<byte> bytes)
    {
        string text = bytes switch
        {
            [0xEF, 0xBB, 0xBF, ..] => ByteText.Decode(bytes[3..]),
            [0xFF, 0xFE, ..] => Encoding.Unicode.GetString(bytes[2..]),
            [0xFE, 0xFF, ..] => Encoding.BigEndianUnicode.GetString(bytes[2..]),
            _ => ByteText.Decode(bytes),
        };
        return !text.Contains('\0') ? text
            : throw new IOException(
                "there are zero bytes in it, as in UTF-16 without a byte-order mark: save it as UTF-8");
    }

    public static string[] Lines(string text) => text.Split(LineEnds, StringSplitOptions.None);

    /// <summary>Logs a warning for each location (such as a file and line) that contains invalid UTF-8.</summary>
    public static void WarnOfInvalidUtf8(IReadOnlyList<string> notUtf8, ILogger logger)
    {
        foreach (string place in notUtf8)
        {
            logger.LogWarning(
                "{Place} is not UTF-8 and is taken as it is. A password in it differs from the one that clients send. Save the file as UTF-8", place);
        }
    }

    /// <summary>Returns the line ending that the text uses, so that appended lines can match it.</summary>
    public static string DetectLineEnding(string text) =>
        text.Contains("\r\n", StringComparison.Ordinal) ? "\r\n" : "\n";
}
