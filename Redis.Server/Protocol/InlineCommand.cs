namespace Redis.Server.Protocol;

/// <summary>
/// Splits an inline command (a line of text, as typed into telnet) into words, as Redis's sdssplitargs does. Spaces
/// separate the words. A word may be in "double quotes", with escapes such as \xHH, or in 'single quotes'.
/// </summary>
internal static class InlineCommand
{
    /// <summary>False when a quote is left open or is followed by something that is not a space.</summary>
    public static bool TrySplit(ReadOnlySpan<byte> line, out List<byte[]> words)
    {
        words = [];
        // Redis treats the line as a C string, which ends at a NUL byte.
        int end = line.IndexOf((byte)0);
        if (end >= 0)
            line = line[..end];
        int i = 0;
        while (true)
        {
            while (i < line.Length && IsSpace(line[i]))
                i++;
            if (i == line.Length)
                return true;
            List<byte> word = [];
            if (!ReadWord(line, ref i, word))
                return false;
            words.Add([.. word]);
        }
    }

    /// <summary>
    /// Reads the quoted text that starts at <paramref name="i"/> and advances past its closing quote. Returns false if
    /// there is no closing quote.
    /// </summary>
    public static bool ReadQuoted(ReadOnlySpan<byte> line, ref int i, List<byte> word)
    {
        byte quote = line[i++];
        bool isClosed = quote == '"' ? ReadDoubleQuoted(line, ref i, word) : ReadSingleQuoted(line, ref i, word);
        i++; // the closing quote
        return isClosed;
    }

    private static bool ReadWord(ReadOnlySpan<byte> line, ref int i, List<byte> word)
    {
        while (i < line.Length)
        {
            byte b = line[i];
            if (IsSpace(b))
                return true;
            if (b is (byte)'"' or (byte)'\'')
                return ReadQuoted(line, ref i, word) && (i == line.Length || IsSpace(line[i]));

            word.Add(b);
            i++;
        }

        return true;
    }

    private static bool ReadDoubleQuoted(ReadOnlySpan<byte> line, ref int i, List<byte> word)
    {
        for (; i < line.Length; i++)
        {
            byte b = line[i];
            if (b == '"')
                return true;
            if (b != '\\' || i + 1 >= line.Length)
            {
                word.Add(b);
                continue;
            }

            if (line[i + 1] == 'x' && i + 3 < line.Length
                && char.IsAsciiHexDigit((char)line[i + 2]) && char.IsAsciiHexDigit((char)line[i + 3]))
            {
                word.Add((byte)(HexValue(line[i + 2]) << 4 | HexValue(line[i + 3])));
                i += 3;
                continue;
            }

            i++;
            word.Add(line[i] switch
            {
                (byte)'n' => (byte)'\n',
                (byte)'r' => (byte)'\r',
                (byte)'t' => (byte)'\t',
                (byte)'b' => (byte)'\b',
                (byte)'a' => (byte)'\a',
                byte other => other,
            });
        }

        return false;
    }

    private static bool ReadSingleQuoted(ReadOnlySpan<byte> line, ref int i, List<byte> word)
    {
        for (; i < line.Length; i++)
        {
            if (line[i] == '\'')
                return true;
            if (line[i] == '\\' && i + 1 < line.Length && line[i + 1] == '\'')
                i++;
            word.Add(line[i]);
        }

        return false;
    }

    private static int HexValue(byte digit) => digit <= '9' ? digit - '0' : (digit | 0x20) - 'a' + 10;

    private static bool IsSpace(byte b) => b is (byte)' ' or (>= (byte)'\t' and <= (byte)'\r');
}
