using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Limits the check of a snapshot to memory that nobody else needs. The limit is below the point at which a node counts
/// as full, so a check never makes it evict keys or refuse writes. Used by one thread.
/// </summary>
internal sealed class CheckMemory(NodeHeap heap, bool isInNode, CancellationToken stop)
{
    // A value of this size dies in the young generation, like a request, so even a full node decodes it.
    private const long SmallBytes = 2 << 20;
    private const long MeasuringIntervalBytes = 128 * 1024;
    private const long MinBytesToAskSystem = 16 << 20;
    private const int NodeTableDivisor = 32;

    private static readonly TimeSpan CollectionTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    private long _allocatedBefore = GC.GetAllocatedBytesForCurrentThread();
    private long _unmeasuredBytes;

    /// <summary>Declares that what was allocated so far is garbage.</summary>
    public void BeginValue() => _allocatedBefore = GC.GetAllocatedBytesForCurrentThread();

    /// <exception cref="InsufficientMemoryException">The value cannot grow by this many bytes.</exception>
    public void OnAllocating(long bytes)
    {
        _unmeasuredBytes += bytes;
        if (_unmeasuredBytes < MeasuringIntervalBytes)
            return;

        _unmeasuredBytes = 0;
        long allocated = GC.GetAllocatedBytesForCurrentThread() - _allocatedBefore;
        if (allocated + bytes <= SmallBytes)
            return;

        // A collection doubles its tables without notice.
        long needed = bytes + (allocated / 2);
        if (Fits(needed))
            return;

        // After a collection more must be free, so that a growing value does not cause one at each step.
        Collect();
        if (!Fits(needed + (needed / 4)))
            throw new InsufficientMemoryException();
    }

    /// <summary>Whether a table may be kept until the check ends, while a node's data can grow beside it.</summary>
    public bool HasSpaceForTable(long bytes)
    {
        bool isWithinShare = !isInNode || bytes <= heap.Bytes / NodeTableDivisor;
        return bytes <= MeasuringIntervalBytes || (isWithinShare && Fits(bytes));
    }

    private static long CountFullCollections() =>
        GC.GetGCMemoryInfo(GCKind.Background).Index + GC.GetGCMemoryInfo(GCKind.FullBlocking).Index;

    private bool Fits(long bytes)
    {
        if (ProcessUsage.ObjectBytes + bytes > HeapBudget.DataCapacity(heap.Bytes))
            return false;

        // A subcommand may run in a node's container, and nodes without a limit may share a machine.
        bool ownsMemory = Platform.IsSimulated || (isInNode && heap.IsLimited);
        if (ownsMemory || bytes < MinBytesToAskSystem)
            return true;

        GCMemoryInfo system = GC.GetGCMemoryInfo();
        return system.MemoryLoadBytes + bytes <= system.HighMemoryLoadThresholdBytes;
    }

    /// <summary>Frees the earlier values in the background, so that a node's clients do not wait.</summary>
    private void Collect()
    {
        if (Platform.IsSimulated)
            return;

        long before = CountFullCollections();
        long startedAt = Platform.Timestamp;
        GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: !isInNode);
        while (CountFullCollections() == before && Platform.ElapsedSince(startedAt) < CollectionTimeout)
        {
            Platform.Sleep(PollInterval, stop);
            stop.ThrowIfCancellationRequested();
        }
    }
}
