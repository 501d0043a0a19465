namespace Redis.Server.Engine.Formats;

/// <summary>
/// Marc Lehmann's LZF format, in which RDB stores long strings. A control byte n below 32 is followed by n + 1 literal
/// bytes. Any other control byte starts a match. Its upper three bits hold the length minus 2; if they are 7, the next
/// byte is added to the length. Its lower five bits and one more byte hold the distance minus 1.
/// </summary>
/// <remarks>
/// The compressor is a greedy LZ77 parser with one candidate for each hash. A script can store the result of DUMP, so
/// the hash, the limits and the margins must never change. With these, the bytes also equal redis-server's.
/// </remarks>
internal sealed class Lzf
{
    /// <summary>The most bytes that a 3-byte match can produce, which bounds the expansion of a valid input.</summary>
    public const int MaxMatch = LongMatch + byte.MaxValue;

    private const int MinMatch = 3;
    private const int LongMatch = 9;
    private const int MaxLiterals = 32;
    private const int MaxDistance = 8192;

    // The space that must remain in the output before a match, and before the last two bytes of the input.
    private const int MatchMargin = 5;
    private const int EndMargin = 4;

    // Maps the hash of three bytes to the position where they last occurred. Positions continue from one input to the
    // next (_consumed is the total so far), so the table need not be cleared between inputs.
    private readonly int[] _lastSeen = new int[ushort.MaxValue + 1];
    private int _consumed;

    /// <summary>
    /// Compresses into <paramref name="output"/> and returns the length, or 0 if the result does not fit. Callers pass
    /// a buffer shorter than the input to compress only when it saves space.
    /// </summary>
    public int Compress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        if (input.Length < MinMatch)
            return 0;
        if (_consumed > int.MaxValue - input.Length)
        {
            Array.Clear(_lastSeen);
            _consumed = 0;
        }

        // 'origin' is where this input begins in the positions of _lastSeen; 'encoded' counts its finished bytes.
        int origin = _consumed, encoded = 0;
        _consumed += input.Length;
        Span<byte> free = output;
        while (FindMatch(input, encoded, origin) is (int start, > 0 and int source))
        {
            int literals = start - encoded, length = MatchLength(input[start..], input[source..]);
            // Each run of up to MaxLiterals literals needs one control byte.
            if (literals + ((literals + MaxLiterals - 1) / MaxLiterals) + MatchMargin > free.Length)
                return 0;

            free = WriteMatch(WriteLiterals(free, input[encoded..start]), length, start - source);
            encoded = start + length;

            // Of the positions inside a match, only the last two become candidates.
            for (int at = encoded - 2; at < encoded && at + MinMatch <= input.Length; at++)
                _lastSeen[Hash(Trigram(input, at))] = origin + at;
        }

        // The rest becomes literals. EndMargin covers the last two bytes, at which no match can begin.
        int searched = Math.Max(input.Length - 2 - encoded, 0);
        return searched + (searched / MaxLiterals) + EndMargin > free.Length ? 0
            : output.Length - WriteLiterals(free, input[encoded..]).Length;
    }

    /// <summary>
    /// Expands <paramref name="input"/> to exactly fill <paramref name="output"/>; false if the input is damaged.
    /// </summary>
    public static bool TryDecompress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        int written = 0;
        while (input is [byte control, ..])
        {
            // The item yields 'length' bytes of output, and takes 'size' bytes of input with its control byte.
            int length = control < MaxLiterals ? control + 1 : (control >> 5) + 2;
            int size = control < MaxLiterals ? 1 + length : EncodedSizeOfMatch(length);
            if (size > input.Length)
                return false;

            if (control >= MaxLiterals)
            {
                length += size == 3 ? input[1] : 0; // a long match has an extra byte for its length
                if (!TryRepeat(output, written, length, distance: ((control & 31) << 8) + input[size - 1] + 1))
                    return false;
            }
            else if (!input[1..size].TryCopyTo(output[written..]))
            {
                return false;
            }

            written += length;
            input = input[size..];
        }

        return written == output.Length;
    }

    private static int EncodedSizeOfMatch(int length) => length == LongMatch ? 3 : 2;

    private static bool TryRepeat(Span<byte> output, int at, int length, int distance)
    {
        if (distance > at || length > output.Length - at)
            return false;

        // A match may overlap its source. Each copy then doubles the part that can be repeated.
        // That part reaches from "source" to "at", so its length is at - source.
        for (int source = at - distance, end = at + length; at < end; at += at - source)
            output.Slice(source, Math.Min(at - source, end - at)).CopyTo(output[at..]);
        return true;
    }

    /// <summary>The next position whose three bytes occurred before, and where. A source of 0 means none.</summary>
    private (int Start, int Source) FindMatch(ReadOnlySpan<byte> input, int from, int origin)
    {
        int[] lastSeen = _lastSeen;
        for (int at = from; at + MinMatch <= input.Length; at++)
        {
            int trigram = Trigram(input, at);
            ref int seen = ref lastSeen[Hash(trigram)];
            int source = seen - origin;
            seen = origin + at;
            if (source > 0 && at - source <= MaxDistance && Trigram(input, source) == trigram)
                return (at, source);
        }

        return default;
    }

    /// <summary>
    /// A match ends before the last two bytes of the input, unless it needs them to reach a length of 3 or 19.
    /// The format does not require this rule. It keeps the output equal to redis-server's.
    /// </summary>
    private static int MatchLength(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> source)
    {
        int alwaysCompared = rest.Length >= 19 ? 19 : MinMatch;
        int maxLength = Math.Clamp(rest.Length - 2, alwaysCompared, MaxMatch);
        return rest[..maxLength].CommonPrefixLength(source);
    }

    private static Span<byte> WriteLiterals(Span<byte> free, ReadOnlySpan<byte> literals)
    {
        while (Math.Min(literals.Length, MaxLiterals) is > 0 and int count)
        {
            free[0] = (byte)(count - 1);
            literals[..count].CopyTo(free[1..]);
            literals = literals[count..];
            free = free[(1 + count)..];
        }

        return free;
    }

    private static Span<byte> WriteMatch(Span<byte> free, int length, int distance)
    {
        int size = 0;
        free[size++] = (byte)(((Math.Min(length, LongMatch) - 2) << 5) | ((distance - 1) >> 8));
        if (length >= LongMatch)
            free[size++] = (byte)(length - LongMatch);
        free[size++] = (byte)(distance - 1);
        return free[size..];
    }

    private static int Trigram(ReadOnlySpan<byte> input, int at) =>
        (input[at] << 16) | (input[at + 1] << 8) | input[at + 2];

    private static ushort Hash(int trigram) => (ushort)((trigram >> 8) - (5 * trigram));
}
