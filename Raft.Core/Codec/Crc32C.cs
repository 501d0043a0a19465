using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;

// Raft.Storage compiles this file too.
#if RAFT_CORE
namespace Raft.Core.Codec;
#else
namespace Raft.Storage;
#endif

/// <summary>CRC-32C (Castagnoli), as in iSCSI, hardware-accelerated where the processor supports it.</summary>
#if RAFT_CORE
internal static class Crc32C
#else
public static class Crc32C
#endif
{
    // The CRC instruction takes three cycles, but the processor can start one in every cycle. So the checksums of three
    // adjacent blocks of the input (lanes) are computed side by side.
    private const int LaneBytes = 256;

    // Carry-less multiplication has a unit of its own, which doubles the speed. A wide block begins with a part for
    // that unit, and ends with three lanes. Each step takes two vectors of that part, and three words of each lane.
    private const int WideSteps = 64;
    private const int FoldedBytes = WideSteps * 64;
    private const int WideLaneBytes = WideSteps * 3 * sizeof(ulong);
    private const int WideBlockBytes = FoldedBytes + (3 * WideLaneBytes);

    // These move the two halves of 16 bytes forward by 64 bytes: x^543 and x^479 modulo the polynomial, reflected.
    private const ulong LowFactor = 0x740E_EF02;
    private const ulong HighFactor = 0x9E4A_DDF8;

    // For each byte of the CRC register and each of its values: the register after a lane of zeros.
    private static readonly uint[] AfterLane = CreateTable(LaneBytes);
    private static readonly uint[] AfterWideLane = CreateTable(WideLaneBytes);

    /// <summary>Computes the checksum of the bytes.</summary>
    public static uint Of(ReadOnlySpan<byte> bytes) => Append(0, bytes);

    /// <summary>Extends the checksum <paramref name="crc"/> with <paramref name="bytes"/>.</summary>
    public static uint Append(uint crc, ReadOnlySpan<byte> bytes)
    {
        crc = ~crc;
        for (; bytes.Length >= WideBlockBytes && Pclmulqdq.V256.IsSupported; bytes = bytes[WideBlockBytes..])
            crc = AppendWideBlock(crc, bytes);

        for (; bytes.Length >= 3 * LaneBytes; bytes = bytes[(3 * LaneBytes)..])
            crc = AppendLanes(crc, bytes);

        while (bytes.Length >= sizeof(ulong))
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
            bytes = bytes[sizeof(ulong)..];
        }

        foreach (byte b in bytes)
            crc = BitOperations.Crc32C(crc, b);

        return ~crc;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)] // a process's first large entry must not wait for tiering
    private static uint AppendLanes(uint first, ReadOnlySpan<byte> bytes)
    {
        const int count = LaneBytes / sizeof(ulong);
        ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(bytes)[..(3 * count)];
        uint second = 0;
        uint third = 0;
        for (int i = 0; i < count; i++)
        {
            first = BitOperations.Crc32C(first, LittleEndian(words[i]));
            second = BitOperations.Crc32C(second, LittleEndian(words[i + count]));
            third = BitOperations.Crc32C(third, LittleEndian(words[i + (2 * count)]));
        }

        // A CRC is linear: crc(A followed by B) = crc(A followed by as many zeros as B has bytes) XOR crc(B).
        return Skip(AfterLane, Skip(AfterLane, first) ^ second) ^ third;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static uint AppendWideBlock(uint crc, ReadOnlySpan<byte> bytes)
    {
        const int count = WideLaneBytes / sizeof(ulong);
        ReadOnlySpan<Vector256<ulong>> vectors = MemoryMarshal.Cast<byte, Vector256<ulong>>(bytes[..FoldedBytes]);
        ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(bytes[FoldedBytes..])[..(3 * count)];
        Vector256<ulong> even = vectors[0] ^ Vector256.CreateScalar((ulong)crc);
        Vector256<ulong> odd = vectors[1];
        uint first = 0;
        uint second = 0;
        uint third = 0;
        for (int i = 0, next = 2; i < count; i += 3, next += 2)
        {
            first = AppendWords(first, words.Slice(i, 3));
            second = AppendWords(second, words.Slice(i + count, 3));
            third = AppendWords(third, words.Slice(i + (2 * count), 3));
            if (next < vectors.Length)
            {
                even = Fold(even) ^ vectors[next];
                odd = Fold(odd) ^ vectors[next + 1];
            }
        }

        // The two vectors have the same checksum as the whole part that was folded into them.
        uint folded = AppendVector(AppendVector(0, even), odd);
        return Skip(AfterWideLane, Skip(AfterWideLane, Skip(AfterWideLane, folded) ^ first) ^ second) ^ third;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector256<ulong> Fold(Vector256<ulong> value)
    {
        Vector256<ulong> factors = Vector256.Create(LowFactor, HighFactor, LowFactor, HighFactor);
        return Pclmulqdq.V256.CarrylessMultiply(value, factors, 0x00)
            ^ Pclmulqdq.V256.CarrylessMultiply(value, factors, 0x11);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static uint AppendWords(uint crc, ReadOnlySpan<ulong> three) =>
        BitOperations.Crc32C(BitOperations.Crc32C(BitOperations.Crc32C(crc, three[0]), three[1]), three[2]);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static uint AppendVector(uint crc, Vector256<ulong> words) => BitOperations.Crc32C(
        BitOperations.Crc32C(BitOperations.Crc32C(BitOperations.Crc32C(crc, words[0]), words[1]), words[2]), words[3]);

    private static ulong LittleEndian(ulong word) =>
        BitConverter.IsLittleEndian ? word : BinaryPrimitives.ReverseEndianness(word);

    /// <summary>Returns the register after a lane of zeros, by looking up each of its four bytes.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static uint Skip(uint[] table, uint crc) => table[(byte)crc] ^ table[256 + (byte)(crc >> 8)]
        ^ table[512 + (byte)(crc >> 16)] ^ table[768 + (crc >> 24)];

    private static uint[] CreateTable(int laneBytes)
    {
        uint[] table = new uint[sizeof(uint) * 256];
        for (int i = 0; i < table.Length; i++)
        {
            int bytePosition = i / 256;
            uint byteValue = (uint)(i % 256);
            table[i] = byteValue << (8 * bytePosition);
            for (int done = 0; done < laneBytes; done += sizeof(ulong))
                table[i] = BitOperations.Crc32C(table[i], 0UL);
        }

        return table;
    }
}
