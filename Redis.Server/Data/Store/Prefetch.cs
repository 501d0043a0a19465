using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics.X86;

namespace Redis.Server.Data;

/// <summary>
/// Asks the processor to load memory into its cache ahead of use. It is only a hint: if the garbage collector has moved
/// the data, it does no harm, and some processors ignore it.
/// </summary>
internal static unsafe class Prefetch
{
    /// <summary>For how many keys at a time: about as many as the nearest cache holds on to.</summary>
    public const int MostKeys = 32;

    private const int CacheLine = 64;

    public static bool IsSupported => Sse.IsSupported;

    /// <summary>The cache line that holds the start of <paramref name="place"/>, and the one with its end.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Struct<T>(ref T place)
    {
        if (!IsSupported)
            return;
        byte* start = (byte*)Unsafe.AsPointer(ref place);
        Sse.Prefetch0(start);
        Sse.Prefetch0(start + Unsafe.SizeOf<T>() - 1);
    }

    /// <summary>The first hundred bytes of something.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Bytes(ref byte place)
    {
        if (!IsSupported)
            return;
        byte* start = (byte*)Unsafe.AsPointer(ref place);
        Sse.Prefetch0(start);
        Sse.Prefetch0(start + CacheLine);
        Sse.Prefetch0(start + 99);
    }
}
