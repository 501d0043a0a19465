using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Sparse registers of a HyperLogLog as run-length opcodes. In bits: 00xxxxxx is a run of x+1 zero registers, 01xxxxxx
/// xxxxxxxx is a longer run of x+1 zero registers, and 1vvvvvxx is a run of x+1 registers of value v+1.
/// </summary>
internal static class HllSparse
{
    /// <summary>The highest register value that a run can hold.</summary>
    public const int MaxValue = 32;

    /// <summary>Bytes that one change can add: a long run of zeros split around a value.</summary>
    public const int MaxGrowth = 3;

    private const int MaxValueRun = 4;
    private const int MaxShortZeros = 64;

    private const byte ValuesOpcode = 0x80;
    private const byte LongZerosOpcode = 0x40;

    // The bits xx of 1vvvvvxx.
    private const int LengthMask = 3;

    // A value between two long runs of zeros.
    private const int MaxSplitSize = 5;

    // The number of runs to check for merging after a change, starting with the run before the changed one.
    private const int MergeWindow = 5;

    /// <summary>A decoded run: its byte position and size, and the registers that it covers.</summary>
    internal readonly record struct Run(int Position, int Size, int First, int Length, byte Value)
    {
        public int Last => First + Length - 1;
    }

    /// <summary>The byte position and the first register of a run.</summary>
    internal readonly record struct RunStart(int Position, int First);

    /// <summary>Writes a run of zeros in its shortest form; returns its size.</summary>
    public static int WriteZeros(Span<byte> destination, int length)
    {
        if (length <= MaxShortZeros)
        {
            destination[0] = (byte)(length - 1);
            return 1;
        }

        destination[0] = (byte)(LongZerosOpcode | ((length - 1) >> 8));
        destination[1] = (byte)(length - 1);
        return 2;
    }

    /// <summary>Whether the runs cover every register exactly once.</summary>
    public static bool IsComplete(ReadOnlySpan<byte> runs)
    {
        int covered = 0;
        foreach (Run run in new Runs(runs))
            covered = run.First + run.Length;

        return covered == HyperLogLog.Registers;
    }

    /// <summary>
    /// Raises register <paramref name="index"/> to <paramref name="value"/> if it is lower. The runs occupy
    /// <c>bytes[start..end]</c>, and the array must have space for <see cref="MaxGrowth"/> more bytes.
    /// <paramref name="end"/> is updated, and may grow up to <paramref name="maxLength"/>.
    /// The search begins at <paramref name="from"/>, which then becomes the run before the register's.
    /// </summary>
    public static HllChange Raise(
        byte[] bytes, int start, ref int end, int index, byte value, int maxLength, ref RunStart from)
    {
        if (value > MaxValue)
            return HllChange.NeedsDense;

        if (!TryFind(bytes.AsSpan(start, end - start), index, out Run run, ref from))
            return HllChange.Corrupt;

        if (run.Value >= value)
            return HllChange.None;

        Span<byte> replacement = stackalloc byte[MaxSplitSize];
        int size = Split(run, index, value, replacement);
        int growth = size - run.Size;
        if (growth > 0 && end + growth > maxLength)
            return HllChange.NeedsDense;

        int after = start + run.Position + run.Size;
        bytes.AsSpan(after, end - after).CopyTo(bytes.AsSpan(after + growth));
        replacement[..size].CopyTo(bytes.AsSpan(start + run.Position));
        end += growth;
        Merge(bytes, start + from.Position, ref end);
        return HllChange.Raised;
    }

    /// <summary>
    /// Finds the run that covers a register, and moves <paramref name="from"/> to the run before it, if there is one.
    /// Returns false if the data is corrupt.
    /// </summary>
    private static bool TryFind(ReadOnlySpan<byte> runs, int index, out Run found, ref RunStart from)
    {
        // The search must pass the run before the register's, so it starts over unless that is certain.
        if (from.Position > 0 && index < from.First + LengthOfFirst(runs[from.Position..]))
            from = default;

        // This loop is most of a PFADD's time, so it reads only the lengths.
        RunStart before = from;
        for (int position = from.Position, first = from.First; position < runs.Length;)
        {
            byte opcode = runs[position];
            int next = position + 1;
            int lastOffset = opcode >= ValuesOpcode ? opcode & LengthMask : opcode;
            if (lastOffset >= LongZerosOpcode)
            {
                if (next == runs.Length)
                    break;
                lastOffset = ((opcode & ~LongZerosOpcode) << 8) | runs[next++];
            }

            if (index <= first + lastOffset)
            {
                found = new Run(position, next - position, first, lastOffset + 1, ValueOf(opcode));
                from = before;
                return true;
            }

            before = new RunStart(position, first);
            first += lastOffset + 1;
            position = next;
        }

        found = default;
        return false;
    }

