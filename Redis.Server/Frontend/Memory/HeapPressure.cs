using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Keeps a node from running out of heap while it applies an entry, which must not fail. The replicated
/// <see cref="MemoryBudget"/> cannot count memory that only this node holds, such as unsent replies, or old values that
/// a snapshot has yet to write. The owners of such memory register here as holders. When space is short, they must
/// release it, even if that ends a connection or a snapshot. If the heap stays full, DataLimit limits the data.
/// </summary>
/// <remarks>
/// <para>
/// MakeSpaceFor prepares one allocation. It "fits" if the committed memory, including gaps and empty regions, stays
/// AllocationHeadroom below the runtime's limit. The runtime may refuse a large array rather than release those gaps,
/// so this class compacts the heap itself. ResidentLimit is a separate limit, on the process with its native memory.
/// </para>
/// <para>The heap is "full" if its objects alone leave the collector too little space (FullAt).</para>
/// </remarks>
internal sealed class HeapPressure
{
    private const long MaxHeadroom = 128 << 20;
    private const long LargeAllocationBytes = 4 << 20;

    // Compacting a heap above this size could take an election timeout, so it is done only for a large allocation.
    private const long MaxSmallHeap = 1 << 30;

    private readonly List<(Func<bool> IsHolding, Action Release)> _holders = [];
    private readonly List<(Func<bool> IsHolding, Action Release)> _growingHolders = [];
    private long _dataLimit = MemoryBudget.Unlimited;
    private long _leastDataSinceMeasuring;
    private long _nextMeasurement;

    /// <summary>
    /// How much data, as counted for maxmemory, fits into the heap. Beyond it, keys are evicted or writes refused. It
    /// is Unlimited unless live objects fill the heap, as when data takes more memory than is counted. Thread-safe.
    /// </summary>
    public long DataLimit => Volatile.Read(ref _dataLimit);

    private static long HeapBytes => NodeHeap.OfProcess.Bytes;

    private static long AllocationHeadroom => Math.Min(HeapBytes / HeapBudget.HeadroomDivisor, MaxHeadroom);

    /// <summary>Registers something that can give memory back. Holders are asked in the order of these calls.</summary>
    public void Add(Func<bool> isHolding, Action release) => _holders.Add((isHolding, release));

    /// <summary>Registers a holder that is asked before all others, because it keeps memory only in case.</summary>
    public void AddFirst(Func<bool> isHolding, Action release) => _holders.Insert(0, (isHolding, release));

    /// <summary>
    /// Registers a holder that keeps the old values of changed keys, such as a running snapshot or digest.
    /// Each write makes it grow by more than MakeSpaceFor was told. So in a heap of up to MaxSmallHeap, it must release
    /// memory as soon as the heap is full, even if the next allocation would fit.
    /// </summary>
    public void AddGrowing(Func<bool> isHolding, Action release)
    {
        Add(isHolding, release);
        _growingHolders.Add((isHolding, release));
    }

    /// <summary>Compacts the heap if the bytes do not fit yet, and returns whether they fit. Thread-safe.</summary>
    public static bool TryCompactToFit(long bytes)
    {
        ResidentLimit.OfProcess?.MakeSpaceFor(bytes);
        if (FitsNow(bytes))
            return true;

        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
        return FitsNow(bytes);
    }

    /// <summary>Asks the holders for memory until the bytes fit. Apply thread only.</summary>
    public void MakeSpaceFor(long bytes)
    {
        ResidentLimit.OfProcess?.MakeSpaceFor(bytes);
        ReleaseGrowingHoldersIfFull();

        if (FitsNow(bytes))
            return;

        // With little to gain, a collection for each small allocation would only stall the node.
        bool mayFreeMemory = (IsWorthCompactingFor(bytes) && CompactableBytes() > AllocationHeadroom)
            || MayHaveGarbage()
            || _holders.Exists(static one => one.IsHolding());
        if (bytes < LargeAllocationBytes && !mayFreeMemory)
            return;

        if (!TryCompactToFit(bytes))
            ReleaseUntil(TryCompactToFit, bytes);
    }

    /// <summary>Makes space for memory that a script allocates outside the heap. Apply thread only.</summary>
    public void MakeNativeSpaceFor(long bytes)
    {
        if (ResidentLimit.OfProcess is { } limit && !limit.MakeSpaceFor(bytes))
            ReleaseUntil(limit.ReleaseFor, bytes);
    }

    /// <summary>
    /// How many bytes a snapshot must save for each byte that commands allocate, so that it ends before the old values
    /// that it keeps fill the heap. It is 0 while the heap has ample space. Thread-safe.
    /// </summary>
    public static long SnapshotPaceFor(long data)
    {
        const int MinSnapshotPace = 3;
        const int MaxSnapshotPace = 32;

        long pace = data / Math.Max(FullAt(HeapBytes) - ProcessUsage.ObjectBytes, 1);
        return pace < MinSnapshotPace ? 0 : Math.Min(pace, MaxSnapshotPace);
    }

    /// <summary>
    /// Updates <see cref="DataLimit"/> if a measurement is due. In a full heap, it first collects garbage and makes the
    /// holders release memory. Apply thread only, between entries.
    /// </summary>
    /// <param name="data">The size of the data, as counted for maxmemory.</param>
    /// <param name="groupMemory">
    /// The heap size on which the group bases its limits. A node with less is judged as if it had that much, so that it
    /// does not limit the others.
    /// </param>
    public void Measure(long data, long groupMemory)
    {
        // A measurement is due when the data has grown by 1/128 of the heap, or when its interval has passed. That is
        // 50 times the duration of the last measurement, and at least 1000 ms.
        const int MeasuredGrowthDivisor = 128;
        const int MeasurementSpacing = 50;
        const int MinMeasurementInterval = 1000;

        long memory = Math.Max(HeapBytes, groupMemory);
        long start = Platform.TickCount;
        _leastDataSinceMeasuring = Math.Min(_leastDataSinceMeasuring, data);
        bool hasGrown = data - _leastDataSinceMeasuring >= memory / MeasuredGrowthDivisor;
        if (!hasGrown && start < _nextMeasurement)
            return;

        Volatile.Write(ref _dataLimit, FreeAndFindDataLimit(data, memory));
        _leastDataSinceMeasuring = data;
        long duration = Platform.TickCount - start;
        _nextMeasurement = start + Math.Max(MinMeasurementInterval, MeasurementSpacing * duration);
    }

