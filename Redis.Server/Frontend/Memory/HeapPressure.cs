namespace Redis.Server.Frontend.Memory;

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

    // The young generation and the collector's own tables take more than an eighth of a small heap.
    private const long CollectorBytes = 20 << 20;

    // Compacting a larger heap could take an election timeout, so there only a large allocation is worth it.
    private const long MaxSmallHeap = 1 << 30;

    // Collections that measure the heap are this many times their duration apart, and at least this many milliseconds.
    private const int MeasurementSpacing = 50;
    private const int MinMeasurementInterval = 1000;

    private static readonly long Headroom = Math.Min(HeapBudget.Memory / 12, MaxHeadroom);

    private readonly List<(Func<bool> IsHolding, Action Release)> _holders = [];
    private long _dataLimit = MemoryBudget.Unlimited;
    private long _measuredData;
    private long _nextMeasurement;

    /// <summary>
    /// While live objects fill the heap, the counted data that would fit. This defends against data that takes more
    /// memory than it counts. Thread-safe.
    /// </summary>
    public long DataLimit => Volatile.Read(ref _dataLimit);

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

    /// <summary>Updates <see cref="DataLimit"/>. Apply thread only, between entries.</summary>
    /// <param name="data">The counted data.</param>
    /// <param name="groupMemory">The memory that the group relies on. A smaller node must not limit the others.</param>
    public void Measure(long data, long groupMemory)
    {
        long memory = Math.Max(HeapBudget.Memory, groupMemory);
        long full = memory - Math.Clamp(CollectorBytes, memory / 8, memory / 4), nearlyFull = full - memory / 32;
        long start = Platform.TickCount;
        _measuredData = Math.Min(_measuredData, data);
        if (data - _measuredData < memory / 128 && start < _nextMeasurement)
            return;

        // With so little data, something else has filled the heap, and refusing or evicting would not help.
        long minData = memory / 16, live = data < minData ? 0 : GC.GetTotalMemory(false);

        // A large heap is not stopped for what may be only garbage.
        if (live > full && memory > MaxSmallHeap && MeasureSurvivors() < nearlyFull)
            live = 0;
        if (live > full)
        {
            GC.Collect();
            live = GC.GetTotalMemory(false);
        }

        // What this node alone holds gives way before any write does.
        for (int i = 0; live > full && i < _holders.Count; i++)
        {
            if (!_holders[i].IsHolding())
                continue;

            _holders[i].Release();
            GC.Collect();
            live = GC.GetTotalMemory(false);
        }

        Volatile.Write(ref _dataLimit, live <= full ? MemoryBudget.Unlimited
            : Math.Max(minData, (long)((double)data * nearlyFull / live)));
        _measuredData = data;
        _nextMeasurement = start + Math.Max(MinMeasurementInterval, MeasurementSpacing * (Platform.TickCount - start));
    }

    private static long MeasureSurvivors()
    {
        GCMemoryInfo background = GC.GetGCMemoryInfo(GCKind.Background), full = GC.GetGCMemoryInfo(GCKind.FullBlocking);
        return (background.Index > full.Index ? background : full).PromotedBytes;
    }

    private static bool IsBelowLimit(long bytes) =>
        bytes <= HeapBudget.Memory - Headroom - GC.GetTotalMemory(false) - MeasureUnusedBytes(bytes);

    /// <summary>The committed memory without objects after the last collection, if it counts for these bytes.</summary>
    private static long MeasureUnusedBytes(long bytes) =>
        (bytes >= LargeBytes || HeapBudget.Memory <= MaxSmallHeap) && GC.GetGCMemoryInfo(GCKind.Any) is var last
            ? last.TotalCommittedBytes - last.HeapSizeBytes + last.FragmentedBytes : 0;
}
