namespace Redis.Server.Protocol;

internal enum ParseStatus
{
    /// <summary>
    /// One request; its arguments are ready. An empty line or "*0" gives a request without arguments: skip it.
    /// </summary>
    Complete,

    /// <summary>The request is incomplete. Append more input, and call again from the same first byte.</summary>
    Incomplete,

    /// <summary>A protocol error. Reply with <see cref="RequestParser.Error"/> and close the connection.</summary>
    Error,
}

/// <summary>
/// Parses requests (RESP arrays or inline commands) from contiguous bytes. Use one instance per connection or log
/// reader: it remembers its position in an incomplete request, so that parsing stays linear however fragmented the
/// input is. Errors and limits are those of Redis's networking.c.
/// </summary>
internal sealed class RequestParser
{
    /// <summary>The longest inline request and the longest length line.</summary>
    public const int MaxLineLength = 64 * 1024;

    private const int InitialArguments = 8;
    private const int MaxKeptArguments = 1024;
    private const int MaxUnauthenticatedArguments = 10;
    private const int MaxUnauthenticatedBulkLength = 16 * 1024;

    // The shortest length line, such as "$1\r\n".
    private const int MinLineLength = 4;
    private const int CrLfLength = 2;
    private const int UnknownLength = -1;

    private ArgRange[] _ranges = new ArgRange[InitialArguments];
    private int _count; // the arguments parsed so far
    private int _announcedCount;
    private int _position; // the bytes of the current request that are already parsed
    private int _bulkLength = UnknownLength; // of the current argument
    private byte[]? _inlineFrame;
    private int _inlineLength;

    /// <summary>proto-max-bulk-len: the longest argument, in bytes.</summary>
    public long MaxBulkLength { get; set; } = 512L * 1024 * 1024;

    /// <summary>Before AUTH a client may send at most 10 arguments of at most 16 KiB.</summary>
    public bool IsAuthenticated { get; set; } = true;

    /// <summary>After <see cref="ParseStatus.Error"/>: the reply, without its leading '-'.</summary>
    public string? Error { get; private set; }

    /// <summary>After <see cref="ParseStatus.Incomplete"/>: the request has at least this many bytes.</summary>
    public int MinRequestLength { get; private set; }

    public int Count => _count;

    public bool WasInline => _inlineLength > 0;

    /// <summary>
    /// The complete request as a RESP array: the bytes received, or, for an inline command, the array it stands for.
    /// Valid until the next call. <paramref name="input"/> and <paramref name="consumed"/> must be the values from the
    /// <see cref="Parse"/> call that completed the request.
    /// </summary>
    public ReadOnlySpan<byte> Frame(ReadOnlySpan<byte> input, int consumed) =>
        WasInline ? _inlineFrame.AsSpan(0, _inlineLength) : input[..consumed];

    /// <summary>The arguments of the complete request, as views of its frame.</summary>
    public CommandArgs Args(ReadOnlySpan<byte> frame) => new(frame, _ranges.AsSpan(0, _count));

    /// <summary>Parses a frame that is known to be complete. It allocates, so hot paths keep a parser.</summary>
    public static CommandArgs ArgsOf(ReadOnlySpan<byte> frame)
    {
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        parser.Parse(frame, out _);
        return parser.Args(frame);
    }

    /// <summary>
    /// Takes over the argument positions that another parser found, so that a request need not be parsed again. The
    /// request must have at most 8 arguments (InitialArguments).
    /// </summary>
    public void Restore(ReadOnlySpan<ArgRange> ranges)
    {
        for (int i = 0; i < ranges.Length; i++)
            _ranges[i] = ranges[i];

        _count = ranges.Length;
    }

    /// <summary>Discards the progress made on an incomplete request.</summary>
    public void Reset()
    {
        _announcedCount = 0;
        _position = 0;
        _bulkLength = UnknownLength;
    }

