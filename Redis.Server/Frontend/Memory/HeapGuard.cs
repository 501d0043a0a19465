using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Aborts the loading of an RDB or AOF file shortly before its keys exhaust the heap. Catching OutOfMemoryException is
/// not enough: it may hit any other thread first, and end the process. Used by one thread.
/// </summary>
internal sealed class HeapGuard
{
    private const long CheckIntervalBytes = 128 * 1024;

    // The headroom is the part of the heap that loading must leave free. It is an eighth, within the two bounds, but
    // never more than a sixth. Heaps of 96 MB, 512 MB and 4 GB thus keep 16, 64 and 128 MB.
    private const int HeadroomDivisor = 8;
    private const int SmallHeadroomDivisor = 6;
    private const long MinHeadroom = 32 << 20;
    private const long MaxHeadroom = 128 << 20;

    private readonly long _memory = NodeHeap.OfProcess.Bytes;
    private long _uncheckedBytes;

    /// <summary>Called before loading allocates about this many bytes. May collect garbage.</summary>
    /// <exception cref="InsufficientMemoryException">The rest of the process would have too little left.</exception>
    public void OnAllocating(long bytes)
    {
        _uncheckedBytes += bytes;
        if (_uncheckedBytes < CheckIntervalBytes)
            return;

        ResidentLimit.OfProcess?.MakeSpaceFor(_uncheckedBytes);
        _uncheckedBytes = 0;
        long headroom =
            Math.Min(_memory / SmallHeadroomDivisor, Math.Clamp(_memory / HeadroomDivisor, MinHeadroom, MaxHeadroom));
        if (ProcessUsage.ObjectBytes + bytes <= _memory - headroom)
            return;

        // The second limit is lower, so that a nearly full heap is not collected at every check.
        GC.Collect();
        if (ProcessUsage.ObjectBytes + bytes > _memory - headroom - (headroom / 8))
            throw new InsufficientMemoryException($"its {InfoText.HumanBytes(_memory)} of memory are nearly used up");
    }
}
