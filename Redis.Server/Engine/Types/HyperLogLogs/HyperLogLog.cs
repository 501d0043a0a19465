using System.Buffers.Binary;
using System.Runtime.Intrinsics;

namespace Redis.Server.Engine.Types;

/// <summary>
/// A HyperLogLog in a string, in Redis's format: "HYLL", encoding, three unused bytes, cached cardinality (8 bytes,
/// little-endian; the highest bit means stale), registers.
/// </summary>
internal static class HyperLogLog
{
    /// <summary>log2 of the number of registers.</summary>
    public const int RegisterBits = 14;

    public const int Registers = 1 << RegisterBits;

    /// <summary>Bits of the hash that are left to count zeros in.</summary>
    public const int RemainingBits = 64 - RegisterBits;

    public const int HeaderLength = 16;

    public const int DenseLength = HeaderLength + (Registers * HllDense.BitsPerRegister / 8);

    private const int EncodingOffset = 4;
    private const int CardinalityOffset = 8;
    private const byte Dense = 0;
    private const byte Sparse = 1;
    private const byte Stale = 0x80;

    // 0.5 / ln 2
    private const double AlphaInfinity = 0.721347520444481703680;

    /// <summary>Creates an empty HyperLogLog: sparse, with one run of zeros.</summary>
    public static byte[] Create()
    {
        byte[] bytes = new byte[HeaderLength + 2];
        WriteHeader(bytes, Sparse);
        HllSparse.WriteZeros(bytes.AsSpan(HeaderLength), Registers);
        return bytes;
    }

    /// <summary>
    /// Whether a string looks like a HyperLogLog. The registers of a sparse one are checked where they are read.
    /// </summary>
    public static bool IsValid(ReadOnlySpan<byte> value)
        => value.Length >= HeaderLength
            && value.StartsWith("HYLL"u8)
            && value[EncodingOffset] <= Sparse
            && (value[EncodingOffset] != Dense || value.Length == DenseLength);

    public static bool IsSparse(ReadOnlySpan<byte> value) => value[EncodingOffset] == Sparse;

    public static void Invalidate(Span<byte> value) => value[CardinalityOffset + 7] |= Stale;

    /// <summary>The cached cardinality, unless it is stale.</summary>
    public static bool TryGetCached(ReadOnlySpan<byte> value, out ulong cardinality)
    {
        cardinality = BinaryPrimitives.ReadUInt64LittleEndian(value[CardinalityOffset..]);
        return (value[CardinalityOffset + 7] & Stale) == 0;
    }

    public static void Cache(Span<byte> value, ulong cardinality) =>
        BinaryPrimitives.WriteUInt64LittleEndian(value[CardinalityOffset..], cardinality);

    /// <summary>Converts a sparse HyperLogLog to a dense one; null if it is corrupt.</summary>
    public static byte[]? ToDense(ReadOnlySpan<byte> sparse)
    {
        byte[] dense = new byte[DenseLength];
        sparse[..HeaderLength].CopyTo(dense);
        dense[EncodingOffset] = Dense;
        Span<byte> registers = dense.AsSpan(HeaderLength);
        foreach (HllSparse.Run run in new HllSparse.Runs(sparse[HeaderLength..]))
        {
            if (run.First + run.Length > Registers)
                return null;

            for (int i = 0; run.Value != 0 && i < run.Length; i++)
                HllDense.Set(registers, run.First + i, run.Value);
        }

        return HllSparse.IsComplete(sparse[HeaderLength..]) ? dense : null;
    }

    /// <summary>
    /// Merges the registers into <paramref name="maxima"/>, which has one byte per register. Returns false if they are
    /// corrupt.
    /// </summary>
    public static bool TryMergeInto(ReadOnlySpan<byte> value, Span<byte> maxima)
    {
        ReadOnlySpan<byte> registers = value[HeaderLength..];
        if (!IsSparse(value))
        {
            HllDense.MergeInto(registers, maxima);
            return true;
        }

        int covered = 0;
        foreach (HllSparse.Run run in new HllSparse.Runs(registers))
        {
            covered += run.Length;
            if (covered > Registers)
                return false;
            if (run.Value == 0)
                continue;

            foreach (ref byte maximum in maxima.Slice(run.First, run.Length))
                maximum = Math.Max(maximum, run.Value);
        }

        return covered == Registers;
    }

    /// <summary>Estimates the cardinality. Returns false if the sparse registers are corrupt.</summary>
    public static bool TryCount(ReadOnlySpan<byte> value, out ulong cardinality)
    {
        Span<int> histogram = stackalloc int[64];
        histogram.Clear();
        ReadOnlySpan<byte> registers = value[HeaderLength..];
        if (IsSparse(value))
        {
            foreach (HllSparse.Run run in new HllSparse.Runs(registers))
                histogram[run.Value] += run.Length;
        }
        else
        {
            HllDense.Count(registers, histogram);
        }

        cardinality = Estimate(histogram);
        return !IsSparse(value) || HllSparse.IsComplete(registers);
    }

    /// <summary>Estimates the cardinality from registers of one byte each.</summary>
    public static ulong Count(ReadOnlySpan<byte> maxima)
    {
        Span<int> histogram = stackalloc int[64];
        histogram.Clear();
        if (Vector256.IsHardwareAccelerated)
        {
            // Registers rarely exceed 25, and that many passes with wide vectors take less time than one without.
            for (int value = 0, left = maxima.Length; left > 0; value++)
            {
                histogram[value] = maxima.Count((byte)value);
                left -= histogram[value];
            }
        }
        else
        {
            foreach (byte register in maxima)
                histogram[register]++;
        }

        return Estimate(histogram);
    }

    private static void WriteHeader(Span<byte> bytes, byte encoding)
    {
        "HYLL"u8.CopyTo(bytes);
        bytes[EncodingOffset] = encoding;
    }

    /// <summary>
    /// Estimates the cardinality from the number of registers with each value. See Otmar Ertl, "New cardinality
    /// estimation algorithms for HyperLogLog sketches", arXiv:1702.01284, algorithm 6.
    /// </summary>
    private static ulong Estimate(ReadOnlySpan<int> histogram)
    {
        const double m = Registers;
        double z = m * Tau((m - histogram[RemainingBits + 1]) / m);
        for (int j = RemainingBits; j >= 1; j--)
        {
            z += histogram[j];
            z *= 0.5;
        }

        z += m * Sigma(histogram[0] / m);
        return (ulong)Math.Round(AlphaInfinity * m * m / z, MidpointRounding.AwayFromZero);
    }

    /// <summary>The paper's function tau, which corrects for registers at their maximum value.</summary>
    private static double Tau(double x)
    {
        if (x is 0.0 or 1.0)
            return 0.0;

        double y = 1.0;
        double z = 1 - x;
        double previous;
        do
        {
            x = Math.Sqrt(x);
            previous = z;
            y *= 0.5;
            z -= (1 - x) * (1 - x) * y;
        }
        while (previous != z);
        return z / 3;
    }

    /// <summary>The paper's function sigma, which corrects for registers that are still zero.</summary>
    private static double Sigma(double x)
    {
        if (x == 1.0)
            return double.PositiveInfinity;

        double y = 1.0;
        double z = x;
        double previous;
        do
        {
            x *= x;
            previous = z;
            z += x * y;
            y += y;
        }
        while (previous != z);
        return z;
    }
}
