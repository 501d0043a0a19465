namespace Redis.Server.Proxy;

/// <summary>Finds the end of a reply that arrives in parts, without scanning its finished values again.</summary>
internal struct ReplyScanner
{
    private long _valuesLeft;
    private int _position; // beyond the input while a string is incomplete
    private bool _isIncomplete;

    /// <summary>After an incomplete scan, the reply has at least this many bytes.</summary>
    public readonly long MinLength => _isIncomplete ? _position : 0;

    /// <summary>Returns the length of the first reply, or 0. The next call must then begin at the same byte.</summary>
    /// <exception cref="FormatException">The input is not RESP.</exception>
    public int Scan(ReadOnlySpan<byte> input)
    {
        if (!_isIncomplete)
        {
            _isIncomplete = true;
            _valuesLeft = 1;
            _position = 0;
        }

        while (_valuesLeft > 0 && _position <= input.Length)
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
            if (content + _position + line > Array.MaxLength)
                throw new FormatException();

            _position += line + (int)content;
            _valuesLeft += values - 1;
        }

        _isIncomplete = _position > input.Length;
        return _isIncomplete ? 0 : _position;
    }

    /// <summary>After an incomplete scan of this many bytes, returns how many the next scan must leave out.</summary>
    public int Skip(int scanned)
    {
        int count = Math.Min(_position, scanned);
        _position -= count;
        return count;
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
