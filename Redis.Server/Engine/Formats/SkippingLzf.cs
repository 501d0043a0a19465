using System.Buffers.Binary;
using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// An LZF compressor for files, whose bytes no command can see. It takes ever longer steps while it finds no match, as
/// LZ4 does, so that data which does not shrink costs little.
/// </summary>
internal sealed class SkippingLzf : ILzfCompressor
{
    private const int MinMatch = 3;
    private const int MaxMatchBytes = 3;
    private const int HashBits = 14;

    // After the longest step, the search begins again with steps of one byte. With a constant step, it would miss every
    // repetition whose distance is no multiple of that step.
    private const int MissesPerStep = 32;
    private const int LongestStep = 16;

    // Long random text has shortest matches by chance, so each of them makes up for only a few misses.
    private const int MissesPerShortestMatch = 12;

    // Where each hash last occurred. Positions continue from one input to the next, so the table need not be cleared.
    private readonly int[] _lastSeen = new int[1 << HashBits];
    private int _nextOrigin = 1;

    public int Compress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        int origin = ReservePositions(input.Length);
        int encoded = 0;
        int misses = 0;
        Span<byte> free = output;
        while (FindMatch(input, encoded, origin, ref misses, out int distance) is >= 0 and int start)
        {
            // The search may have stepped over the beginning of the match.
            while (start > Math.Max(encoded, distance) && input[start - 1] == input[start - 1 - distance])
                start--;
            if (SizeOfLiterals(start - encoded) + MaxMatchBytes > free.Length)
                return 0;

            int length = input.Slice(start, Math.Min(input.Length - start, Lzf.MaxMatch))
                .CommonPrefixLength(input[(start - distance)..]);
            CheckMatch(length, distance);
            free = Lzf.WriteLiterals(free, input[encoded..start]);
            free = Lzf.WriteMatch(free, length, distance);
            encoded = start + length;
            misses = length > MinMatch ? 0 : Math.Max(0, misses - MissesPerShortestMatch);

            // Of the positions inside a match, only the last two become candidates.
            for (int at = encoded - 2; at < encoded && at + sizeof(uint) <= input.Length; at++)
                _lastSeen[Hash(TrigramAt(input, at))] = origin + at;
        }

        if (SizeOfLiterals(input.Length - encoded) > free.Length)
            return 0;

        free = Lzf.WriteLiterals(free, input[encoded..]);
        return output.Length - free.Length;
    }

    /// <summary>A match beyond the format's limits would overflow its bits, and could load as other bytes.</summary>
    /// <remarks>A write may compress a value on one node alone, so this must not count as deterministic.</remarks>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void CheckMatch(int length, int distance)
    {
        if (length is < MinMatch or > Lzf.MaxMatch || distance is < 1 or > Lzf.MaxDistance)
            Throw(length, distance);

        static void Throw(int length, int distance) =>
            throw new InvalidDataException($"LZF cannot encode a match of {length} bytes at a distance of {distance}.");
    }

    /// <summary>Returns the position of the next match, or -1, and records the positions that it tries.</summary>
    private int FindMatch(ReadOnlySpan<byte> input, int at, int origin, ref int misses, out int distance)
    {
        int[] lastSeen = _lastSeen;
        for (uint tried = (uint)misses; at + sizeof(uint) <= input.Length; tried++)
        {
            uint trigram = TrigramAt(input, at);
            ref int seen = ref lastSeen[Hash(trigram)];
            int source = seen - origin; // negative for an earlier input
            seen = origin + at;
            if (source >= 0 && TrigramAt(input, source) == trigram && at - source is > 0 and <= Lzf.MaxDistance)
            {
                misses = (int)tried;
                distance = at - source;
                return at;
            }

            at += 1 + (int)(tried / MissesPerStep % LongestStep);
        }

        distance = 0;
        return -1;
    }

    private int ReservePositions(int count)
    {
        if (_nextOrigin > int.MaxValue - count)
        {
            Array.Clear(_lastSeen);
            _nextOrigin = 1;
        }

        int origin = _nextOrigin;
        _nextOrigin += count;
        return origin;
    }

    private static int SizeOfLiterals(int count) => count + ((count + Lzf.MaxLiterals - 1) / Lzf.MaxLiterals);

    private static uint TrigramAt(ReadOnlySpan<byte> input, int at) =>
        BinaryPrimitives.ReadUInt32LittleEndian(input.Slice(at, sizeof(uint))) & 0xFF_FFFF;

    // Knuth's multiplicative hash.
    private static uint Hash(uint trigram) => (trigram * 2654435761) >> (32 - HashBits);
}
