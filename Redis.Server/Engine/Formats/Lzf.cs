using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Formats;

internal interface ILzfCompressor
{
    /// <summary>Compresses into <paramref name="output"/>, and returns the length, or 0 if it does not fit.</summary>
    int Compress(ReadOnlySpan<byte> input, Span<byte> output);
}

/// <summary>
/// Marc Lehmann's LZF format, in which RDB stores long strings. A control byte n below 32 is followed by n + 1 literal
/// bytes. Any other control byte starts a match. Its upper three bits hold the length minus 2; if they are 7, the next
/// byte is added to the length. Its lower five bits and one more byte hold the distance minus 1.
/// </summary>
/// <remarks>
/// The compressor is a greedy LZ77 parser with one candidate for each hash. A script can store the result of DUMP, so
/// the hash, the limits and the margins must never change. With these, the bytes also equal redis-server's.
/// </remarks>
internal sealed class Lzf : ILzfCompressor
{
    /// <summary>The most bytes that a 3-byte match can produce, which bounds the expansion of a valid input.</summary>
    public const int MaxMatch = LongMatch + byte.MaxValue;

    public const int MaxLiterals = 32;
    public const int MaxDistance = 8192;

    private const int MinMatch = 3;
    private const int LongMatch = 9;

    // No match begins in the last bytes of the input.
    private const int TailBytes = MinMatch - 1;

    // The fields of a match's control byte.
    private const int LengthShift = 5;
    private const int LengthBias = 2;
    private const int DistanceMask = (1 << LengthShift) - 1;

    // The space that must remain in the output before a match, and before the last two bytes of the input.
    private const int MatchMargin = 5;
    private const int EndMargin = 4;

    // Maps the hash of three bytes to the position where they last occurred. Positions continue from one input to the
    // next (_consumed is the total so far), so the table need not be cleared between inputs.
    private readonly int[] _lastSeen = new int[ushort.MaxValue + 1];
    private int _consumed;

    public int Compress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        if (input.Length < MinMatch)
            return 0;

        int origin = ReservePositions(input.Length);
        int encoded = 0;
        Span<byte> free = output;
        while (TryFindMatch(input, encoded, origin, out int start, out int source))
        {
            int literals = start - encoded;
            int controlBytes = (literals + MaxLiterals - 1) / MaxLiterals;
            if (literals + controlBytes + MatchMargin > free.Length)
                return 0;

            int length = MatchLength(input[start..], input[source..]);
            free = WriteLiterals(free, input[encoded..start]);
            free = WriteMatch(free, length, distance: start - source);
            encoded = start + length;

            // Of the positions inside a match, only the last two become candidates.
            for (int at = encoded - 2; at < encoded && at + MinMatch <= input.Length; at++)
                _lastSeen[Hash(Trigram(input, at))] = origin + at;
        }

        int literalsBeforeTail = Math.Max(input.Length - TailBytes - encoded, 0);
        if (literalsBeforeTail + (literalsBeforeTail / MaxLiterals) + EndMargin > free.Length)
            return 0;

        free = WriteLiterals(free, input[encoded..]);
        return output.Length - free.Length;
    }

    /// <summary>
    /// Expands <paramref name="input"/> to exactly fill <paramref name="output"/>; false if the input is damaged.
    /// </summary>
    public static bool TryDecompress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        int written = 0;
        while (input is [byte control, ..])
        {
            int length;
            int encodedSize;
            if (control < MaxLiterals)
            {
                length = control + 1;
                encodedSize = 1 + length;
                if (encodedSize > input.Length || !input[1..encodedSize].TryCopyTo(output[written..]))
                    return false;
            }
            else
            {
                length = (control >> LengthShift) + LengthBias;
                bool hasLengthByte = length == LongMatch;
                encodedSize = hasLengthByte ? 3 : 2;
                if (encodedSize > input.Length)
                    return false;

                if (hasLengthByte)
                    length += input[1];

                int distance = ((control & DistanceMask) << 8) + input[encodedSize - 1] + 1;
                if (!TryRepeat(output, written, length, distance))
                    return false;
            }

            written += length;
            input = input[encodedSize..];
        }

        return written == output.Length;
    }

    private static bool TryRepeat(Span<byte> output, int at, int length, int distance)
    {
        if (distance > at || length > output.Length - at)
            return false;

        // A match may overlap its source. Each copy then doubles the part that can be repeated.
        int source = at - distance;
        int end = at + length;
        while (at < end)
        {
            int repeatable = at - source;
            output.Slice(source, Math.Min(repeatable, end - at)).CopyTo(output[at..]);
            at += repeatable;
        }

        return true;
    }

    /// <summary>Returns the origin of a new input: the position that its first byte has in _lastSeen.</summary>
    private int ReservePositions(int inputLength)
    {
        if (_consumed > int.MaxValue - inputLength)
        {
            Array.Clear(_lastSeen);
            _consumed = 0;
        }

        int origin = _consumed;
        _consumed += inputLength;
        return origin;
    }

    /// <summary>Finds the next three bytes that occurred before, and records each position that it passes.</summary>
    private bool TryFindMatch(ReadOnlySpan<byte> input, int from, int origin, out int start, out int source)
    {
        int[] lastSeen = _lastSeen;
        for (int at = from; at + MinMatch <= input.Length; at++)
        {
            int trigram = Trigram(input, at);
            ref int seen = ref lastSeen[Hash(trigram)];
            int candidate = seen - origin; // negative for an earlier input; as in Redis, 0 is never used
            seen = origin + at;
            if (candidate > 0 && at - candidate <= MaxDistance && Trigram(input, candidate) == trigram)
            {
                start = at;
                source = candidate;
                return true;
            }
        }

        start = source = 0;
        return false;
    }

    /// <summary>
    /// A match ends before the last two bytes of the input, unless it needs them to reach a length of 3 or 19.
    /// The format does not require this rule. It keeps the output equal to redis-server's.
    /// </summary>
    private static int MatchLength(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> source)
    {
        int alwaysCompared = rest.Length >= 19 ? 19 : MinMatch;
        int maxLength = Math.Clamp(rest.Length - TailBytes, alwaysCompared, MaxMatch);
        return rest[..maxLength].CommonPrefixLength(source);
    }

    /// <summary>Returns the rest of <paramref name="free"/>.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Span<byte> WriteLiterals(Span<byte> free, ReadOnlySpan<byte> literals)
    {
        while (!literals.IsEmpty)
        {
            int count = Math.Min(literals.Length, MaxLiterals);
            free[0] = (byte)(count - 1);
            literals[..count].CopyTo(free[1..]);
            literals = literals[count..];
            free = free[(1 + count)..];
        }

        return free;
    }

    /// <summary>Returns the rest of <paramref name="free"/>.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Span<byte> WriteMatch(Span<byte> free, int length, int distance)
    {
        int size = 0;
        free[size++] = (byte)(((Math.Min(length, LongMatch) - LengthBias) << LengthShift) | ((distance - 1) >> 8));
        if (length >= LongMatch)
            free[size++] = (byte)(length - LongMatch);
        free[size++] = (byte)(distance - 1);
        return free[size..];
    }

    private static int Trigram(ReadOnlySpan<byte> input, int at) =>
        (input[at] << 16) | (input[at + 1] << 8) | input[at + 2];

    private static ushort Hash(int trigram) => (ushort)((trigram >> 8) - (5 * trigram));
}
