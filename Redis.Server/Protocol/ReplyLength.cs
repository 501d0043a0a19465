namespace Redis.Server.Protocol;

/// <summary>Finds the boundaries of values in a complete RESP reply.</summary>
internal static class ReplyLength
{
    /// <summary>Length of the first value in <paramref name="reply"/>, including any nested values.</summary>
    /// <exception cref="FormatException">The bytes do not hold a complete value.</exception>
    public static int Measure(ReadOnlySpan<byte> reply)
    {
        int length = 0;
        long valuesLeft = 1;
        while (valuesLeft > 0)
        {
            (int line, long content, long items) = ParseHeader(reply[length..]);
            valuesLeft += items - 1;
            if (content > reply.Length - length - line)
                throw new FormatException("A reply that ends too early.");

            length += line + (int)content;
        }

        return length;
    }

    /// <summary>
    /// Parses the header of an array. Line is the header's length in bytes, and Items the number of elements. Returns
    /// null for a null array or any other type.
    /// </summary>
    public static (int Line, int Items)? ParseArrayHeader(ReadOnlySpan<byte> reply)
    {
        if (reply is not [(byte)'*', not (byte)'-', ..])
            return null;

        (int line, _, long items) = ParseHeader(reply);
        return (line, (int)items);
    }

    /// <summary>
    /// Parses a value's header line. Line is its length in bytes, Content the number of payload bytes after it, and
    /// Items the number of nested values. Both lengths include the CRLF.
    /// </summary>
    private static (int Line, long Content, long Items) ParseHeader(ReadOnlySpan<byte> value)
    {
        int line = value.IndexOf("\r\n"u8) + 2;
        if (line < 3)
            throw new FormatException("A reply without the end of its first line.");

        long number = 0;
        bool isCounted = value[0] is (byte)'$' or (byte)'=' or (byte)'!' or (byte)'*' or (byte)'~' or (byte)'>'
            or (byte)'%';
        if (isCounted && !Numbers.TryParseInteger(value[1..(line - 2)], out number))
            throw new FormatException("A reply with an impossible length.");

        // Strings have content; arrays, sets and pushes have items; a map has two items for each pair. -1 is a null.
        return value[0] switch
        {
            (byte)'$' or (byte)'=' or (byte)'!' => (line, Content: number < 0 ? 0 : number + 2, Items: 0),
            (byte)'*' or (byte)'~' or (byte)'>' => (line, Content: 0, Items: Math.Max(number, 0)),
            (byte)'%' => (line, Content: 0, Items: 2 * Math.Max(number, 0)),
            _ => (line, Content: 0, Items: 0),
        };
    }
}