    /// <summary>Asks one holder after the other, until the bytes fit. Apply thread only.</summary>
    public void ReleaseUntil(Func<long, bool> hasSpaceFor, long bytes)
    {
        foreach ((Func<bool> isHolding, Action release) in _holders)
        {
            if (!isHolding())
                continue;

            release();
            if (hasSpaceFor(bytes))
                return;
        }
    }

    private void ReleaseGrowingHoldersIfFull()
    {
        foreach ((Func<bool> isHolding, Action release) in _growingHolders)
        {
            bool mayHaveToRelease = HeapBytes <= MaxSmallHeap && isHolding() && IsFull();
            if (!mayHaveToRelease)
                continue;

            GC.Collect();
            if (IsFull())
                release();
        }
    }

    private long FreeAndFindDataLimit(long data, long memory)
    {
        // DataLimit leaves a margin of 1/32 of the heap below the point at which the heap counts as full.
        const int MarginDivisor = 32;

        // DataLimit is at least 1/16 of the heap. Below that, something else fills it, and evicting would not help.
        const int LeastDataDivisor = 16;

        long fullAt = FullAt(memory);
        long nearlyFullAt = fullAt - (memory / MarginDivisor);
        long minData = memory / LeastDataDivisor;
        if (data < minData || ProcessUsage.ObjectBytes <= fullAt)
            return MemoryBudget.Unlimited;

        // A blocking collection of a large heap takes too long to be tried on what may be only garbage.
        if (memory > MaxSmallHeap && SurvivorsOfLastFullCollection() < nearlyFullAt)
            return MemoryBudget.Unlimited;

        long live = FreeAndMeasureLiveBytes(fullAt);
        if (live <= fullAt)
            return MemoryBudget.Unlimited;

        // Scale the data down by the factor by which the live objects must shrink.
        return Math.Max(minData, (long)((double)data * nearlyFullAt / live));
    }

    private long FreeAndMeasureLiveBytes(long fullAt)
    {
        GC.Collect();
        long live = ProcessUsage.ObjectBytes;

        // Release the memory that only this node holds before limiting any write.
        for (int i = 0; live > fullAt && i < _holders.Count; i++)
        {
            if (!_holders[i].IsHolding())
                continue;

            _holders[i].Release();
            GC.Collect();
            live = ProcessUsage.ObjectBytes;
        }

        return live;
    }

    /// <summary>The bytes of objects at which a heap of this size counts as full.</summary>
    private static long FullAt(long memory)
    {
        // In a small heap, the young generation and the collector's tables need more than HeapBudget gives the
        // collector. They get an eighth of the heap, within these bounds.
        const long MinCollectorBytes = 20 << 20;
        const long MaxCollectorBytes = 24 << 20;
        long collectorBytes = Math.Clamp(memory / 8, MinCollectorBytes, MaxCollectorBytes);

        // Without a heap limit, more is reserved, because the system needs a part of the machine's memory too.
        long minReserved = NodeHeap.OfProcess.IsLimited ? memory / HeapBudget.HeadroomDivisor : memory / 8;
        long maxReserved = memory / 4;
        return memory - Math.Clamp(collectorBytes, minReserved, maxReserved);
    }

    private static bool IsFull() => ProcessUsage.ObjectBytes > FullAt(HeapBytes);

    /// <summary>
    /// Garbage must not be left to the runtime, which lets large objects take the last byte below the limit. The next
    /// small allocation may then fail on any thread, and end the process.
    /// </summary>
    private static bool MayHaveGarbage() =>
        HeapBytes <= MaxSmallHeap
        && ProcessUsage.ObjectBytes - SurvivorsOfLastFullCollection() > AllocationHeadroom / 2;

    private static long SurvivorsOfLastFullCollection()
    {
        GCMemoryInfo background = GC.GetGCMemoryInfo(GCKind.Background);
        GCMemoryInfo blocking = GC.GetGCMemoryInfo(GCKind.FullBlocking);
        GCMemoryInfo latest = background.Index > blocking.Index ? background : blocking;
        return latest.PromotedBytes;
    }

    private static bool FitsNow(long bytes)
    {
        long available = HeapBytes - AllocationHeadroom - ProcessUsage.ObjectBytes;

        // Gaps count as used only if the allocation justifies the compaction that would remove them.
        if (IsWorthCompactingFor(bytes))
            available -= CompactableBytes();
        return bytes <= available;
    }

    private static bool IsWorthCompactingFor(long bytes) => bytes >= LargeAllocationBytes || HeapBytes <= MaxSmallHeap;

    /// <summary>
    /// The committed memory without objects: what the last collection left unused, and what a background collection has
    /// freed since.
    /// </summary>
    private static long CompactableBytes()
    {
        if (Platform.IsSimulated)
            return 0;

        GCMemoryInfo last = GC.GetGCMemoryInfo(GCKind.Any);
        long objectBytesThen = last.HeapSizeBytes - last.FragmentedBytes;
        return last.TotalCommittedBytes - Math.Min(objectBytesThen, ProcessUsage.ObjectBytes);
    }
}
