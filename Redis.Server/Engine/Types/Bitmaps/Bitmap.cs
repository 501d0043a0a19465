using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Types;

/// <summary>Operations on the bits of a string. Bit 0 is the most significant bit of the first byte.</summary>
internal static class Bitmap
{
    public static bool Get(ReadOnlySpan<byte> bytes, long bit)
    {
        long at = bit >> 3;
        return at < bytes.Length && (bytes[(int)at] >> (int)(7 - (bit & 7)) & 1) != 0;
    }

    /// <summary>Sets or clears a bit, which must be within the string.</summary>
    public static void Set(Span<byte> bytes, long bit, bool value)
    {
        ref byte target = ref bytes[(int)(bit >> 3)];
        int mask = 1 << (int)(7 - (bit & 7));
        target = (byte)(value ? target | mask : target & ~mask);
    }

    /// <summary>
    /// Counts the set bits from <paramref name="first"/> to <paramref name="last"/>, inclusive. Both must be within the
    /// string.
    /// </summary>
    public static long Count(ReadOnlySpan<byte> bytes, long first, long last)
    {
        int start = (int)(first >> 3);
        int end = (int)(last >> 3);
        long count = PopulationCount.Of(bytes[start..(end + 1)]);
        // Whole bytes were counted. Subtract the bits before the range and those after it.
        count -= BitOperations.PopCount((uint)(bytes[start] & ~(0xFF >> (int)(first & 7))));
        count -= BitOperations.PopCount((uint)(bytes[end] & (0x7F >> (int)(last & 7))));
        return count;
    }

    /// <summary>
    /// Returns the position of the first bit that equals <paramref name="value"/>, or -1. Searches the positions
    /// <paramref name="first"/> to <paramref name="last"/>, inclusive, which must be within the string.
    /// </summary>
    public static long Find(ReadOnlySpan<byte> bytes, bool value, long first, long last)
    {
        byte noMatch = value ? (byte)0 : (byte)0xFF;
        int start = (int)(first >> 3);
        int end = (int)(last >> 3);

        // Mask the bits before the range in the first byte so that they cannot match.
        int before = 0xFF & ~(0xFF >> (int)(first & 7));
        int head = value ? bytes[start] & ~before : bytes[start] | before;
        long found;
        if ((byte)head != noMatch)
        {
            found = ((long)start << 3) + FirstInByte((byte)head, value);
        }
        else
        {
            int skipped = bytes[(start + 1)..(end + 1)].IndexOfAnyExcept(noMatch);
            if (skipped < 0)
                return -1;

            int at = start + 1 + skipped;
            found = ((long)at << 3) + FirstInByte(bytes[at], value);
        }

        return found <= last ? found : -1;
    }

    /// <summary>
    /// Computes destination = destination op source, over the length of the shorter span. Supports And, Or, Diff and
    /// Xor.
    /// </summary>
    public static void Combine(BitOperation operation, Span<byte> destination, ReadOnlySpan<byte> source)
    {
        int length = Math.Min(destination.Length, source.Length);
        Span<Vector<byte>> left = MemoryMarshal.Cast<byte, Vector<byte>>(destination[..length]);
        ReadOnlySpan<Vector<byte>> right = MemoryMarshal.Cast<byte, Vector<byte>>(source);
        for (int i = 0; i < left.Length; i++)
        {
            left[i] = operation switch
            {
                BitOperation.And => left[i] & right[i],
                BitOperation.Or => left[i] | right[i],
                BitOperation.Diff => left[i] & ~right[i],
                _ => left[i] ^ right[i],
            };
        }

        for (int i = left.Length * Vector<byte>.Count; i < length; i++)
        {
            destination[i] = (byte)(operation switch
            {
                BitOperation.And => destination[i] & source[i],
                BitOperation.Or => destination[i] | source[i],
                BitOperation.Diff => destination[i] & ~source[i],
                _ => destination[i] ^ source[i],
            });
        }
    }

    /// <summary>Adds a source's bits to those seen, and notes which of them had been seen before.</summary>
    public static void Tally(Span<byte> seen, Span<byte> seenTwice, ReadOnlySpan<byte> source)
    {
        Span<Vector<byte>> once = MemoryMarshal.Cast<byte, Vector<byte>>(seen);
        Span<Vector<byte>> twice = MemoryMarshal.Cast<byte, Vector<byte>>(seenTwice);
        ReadOnlySpan<Vector<byte>> added = MemoryMarshal.Cast<byte, Vector<byte>>(source);
        for (int i = 0; i < added.Length; i++)
        {
            twice[i] |= once[i] & added[i];
            once[i] |= added[i];
        }

        for (int i = added.Length * Vector<byte>.Count; i < source.Length; i++)
        {
            seenTwice[i] |= (byte)(seen[i] & source[i]);
            seen[i] |= source[i];
        }
    }

    public static void Invert(Span<byte> bytes)
    {
        Span<Vector<byte>> vectors = MemoryMarshal.Cast<byte, Vector<byte>>(bytes);
        foreach (ref Vector<byte> vector in vectors)
            vector = ~vector;

        for (int i = vectors.Length * Vector<byte>.Count; i < bytes.Length; i++)
            bytes[i] = (byte)~bytes[i];
    }

    /// <summary>Reads an unsigned integer of up to 64 bits at a bit offset. Bits past the end read as zero.</summary>
    public static ulong GetField(ReadOnlySpan<byte> bytes, long bit, int width)
    {
        // An unaligned 64-bit field spans up to 9 bytes (72 bits).
        Span<byte> window = stackalloc byte[9];
        window.Clear();
        long at = bit >> 3;
        if (at < bytes.Length)
        {
            ReadOnlySpan<byte> rest = bytes[(int)at..];
            rest[..Math.Min(rest.Length, window.Length)].CopyTo(window);
        }

        UInt128 bits = ((UInt128)BinaryPrimitives.ReadUInt64BigEndian(window) << 8) | window[8];
        return (ulong)(bits >> (72 - (int)(bit & 7) - width)) & Mask(width);
    }

    /// <summary>Writes an unsigned integer of up to 64 bits at a bit offset. It must fit within the string.</summary>
    public static void SetField(Span<byte> bytes, long bit, int width, ulong value)
    {
        for (int i = 0; i < width; i++)
            Set(bytes, bit + i, (value >> (width - 1 - i) & 1) != 0);
    }

    private static ulong Mask(int width) => ulong.MaxValue >> (64 - width);

    /// <summary>
    /// The position (0 to 7) of the first bit that equals the value. A uint has 24 more leading zeros than a byte.
    /// </summary>
    private static int FirstInByte(byte b, bool value) =>
        BitOperations.LeadingZeroCount((uint)(value ? b : (byte)~b)) - 24;
}

internal enum BitOperation
{
    And,
    Or,
    Xor,
    Not,

    /// <summary>Bits set in the first source and in no other.</summary>
    Diff,

    /// <summary>Bits set in another source but not in the first.</summary>
    Diff1,

    /// <summary>Bits set in the first source and in at least one other.</summary>
    AndOr,

    /// <summary>Bits set in exactly one source.</summary>
    One,
}
