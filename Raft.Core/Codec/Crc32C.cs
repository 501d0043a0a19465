using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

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

    // For each byte of the CRC register and each of its values: the register after a lane of zeros.
    private static readonly uint[] AfterZeros = CreateTable();

    /// <summary>Computes the checksum of the bytes.</summary>
    public static uint Of(ReadOnlySpan<byte> bytes) => Append(0, bytes);

    /// <summary>Extends the checksum <paramref name="crc"/> with <paramref name="bytes"/>.</summary>
    public static uint Append(uint crc, ReadOnlySpan<byte> bytes)
    {
        crc = ~crc;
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
        return SkipLane(SkipLane(first) ^ second) ^ third;
    }

    private static ulong LittleEndian(ulong word) =>
        BitConverter.IsLittleEndian ? word : BinaryPrimitives.ReverseEndianness(word);

    /// <summary>Returns the register after a lane of zeros, by looking up each of its four bytes.</summary>
    private static uint SkipLane(uint crc) => AfterZeros[(byte)crc] ^ AfterZeros[256 + (byte)(crc >> 8)]
        ^ AfterZeros[512 + (byte)(crc >> 16)] ^ AfterZeros[768 + (crc >> 24)];

    private static uint[] CreateTable()
    {
        uint[] table = new uint[sizeof(uint) * 256];
        for (int i = 0; i < table.Length; i++)
        {
            int bytePosition = i / 256;
            uint byteValue = (uint)(i % 256);
            table[i] = byteValue << (8 * bytePosition);
            for (int done = 0; done < LaneBytes; done += sizeof(ulong))
                table[i] = BitOperations.Crc32C(table[i], 0UL);
        }

        return table;
    }
}
