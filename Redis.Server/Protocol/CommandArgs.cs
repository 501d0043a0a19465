namespace Redis.Server.Protocol;

/// <summary>The offset and length of one argument in its request frame.</summary>
internal readonly record struct ArgRange(int Offset, int Length);

/// <summary>
/// The arguments of one command, name first, as views of the bytes that came from the wire or the log.
/// </summary>
internal readonly ref struct CommandArgs
{
    private readonly ReadOnlySpan<byte> _frame;
    private readonly ReadOnlySpan<ArgRange> _ranges;

    public CommandArgs(ReadOnlySpan<byte> frame, ReadOnlySpan<ArgRange> ranges)
        : this(frame, ranges, coversFrame: true)
    {
    }

    private CommandArgs(ReadOnlySpan<byte> frame, ReadOnlySpan<ArgRange> ranges, bool coversFrame)
    {
        _frame = frame;
        _ranges = ranges;
        CoversFrame = coversFrame;
    }

    /// <summary>The whole request as a RESP array; the arguments are slices of it.</summary>
    public ReadOnlySpan<byte> Frame => _frame;

    /// <summary>
    /// Whether this view has all arguments of the frame. False if <see cref="From"/> has skipped some.
    /// </summary>
    public bool CoversFrame { get; }

    /// <summary>The positions of the arguments in <see cref="Frame"/>.</summary>
    public ReadOnlySpan<ArgRange> Ranges => _ranges;

    /// <summary>Number of arguments, the command's name included.</summary>
    public int Count => _ranges.Length;

    public int TotalLength
    {
        get
        {
            int sum = 0;
            foreach (ArgRange range in _ranges)
                sum += range.Length;
            return sum;
        }
    }

    /// <summary>Argument <paramref name="index"/>; 0 is the command's name.</summary>
    public ReadOnlySpan<byte> this[int index]
    {
        get
        {
            ArgRange range = _ranges[index];
            return _frame.Slice(range.Offset, range.Length);
        }
    }

    /// <summary>Returns the arguments from <paramref name="first"/> on as a command.</summary>
    public CommandArgs From(int first) => new(_frame, _ranges[first..], CoversFrame && first == 0);

    public List<byte[]> ToList()
    {
        List<byte[]> words = new(Count);
        for (int i = 0; i < Count; i++)
            words.Add(this[i].ToArray());

        return words;
    }

    /// <summary>Returns the frame's bytes from the given argument to the end.</summary>
    public ReadOnlySpan<byte> Tail(int first) => _frame[_ranges[first].Offset..];

    /// <summary>
    /// Whether argument <paramref name="index"/> is the word <paramref name="lowerCase"/> (ASCII, any case).
    /// </summary>
    public bool Is(int index, ReadOnlySpan<byte> lowerCase)
    {
        const int caseBit = 0x20;
        ReadOnlySpan<byte> argument = this[index];
        // Fast path: most mismatches differ in length or in the first letter.
        return argument.Length == lowerCase.Length
            && (argument.IsEmpty || ((argument[0] ^ lowerCase[0]) & ~caseBit) == 0)
            && System.Text.Ascii.EqualsIgnoreCase(argument, lowerCase);
    }
}
