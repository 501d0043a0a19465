using System.Buffers;
using System.Numerics;

// The server compiles this file too, into a project that must not reference Raft.
#if REDIS_SERVER
namespace Redis.Server.Protocol;
#else
namespace Raft.Storage;
#endif

/// <summary>
/// Buffers for temporary use. Large ones are allocated and left to the garbage collector: the shared pool would round
/// them up to a power of two and keep them for minutes.
/// </summary>
internal static class BufferPool
{
    private static readonly int LargestPooled = ChooseLargestPooled();

    /// <summary>Called with the length of a buffer that is too large for the pool, before it is allocated.</summary>
    public static Action<int>? AllocatingLarge { get; set; }

    /// <summary>Rents an uninitialized buffer of at least the given length.</summary>
    public static byte[] Rent(int length) => Get(length, isPooled: length <= LargestPooled);

    /// <summary>Allocates an uninitialized buffer that the caller will not return to the pool.</summary>
    public static byte[] Allocate(int length) => Get(length, isPooled: false);

    /// <summary>Returns a buffer to the pool. The caller must not use it afterwards.</summary>
    public static void Return(byte[] buffer)
    {
        if (buffer.Length <= LargestPooled)
            ArrayPool<byte>.Shared.Return(buffer);
    }

    private static int ChooseLargestPooled()
    {
        // The pool keeps dozens of buffers of each size, which must not fill a small heap.
        long shareOfMemory = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 1024;

        // The lower limit ensures that the blocks of the log and of send queues are always pooled.
        long length = Math.Clamp(shareOfMemory, 256 * 1024, 4 * 1024 * 1024);
        return 1 << BitOperations.Log2((ulong)length); // rounded down to a power of two, like the pool's sizes
    }

    private static byte[] Get(int length, bool isPooled, bool mayRetry = true)
    {
        try
        {
            if (length > LargestPooled)
                AllocatingLarge?.Invoke(length);

            return isPooled ? ArrayPool<byte>.Shared.Rent(length) : GC.AllocateUninitializedArray<byte>(length);
        }
        catch (OutOfMemoryException) when (mayRetry)
        {
            // Under a heap limit, the runtime may refuse a large object while it keeps empty regions for small ones. An
            // aggressive collection releases those regions.
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
            return Get(length, isPooled, mayRetry: false);
        }
    }
}
