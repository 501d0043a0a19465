using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Frees memory that only this node holds, before an entry needs it. The <see cref="MemoryBudget"/> cannot count such
/// memory: unsent replies, or old values that a snapshot has yet to write. An entry must not fail, but those can.
/// </summary>
/// <remarks>
/// The runtime's limit applies to committed memory, which includes the gaps that large arrays have left. It may refuse
/// a large array rather than close them, so the heap is compacted here.
/// </remarks>
internal sealed class HeapPressure
{
    private const long MaxHeadroom = 128 << 20;

    // Smaller allocations fit into the gaps.
    private const long LargeBytes = 4 << 20;

    private readonly long _limit = HeapBudget.Memory - Math.Min(HeapBudget.Memory / 12, MaxHeadroom);
    private readonly List<(Func<bool> IsHolding, Action Release)> _holders = [];

    /// <summary>Registers something that can give memory back. Holders are asked in the order of these calls.</summary>
    public void Add(Func<bool> isHolding, Action release) => _holders.Add((isHolding, release));

    /// <summary>Whether the heap has space for this many more bytes. It may collect the garbage. Thread-safe.</summary>
    public bool HasSpaceFor(long bytes)
    {
        if (IsBelowLimit(bytes))
            return true;

        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        return IsBelowLimit(bytes);
    }

    /// <summary>Asks the holders for memory until the bytes fit. Apply thread only.</summary>
    public void MakeSpaceFor(long bytes)
    {
        // With nothing to release, the runtime handles small allocations well.
        if (IsBelowLimit(bytes) || (bytes < LargeBytes && !_holders.Exists(static one => one.IsHolding()))
            || HasSpaceFor(bytes))
        {
            return;
        }

        foreach ((Func<bool> isHolding, Action release) in _holders)
        {
            if (!isHolding())
                continue;

            release();
            if (HasSpaceFor(bytes))
                return;
        }
    }

    private bool IsBelowLimit(long bytes)
    {
        long used = GC.GetTotalMemory(forceFullCollection: false);
        if (bytes >= LargeBytes && GC.GetGCMemoryInfo(GCKind.Any) is var last)
            used += last.TotalCommittedBytes - (last.HeapSizeBytes - last.FragmentedBytes);

        return bytes <= _limit - used;
    }
}