    /// <summary>
    /// Parses the request that starts at the first byte of <paramref name="input"/>. After Incomplete the next call
    /// must start at the same byte. <paramref name="consumed"/> is the request's length when complete, else 0.
    /// </summary>
    public ParseStatus Parse(ReadOnlySpan<byte> input, out int consumed)
    {
        consumed = 0;
        if (_position == 0)
        {
            _count = 0;
            _inlineLength = 0;

            // Shrink the array after a request with many arguments, so that a long-lived parser does not retain it.
            // Input with fewer bytes than the array has slots cannot fill it.
            if (_ranges.Length > MaxKeptArguments && input.Length < _ranges.Length)
                _ranges = new ArgRange[InitialArguments];
            if (input.IsEmpty)
            {
                _inlineFrame = null;
                return NeedAtLeast(1);
            }

            if (input[0] != '*')
                return ParseInline(input, out consumed);
            ParseStatus header = ParseHeader(input);
            if (header != ParseStatus.Complete)
                return header;
        }

        if (_bulkLength == UnknownLength)
            ParseShortArguments(input);

        while (_count < _announcedCount)
        {
            ParseStatus argument = ParseArgument(input);
            if (argument != ParseStatus.Complete)
                return argument;
        }

        consumed = _position;
        Reset();
        return ParseStatus.Complete;
    }

    // Here and in ParseArgument, Complete refers to that part of the request only.
    private ParseStatus ParseHeader(ReadOnlySpan<byte> input)
    {
        LengthLine line = ReadLength(input, start: 1, out long length, out int end);
        if (line == LengthLine.Partial)
            return NeedAtLeast(Math.Max(MinLineLength, input.Length + 1));
        if (line == LengthLine.TooLong)
            return Fail("too big mbulk count string");
        if (line == LengthLine.Invalid || length > int.MaxValue)
            return Fail("invalid multibulk length");
        if (length > MaxUnauthenticatedArguments && !IsAuthenticated)
            return Fail("unauthenticated multibulk length");
        _position = end;
        _announcedCount = (int)Math.Max(length, 0);
        return ParseStatus.Complete;
    }

    /// <summary>
    /// The fast path for fully received arguments of up to 99 bytes. It leaves all other cases, and all errors, to
    /// <see cref="ParseArgument"/>.
    /// </summary>
    private void ParseShortArguments(ReadOnlySpan<byte> input)
    {
        ArgRange[] ranges = _ranges;
        int position = _position;
        int count = _count;
        int maxCount = Math.Min(_announcedCount, ranges.Length);
        // Each argument is "$d\r\n" or "$dd\r\n", followed by its bytes and "\r\n", so it has at least six bytes.
        while (count < maxCount && position + 5 < input.Length && input[position] == '$')
        {
            uint length = (uint)(input[position + 1] - '0');
            if (length > 9)
                break;

            int start = position + MinLineLength;
            if (input[position + 2] != '\r')
            {
                uint ones = (uint)(input[position + 2] - '0');
                bool hasLeadingZero = length == 0;
                if (hasLeadingZero || ones > 9 || input[position + 3] != '\r')
                    break;

                length = length * 10 + ones;
                start++;
            }

            position = start + (int)length + CrLfLength;
            if (position > input.Length)
                break;

            ranges[count++] = new ArgRange(start, (int)length);
            _position = position;
        }

        _count = count;
    }

