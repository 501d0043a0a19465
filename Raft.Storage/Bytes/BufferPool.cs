using System.Buffers;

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
    private const int LargestPooled = 4 * 1024 * 1024;

    /// <summary>Rents an uninitialized buffer of at least the given length.</summary>
    public static byte[] Rent(int length) =>
        length <= LargestPooled ? ArrayPool<byte>.Shared.Rent(length) : GC.AllocateUninitializedArray<byte>(length);

    /// <summary>Returns a buffer to the pool. The caller must not use it afterwards.</summary>
    public static void Return(byte[] buffer)
    {
        if (buffer.Length <= LargestPooled)
            ArrayPool<byte>.Shared.Return(buffer);
    }
}
