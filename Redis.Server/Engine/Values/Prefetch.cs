using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Asks the processor to load memory into its cache ahead of use. It is only a hint: a stale address, after the garbage
/// collector has moved the data, does no harm, and some processors ignore the hint.
/// </summary>
internal static unsafe class Prefetch
{
    /// <summary>The most keys to prefetch at once: about as many as stay in the L1 cache.</summary>
    public const int MaxKeys = 32;

    private const int CacheLine = 64;

    public static bool IsSupported => Sse.IsSupported;

    /// <summary>Prefetches the cache lines with the start and the end of a struct.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Struct<T>(ref T location)
    {
        if (!IsSupported)
            return;
        byte* start = (byte*)Unsafe.AsPointer(ref location);
        Sse.Prefetch0(start);
        Sse.Prefetch0(start + Unsafe.SizeOf<T>() - 1);
    }

    /// <summary>
    /// Prefetches the 100 bytes that begin at a location. Depending on alignment, they span two or three cache lines.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Bytes(ref byte location)
    {
        if (!IsSupported)
            return;
        byte* start = (byte*)Unsafe.AsPointer(ref location);
        Sse.Prefetch0(start);
        Sse.Prefetch0(start + CacheLine);
        Sse.Prefetch0(start + 99);
    }
}