    /// <summary>
    /// Encodes a run split around one changed register: the part before, the register, and the part after.
    /// </summary>
    private static int Split(Run run, int index, byte value, Span<byte> destination)
    {
        int size = 0;
        if (index != run.First)
            size += WriteRun(destination, run.Value, index - run.First);

        size += WriteValues(destination[size..], value, 1);
        if (index != run.Last)
            size += WriteRun(destination[size..], run.Value, run.Last - index);

        return size;
    }

    private static int LengthOfFirst(ReadOnlySpan<byte> bytes)
    {
        Runs runs = new(bytes);
        return runs.MoveNext() ? runs.Current.Length : 0;
    }

    private static byte ValueOf(byte opcode) =>
        (byte)(opcode >= ValuesOpcode ? ((opcode & ~ValuesOpcode) >> 2) + 1 : 0);

    private static int WriteRun(Span<byte> destination, byte value, int length)
        => value == 0 ? WriteZeros(destination, length) : WriteValues(destination, value, length);

    private static int WriteValues(Span<byte> destination, byte value, int length)
    {
        destination[0] = (byte)(ValuesOpcode | ((value - 1) << 2) | (length - 1));
        return 1;
    }

    /// <summary>Joins neighbouring runs of the same value if the combined length fits in one opcode.</summary>
    private static void Merge(byte[] bytes, int position, ref int end)
    {
        for (int i = 0; i < MergeWindow && position < end; i++)
        {
            byte run = bytes[position];
            // Skip runs of zeros, which take one or two bytes.
            if (run < ValuesOpcode)
            {
                position += run >= LongZerosOpcode ? 2 : 1;
                continue;
            }

            if (position + 1 < end && CanJoin(run, bytes[position + 1]))
            {
                bytes[position + 1] = (byte)(run + (bytes[position + 1] & LengthMask) + 1);
                bytes.AsSpan(position + 1, end - position - 1).CopyTo(bytes.AsSpan(position));
                end--;
                continue;
            }

            position++;
        }
    }

    /// <summary>Whether two opcodes 1vvvvvxx have the same value v, and their combined length fits in xx.</summary>
    private static bool CanJoin(byte left, byte right) =>
        (left & ~LengthMask) == (right & ~LengthMask) && (left & LengthMask) + (right & LengthMask) + 2 <= MaxValueRun;

    /// <summary>Enumerates runs. A truncated two-byte run of zeros is still reported with a size of two.</summary>
    internal ref struct Runs(ReadOnlySpan<byte> bytes)
    {
        private readonly ReadOnlySpan<byte> _bytes = bytes;
        private int _position;
        private int _first;

        public Run Current { get; private set; }

        public readonly Runs GetEnumerator() => this;

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public bool MoveNext()
        {
            if (_position >= _bytes.Length || _first > HyperLogLog.Registers)
                return false;

            Current = Decode(_bytes[_position]);
            _position += Current.Size;
            _first += Current.Length;
            return true;
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        private readonly Run Decode(byte opcode)
        {
            if (opcode >= ValuesOpcode) // 1vvvvvxx
                return new Run(_position, Size: 1, _first, Length: (opcode & LengthMask) + 1, ValueOf(opcode));

            if (opcode >= LongZerosOpcode) // 01xxxxxx xxxxxxxx
            {
                int high = opcode & ~LongZerosOpcode;
                int low = _position + 1 < _bytes.Length ? _bytes[_position + 1] : 0;
                return new Run(_position, Size: 2, _first, Length: ((high << 8) | low) + 1, Value: 0);
            }

            return new Run(_position, Size: 1, _first, Length: opcode + 1, Value: 0);
        }
    }
}

internal enum HllChange
{
    /// <summary>The register was already at least that high.</summary>
    None,

    Raised,

    /// <summary>The sparse encoding cannot hold the value, or would become too long.</summary>
    NeedsDense,

    Corrupt,
}
