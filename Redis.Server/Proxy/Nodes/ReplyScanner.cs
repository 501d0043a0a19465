namespace Redis.Server.Proxy;

/// <summary>Finds the end of a reply that arrives in parts, without scanning its finished values again.</summary>
internal struct ReplyScanner
{
    private long _valuesLeft;
    private int _position;

    /// <summary>After an incomplete scan, the reply has at least this many bytes.</summary>
    public long MinLength { get; private set; }

    /// <summary>Returns the length of the first reply, or 0. The next call must then begin at the same byte.</summary>
    /// <exception cref="FormatException">The input is not RESP.</exception>
    public int Scan(ReadOnlySpan<byte> input)
    {
        if (_valuesLeft == 0)
        {
            _valuesLeft = 1;
            _position = 0;
            MinLength = 0;
        }

        while (_valuesLeft > 0)
        {
            ReadOnlySpan<byte> rest = input[_position..];
            if (rest.IsEmpty)
                return 0;
            if (!"+-:$*_,#(=!%~>|"u8.Contains(rest[0]))
                throw new FormatException();

            int line = rest.IndexOf((byte)'\r') + 2;
            if (line < 2 || line > rest.Length)
                return 0;

            (long content, long values) = Contents(rest[0], rest[1..(line - 2)]);
            MinLength = _position + line + content;
            if (MinLength > Array.MaxLength)
                throw new FormatException();
            if (MinLength > input.Length)
                return 0;

            _position = (int)MinLength;
            _valuesLeft += values - 1;
        }

        return _position;
    }

    /// <summary>The bytes and the values that follow a header. An attribute precedes its value.</summary>
    private static (long Bytes, long Values) Contents(byte type, ReadOnlySpan<byte> text)
    {
        if (type is (byte)'+' or (byte)'-' or (byte)':' or (byte)'_' or (byte)',' or (byte)'#' or (byte)'(')
            return (0, 0);
        if (!Numbers.TryParseInteger(text, out long count) || count is < -1 or > int.MaxValue)
            throw new FormatException();

        return type switch
        {
            _ when count < 0 => (0, 0),
            (byte)'$' or (byte)'=' or (byte)'!' => (count + 2, 0),
            (byte)'%' => (0, 2 * count),
            (byte)'|' => (0, 2 * count + 1),
            _ => (0, count),
        };
    }
}
