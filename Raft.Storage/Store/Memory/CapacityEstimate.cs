namespace Raft.Storage.Store;

/// <summary>Estimates the size at which a store would nearly exhaust its node's heap. Not thread-safe.</summary>
/// <remarks>
/// No fixed factor leads from a store's size to the heap, which the application shares. So the estimate is the present
/// size plus what is free, and becomes exact as the store approaches it.
/// <para>
/// While the store grows, some <i>slack</i> stays free. The history, the log's cache and a running snapshot take it
/// once rows are replaced or removed. That must not lower the estimate, or removing rows would free no space.
/// </para>
/// </remarks>
internal sealed class CapacityEstimate
{
    private const long MinCollectorBytes = 24 * 1024 * 1024;
    private const long MaxHistoryAndCache = 128 * 1024 * 1024;

    // A node reports no capacity above four times the sum of its store's size and this, so most never report any.
    private const long SuddenGrowth = 64 * 1024 * 1024;

    private long? _capacity;
    private long _sizeAtLastGrowth;

    /// <summary>Returns the capacity, which is <see cref="SizeLimit.Unlimited"/> while it is out of reach.</summary>
    public long Update(long size, HeapUse heap)
    {
        long forCollector = Math.Min(Math.Max(heap.Limit / 8, MinCollectorBytes), heap.Limit / 3);
        long slack = Math.Min(heap.Limit / 8, MaxHistoryAndCache) + (heap.Limit / 12);
        long free = heap.Limit - forCollector - heap.Live;

        // If the application fills the heap by itself, it would not help to refuse the writes of small stores.
        long granted = (heap.Limit / 32) - heap.Stored;
        long lowest = Math.Max(1, size + Math.Max(free - slack, granted));
        long highest = Math.Max(1, size + Math.Max(free, granted));

        bool hasGrown = size - _sizeAtLastGrowth > heap.Limit / 64;
        _sizeAtLastGrowth = hasGrown ? size : Math.Min(_sizeAtLastGrowth, size + slack);
        long wanted = hasGrown ? lowest : Math.Clamp(_capacity ?? lowest, lowest, highest);

        // Each change may cost an entry.
        if (_capacity is not { } former || Math.Abs(wanted - former) > heap.Limit / 256)
            _capacity = wanted;

        return _capacity / 4 > size + SuddenGrowth ? SizeLimit.Unlimited : _capacity.GetValueOrDefault();
    }
}
