using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Frees memory that only this node holds, before an entry needs it. The <see cref="MemoryBudget"/> cannot count such
/// memory: unsent replies, or old values that a snapshot has yet to write. An entry must not fail, but those can.
/// </summary>
/// <remarks>
/// The runtime's limit applies to committed memory, which includes gaps and empty regions. It may refuse an array for
/// the large object heap rather than give those up, so the heap is compacted here.
/// </remarks>
internal sealed class HeapPressure
{
    private const long MaxHeadroom = 128 << 20;
    private const long LargeBytes = 4 << 20;

    // Compacting a larger heap could take an election timeout, so there only a large allocation is worth it.
    private const long MaxSmallHeap = 1 << 30;

    private static readonly long Headroom = Math.Min(HeapBudget.Memory / 12, MaxHeadroom);

    private readonly List<(Func<bool> IsHolding, Action Release)> _holders = [];

    /// <summary>Registers something that can give memory back. Holders are asked in the order of these calls.</summary>
    public void Add(Func<bool> isHolding, Action release) => _holders.Add((isHolding, release));

    /// <summary>Whether the heap has space for this many more bytes. It may collect the garbage. Thread-safe.</summary>
    public static bool HasSpaceFor(long bytes)
    {
        if (IsBelowLimit(bytes))
            return true;

        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        return IsBelowLimit(bytes);
    }

    /// <summary>Asks the holders for memory until the bytes fit. Apply thread only.</summary>
    public void MakeSpaceFor(long bytes)
    {
        if (IsBelowLimit(bytes))
            return;

        // With little to gain, a collection for each small allocation would only stall the node.
        bool mayGain = MeasureUnusedBytes(bytes) > Headroom || _holders.Exists(static one => one.IsHolding());
        if ((bytes < LargeBytes && !mayGain) || HasSpaceFor(bytes))
            return;

        foreach ((Func<bool> isHolding, Action release) in _holders)
        {
            if (!isHolding())
                continue;

            release();
            if (HasSpaceFor(bytes))
                return;
        }
    }

    private static bool IsBelowLimit(long bytes) =>
        bytes <= HeapBudget.Memory - Headroom - GC.GetTotalMemory(false) - MeasureUnusedBytes(bytes);

    /// <summary>The committed memory without objects after the last collection, if it counts for these bytes.</summary>
    private static long MeasureUnusedBytes(long bytes) =>
        (bytes >= LargeBytes || HeapBudget.Memory <= MaxSmallHeap) && GC.GetGCMemoryInfo(GCKind.Any) is var last
            ? last.TotalCommittedBytes - last.HeapSizeBytes + last.FragmentedBytes : 0;
}
