using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Counts the set bits of a string.</summary>
internal static class PopulationCount
{
    private const int VectorsPerBlock = 8;

    // The processor's own prefetching stops at the end of each page.
    private const int PrefetchedVectors = 128;

    public static long Of(ReadOnlySpan<byte> bytes)
    {
        long count = 0;
        int blockBytes = VectorsPerBlock * Vector<byte>.Count;
        if (Vector.IsHardwareAccelerated && bytes.Length >= blockBytes)
        {
            int rest = bytes.Length % blockBytes;
            count = OfBlocks(MemoryMarshal.Cast<byte, Vector<ulong>>(bytes[..^rest]));
            bytes = bytes[^rest..];
        }

        foreach (ulong word in MemoryMarshal.Cast<byte, ulong>(bytes))
            count += BitOperations.PopCount(word);
        foreach (byte last in bytes[^(bytes.Length % sizeof(ulong))..])
            count += BitOperations.PopCount(last);
        return count;
    }

    /// <summary>
    /// The Harley-Seal method. Each bit position has a counter of three bits, which lie in three vectors. Only what
    /// overflows from these is counted, once for each block.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)] // unoptimized vector code is very slow
    private static long OfBlocks(ReadOnlySpan<Vector<ulong>> vectors)
    {
        Vector<ulong> ones = default, twos = default, fours = default;
        long eights = 0;
        for (; vectors.Length >= VectorsPerBlock; vectors = vectors[VectorsPerBlock..])
        {
            if (vectors.Length >= PrefetchedVectors + VectorsPerBlock)
            {
                for (int i = 0; i < VectorsPerBlock; i += 2)
                    Prefetch.Struct(ref Unsafe.AsRef(in vectors[PrefetchedVectors + i]));
            }

            Vector<ulong> first =
                Add(ref twos, Add(ref ones, vectors[0], vectors[1]), Add(ref ones, vectors[2], vectors[3]));
            Vector<ulong> second =
                Add(ref twos, Add(ref ones, vectors[4], vectors[5]), Add(ref ones, vectors[6], vectors[7]));
            eights += OfVector(Add(ref fours, first, second));
        }

        return (8 * eights) + (4 * OfVector(fours)) + (2 * OfVector(twos)) + OfVector(ones);
    }

    /// <summary>Adds two bits to each bit of the sum, and returns the carries.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector<ulong> Add(ref Vector<ulong> sum, Vector<ulong> a, Vector<ulong> b)
    {
        Vector<ulong> odd = a ^ b;
        Vector<ulong> carries = Vector.ConditionalSelect(odd, sum, a);
        sum ^= odd;
        return carries;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static long OfVector(Vector<ulong> vector)
    {
        long count = 0;
        for (int i = 0; i < Vector<ulong>.Count; i++)
            count += BitOperations.PopCount(vector[i]);
        return count;
    }
}
