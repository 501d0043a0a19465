using System.Buffers.Binary;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// The CRC-64 of RDB files and DUMP payloads: Jones polynomial, reflected, initial value 0, no final XOR. It uses
/// slicing-by-8, or 16-byte folding where the processor has carry-less multiplication.
/// </summary>
internal static class Crc64
{
    /// <summary>0xad93d23594c935a9 with its bits reversed.</summary>
    private const ulong Polynomial = 0x95ac9329ac4bc9b5;

    // The bytes in one 128-bit vector.
    private const int Lane = 16;

    // These select which halves of its two operands a carry-less multiplication uses.
    private const byte LowHalves = 0x00;
    private const byte HighHalves = 0x11;

    private static readonly ulong[] Tables = BuildTables();

    // Folding moves a lane forward by 128 bits: its two halves are multiplied by x^192 and x^128, modulo the
    // polynomial. A carry-less product of bit-reflected values gains a factor of x, so each exponent here is one lower.
    private static readonly Vector128<ulong> Factors = Vector128.Create(PowerOfX(64 + 127), PowerOfX(127));

    public static ulong Update(ulong crc, ReadOnlySpan<byte> data)
    {
        if (!Pclmulqdq.IsSupported || data.Length < 4 * Lane)
            return ByTables(crc, data);

        // Fold the data, 16 bytes at a time, into one lane with the same CRC. The tables then process that lane and the
        // remaining bytes.
        Vector128<ulong> factors = Factors;
        Vector128<ulong> folded = Vector128.Create(data).AsUInt64() ^ Vector128.CreateScalar(crc);
        for (data = data[Lane..]; data.Length >= Lane; data = data[Lane..])
        {
            folded = Pclmulqdq.CarrylessMultiply(folded, factors, LowHalves) ^ Vector128.Create(data).AsUInt64()
                ^ Pclmulqdq.CarrylessMultiply(folded, factors, HighHalves);
        }

        Span<byte> lane = stackalloc byte[Lane];
        folded.AsByte().CopyTo(lane);
        return ByTables(ByTables(0, lane), data);
    }

    private static ulong ByTables(ulong crc, ReadOnlySpan<byte> data)
    {
        ReadOnlySpan<ulong> tables = Tables;
        while (data.Length >= 8)
        {
            ulong x = crc ^ BinaryPrimitives.ReadUInt64LittleEndian(data);
            crc = tables[(7 * 256) + (byte)x]
                ^ tables[(6 * 256) + (byte)(x >> 8)]
                ^ tables[(5 * 256) + (byte)(x >> 16)]
                ^ tables[(4 * 256) + (byte)(x >> 24)]
                ^ tables[(3 * 256) + (byte)(x >> 32)]
                ^ tables[(2 * 256) + (byte)(x >> 40)]
                ^ tables[(1 * 256) + (byte)(x >> 48)]
                ^ tables[(int)(x >> 56)];
            data = data[8..];
        }

        foreach (byte b in data)
            crc = tables[(byte)(crc ^ b)] ^ (crc >> 8);

        return crc;
    }

    /// <summary>Returns x^exponent modulo the polynomial. In reflected form, the top bit stands for 1.</summary>
    private static ulong PowerOfX(int exponent) => Shift(1UL << 63, exponent);

    /// <summary>Multiplies by x to the power of <paramref name="bits"/>, modulo the polynomial.</summary>
    private static ulong Shift(ulong value, int bits)
    {
        for (; bits > 0; bits--)
            value = (value & 1) != 0 ? (value >> 1) ^ Polynomial : value >> 1;

        return value;
    }

    private static ulong[] BuildTables()
    {
        ulong[] tables = new ulong[8 * 256];
        for (int i = 0; i < 256; i++)
            tables[i] = Shift((ulong)i, 8);

        for (int i = 256; i < tables.Length; i++)
        {
            ulong previous = tables[i - 256];
            tables[i] = tables[(byte)previous] ^ (previous >> 8);
        }

        return tables;
    }
}
