using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine;

/// <summary>
/// LibLZF's format, in which RDB stores long strings. A control byte n below 32 is followed by n + 1 literal bytes. Any
/// other control byte starts a match. Its upper three bits hold the length minus 2; if they are 7, the next byte is
/// added to the length. Its lower five bits and one more byte hold the distance minus 1. The compressor follows
/// LibLZF's "very fast" mode, so that its output equals redis-server's for the same input.
/// </summary>
internal sealed class Lzf
{
    /// <summary>The most bytes that a 3-byte match can produce, which bounds the expansion of a valid input.</summary>
    public const int MaxMatch = (1 << 8) + (1 << 3);

    private const int HashBits = 16;
    private const int MaxLiterals = 1 << 5;
    private const int MaxDistance = 1 << 13;

    // Maps the hash of three bytes to their last position in the input. Each position is stored with _base added. Each
    // call to Compress uses a _base above all values that earlier calls stored, so the table needs no clearing between
    // calls.
    private readonly int[] _table = new int[1 << HashBits];
    private int _base = 1;

    /// <summary>
    /// Compresses into <paramref name="output"/> and returns the length, or 0 if the result does not fit. Callers pass
    /// a buffer shorter than the input to compress only when it saves space.
    /// </summary>
    public int Compress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        if (input.Length < 3 || output.Length < 4)
            return 0;

        int start = NextBase(input.Length);
        // As in LibLZF, ip is the input position and op is the output position.
        ref byte source = ref MemoryMarshal.GetReference(input);
        int ip = 0;
        int op = 1; // output[op - literals - 1] is reserved for the current literal run's control byte
        int literals = 0;
        while (ip < input.Length - 2)
        {
            ref int slot = ref _table[Hash(ref source, ip)];
            int candidate = slot - start;
            slot = start + ip;
            if (candidate > 0 && ip - candidate - 1 < MaxDistance && SameThree(ref source, candidate, ip))
            {
                // Give up unless the output has space for a match (up to 3 bytes) and the next control byte.
                if (op - (literals == 0 ? 1 : 0) + 4 >= output.Length)
                    return 0;

                op = EndRun(output, op, literals);
                int length = MatchLength(input, candidate, ip);
                op = WriteMatch(output, op, length, ip - candidate - 1);
                literals = 0;
                op++;
                ip += length;
                if (ip >= input.Length - 2)
                    break;

                _table[Hash(ref source, ip - 2)] = start + ip - 2;
                _table[Hash(ref source, ip - 1)] = start + ip - 1;
                continue;
            }

            if (op >= output.Length)
                return 0;

            output[op++] = input[ip++];
            op = CountLiteral(output, op, ref literals);
        }

        return Finish(input, ip, output, op, literals);
    }

    private int NextBase(int length)
    {
        if (_base > int.MaxValue - length)
        {
            Array.Clear(_table);
            _base = 1;
        }

        int start = _base;
        _base += length;
        return start;
    }

    /// <summary>
    /// Expands <paramref name="input"/> to exactly fill <paramref name="output"/>; false if the input is damaged.
    /// </summary>
    public static bool TryDecompress(ReadOnlySpan<byte> input, Span<byte> output)
    {
        int ip = 0;
        int op = 0;
        while (ip < input.Length)
        {
            int control = input[ip++];
            if (control < MaxLiterals)
            {
                int count = control + 1;
                if (count > input.Length - ip || count > output.Length - op)
                    return false;

                input.Slice(ip, count).CopyTo(output[op..]);
                ip += count;
                op += count;
                continue;
            }

            int length = control >> 5;
            if (length == 7)
            {
                if (ip >= input.Length)
                    return false;

                length += input[ip++];
            }

            length += 2;
            if (ip >= input.Length)
                return false;

            int distance = (((control & 0x1f) << 8) | input[ip++]) + 1;
            if (distance > op || length > output.Length - op)
                return false;

            CopyMatch(output, op, distance, length);
            op += length;
        }

        return op == output.Length;
    }

    private static void CopyMatch(Span<byte> output, int op, int distance, int length)
    {
        if (distance >= length)
        {
            output.Slice(op - distance, length).CopyTo(output[op..]);
            return;
        }

        // Overlapping: the match repeats bytes it has just produced.
        for (int i = 0; i < length; i++)
            output[op + i] = output[op + i - distance];
    }

    private static int Finish(ReadOnlySpan<byte> input, int ip, Span<byte> output, int op, int literals)
    {
        if (op + 3 > output.Length)
            return 0;

        while (ip < input.Length)
        {
            output[op++] = input[ip++];
            op = CountLiteral(output, op, ref literals);
        }

        return EndRun(output, op, literals);
    }

    /// <summary>
    /// Writes the control byte of the literal run that ends here, or reclaims that byte if the run is empty.
    /// </summary>
    private static int EndRun(Span<byte> output, int op, int literals)
    {
        if (literals == 0)
            return op - 1;

        output[op - literals - 1] = (byte)(literals - 1);
        return op;
    }

    /// <summary>
    /// Counts a literal that was just written, and starts a new run if this run is full. Returns the new output
    /// position.
    /// </summary>
    private static int CountLiteral(Span<byte> output, int op, ref int literals)
    {
        if (++literals < MaxLiterals)
            return op;

        output[op - literals - 1] = MaxLiterals - 1;
        literals = 0;
        return op + 1;
    }

    private static int WriteMatch(Span<byte> output, int op, int length, int offset)
    {
        int stored = length - 2;
        if (stored < 7)
        {
            output[op++] = (byte)((offset >> 8) + (stored << 5));
        }
        else
        {
            output[op++] = (byte)((offset >> 8) + (7 << 5));
            output[op++] = (byte)(stored - 7);
        }

        output[op++] = (byte)offset;
        return op;
    }

    /// <summary>
    /// Returns the length of the match between <paramref name="candidate"/> and <paramref name="ip"/>, at least 3. The
    /// length is normally limited to the remaining input minus two. But if that limit exceeds 16, LibLZF compares the
    /// first 19 bytes without testing the limit. This method does the same, to produce identical output.
    /// </summary>
    private static int MatchLength(ReadOnlySpan<byte> input, int candidate, int ip)
    {
        int limit = Math.Min(input.Length - ip - 2, MaxMatch);
        limit = Math.Max(limit, limit > 16 ? 19 : 3);
        return 3 + input.Slice(ip + 3, limit - 3).CommonPrefixLength(input.Slice(candidate + 3, limit - 3));
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool SameThree(ref byte source, int a, int b)
        => Unsafe.ReadUnaligned<ushort>(ref Unsafe.Add(ref source, a)) ==
            Unsafe.ReadUnaligned<ushort>(ref Unsafe.Add(ref source, b))
            && Unsafe.Add(ref source, a + 2) == Unsafe.Add(ref source, b + 2);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int Hash(ref byte source, int position)
    {
        uint h = ((uint)Unsafe.Add(ref source, position) << 16)
            | ((uint)Unsafe.Add(ref source, position + 1) << 8)
            | Unsafe.Add(ref source, position + 2);
        return (int)(((h >> ((3 * 8) - HashBits)) - (h * 5)) & ((1 << HashBits) - 1));
    }
}