    private ParseStatus ParseArgument(ReadOnlySpan<byte> input)
    {
        if (_bulkLength == UnknownLength)
        {
            if (_position >= input.Length)
                return NeedAtLeast(_position + MinLineLength);
            // Like Redis, find the end of the line before checking for the '$'.
            bool isBulk = input[_position] == '$';
            LengthLine line = ReadLength(input, isBulk ? _position + 1 : _position, out long length, out int end);
            if (line == LengthLine.Partial)
                return NeedAtLeast(Math.Max(_position + MinLineLength, input.Length + 1));
            if (line == LengthLine.TooLong)
                return Fail("too big bulk count string");
            if (!isBulk)
                return Fail($"expected '$', got '{(char)input[_position]}'");
            if (line == LengthLine.Invalid || length < 0 || length > MaxBulkLength
                || length > Array.MaxLength - end - (long)CrLfLength)
            {
                return Fail("invalid bulk length");
            }

            if (length > MaxUnauthenticatedBulkLength && !IsAuthenticated)
                return Fail("unauthenticated bulk length");
            _position = end;
            _bulkLength = (int)length;
        }

        int next = _position + _bulkLength + CrLfLength;
        if (next > input.Length)
            return NeedAtLeast(next);
        if (_count == _ranges.Length)
            Array.Resize(ref _ranges, _count * 2);
        _ranges[_count++] = new ArgRange(_position, _bulkLength);
        _position = next;
        _bulkLength = UnknownLength;
        return ParseStatus.Complete;
    }

    private enum LengthLine
    {
        Valid,
        Invalid,
        Partial,
        TooLong,
    }

    /// <summary>Reads a decimal up to CR LF; <paramref name="end"/> is the first byte of the next line.</summary>
    private static LengthLine ReadLength(ReadOnlySpan<byte> input, int start, out long length, out int end)
    {
        length = 0;
        // Fast path for lengths of one to three digits without a leading zero.
        int digits = 0;
        for (int i = start; i < input.Length && digits < 4; i++, digits++)
        {
            uint digit = (uint)(input[i] - '0');
            if (digit > 9)
                break;
            length = length * 10 + digit;
        }

        end = start + digits + CrLfLength;
        if (digits is > 0 and < 4 && end <= input.Length && input[end - CrLfLength] == '\r'
            && (digits == 1 || input[start] != '0'))
        {
            return LengthLine.Valid;
        }

        int carriageReturn = input[start..].IndexOf((byte)'\r');
        if (carriageReturn < 0)
            return input.Length - start > MaxLineLength ? LengthLine.TooLong : LengthLine.Partial;
        end = start + carriageReturn + CrLfLength;
        if (end > input.Length)
            return LengthLine.Partial;
        return Numbers.TryParseInteger(input.Slice(start, carriageReturn), out length)
            ? LengthLine.Valid : LengthLine.Invalid;
    }

    private ParseStatus ParseInline(ReadOnlySpan<byte> input, out int consumed)
    {
        consumed = 0;
        int lineFeed = input.IndexOf((byte)'\n');
        if (lineFeed < 0)
        {
            return input.Length > MaxLineLength
                ? Fail("too big inline request") : NeedAtLeast(input.Length + 1);
        }

        ReadOnlySpan<byte> line = input[..lineFeed];
        if (line.Length > 0 && line[^1] == '\r')
            line = line[..^1];
        if (!InlineCommand.TrySplit(line, out List<byte[]> words))
            return Fail("unbalanced quotes in request");
        consumed = lineFeed + 1;
        if (words.Count > 0)
            BuildInlineFrame(words);
        return ParseStatus.Complete;
    }

    private void BuildInlineFrame(List<byte[]> words)
    {
        RespWriter writer = new();
        writer.ArrayHeader(words.Count);
        foreach (byte[] word in words)
        {
            writer.BulkString(word);
            if (_count == _ranges.Length)
                Array.Resize(ref _ranges, _count * 2);
            _ranges[_count++] = new ArgRange(writer.Written.Length - word.Length - CrLfLength, word.Length);
        }

        _inlineFrame = writer.Written.ToArray();
        _inlineLength = _inlineFrame.Length;
        writer.Dispose();
    }

    private ParseStatus NeedAtLeast(int bytes)
    {
        MinRequestLength = bytes;
        return ParseStatus.Incomplete;
    }

    private ParseStatus Fail(string reason)
    {
        Error = $"{ProxyProtocol.ProtocolError}: {reason}";
        Reset();
        return ParseStatus.Error;
    }
}
