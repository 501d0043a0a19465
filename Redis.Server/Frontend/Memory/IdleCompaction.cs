namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Returns memory to the system after a burst of load. Only allocation triggers the garbage collector, so an idle
/// process would keep its garbage and fragmentation. Compaction stops all threads, so it runs only while the node is
/// idle, and only if the pause is too short for other nodes to suspect a failure.
/// </summary>
internal sealed class IdleCompaction : IDisposable
{
    /// <summary>The interval between checks for idleness.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Another collection is worth its cost only after this many bytes have been allocated since the last one.
    /// </summary>
    public const long MinAllocatedBytes = 16_000_000;

    /// <summary>The share of processor time up to which the node counts as idle.</summary>
    private const double IdleShare = 0.05;

    /// <summary>
    /// If the timer fires later than this, the machine is overloaded, and a pause would last much longer than
    /// predicted.
    /// </summary>
    private static readonly TimeSpan MaxTimerDelay = TimeSpan.FromMilliseconds(50);

    /// <summary>How many checks in a row must find the node idle.</summary>
    public const int IdleChecks = 2;

    // The pause is roughly proportional to the used bytes. Until a pause has been measured, assume 1 ms per megabyte.
    private const double InitialSecondsPerByte = 1e-9;

    private readonly IManagedHeap _heap;
    private readonly Func<TimeSpan> _maxPause;
    private TimeSpan _processorTime;
    private TimeSpan _checkedAt;
    private int _idleCount;
    // The heap's total of allocated bytes at the last compaction, and at the last background collection.
    private long _allocatedAtCompaction;
    private long _allocatedAtCollection;
    private double _secondsPerByte = InitialSecondsPerByte;
    private IDisposable? _timer;

    /// <param name="heap">The heap to compact.</param>
    /// <param name="maxPause">The longest predicted pause that is acceptable.</param>
    public IdleCompaction(IManagedHeap heap, Func<TimeSpan> maxPause)
    {
        _heap = heap;
        _maxPause = maxPause;
        _processorTime = heap.ProcessorTime;
        _checkedAt = heap.Clock;
        _allocatedAtCompaction = heap.Allocated;
        _allocatedAtCollection = heap.Allocated;
    }

    private bool IsTimerPunctual => _heap.Clock - _checkedAt < Interval + MaxTimerDelay;

    private bool IsWorthCompacting => _heap.ReclaimableBytes > Math.Max(MinAllocatedBytes, _heap.UsedBytes / 4);

    private double PredictedPauseSeconds => _heap.UsedBytes * _secondsPerByte;

    /// <summary>Starts the periodic checks.</summary>
    public void Start() => _timer = Platform.Repeat("compaction", Interval, Check);

    public void Dispose() => _timer?.Dispose();

    /// <summary>Runs at every <see cref="Interval"/>: compacts if the node has been idle for long enough.</summary>
    public void Check()
    {
        TimeSpan processorTime = _heap.ProcessorTime;
        bool usedLittleProcessor = processorTime - _processorTime < Interval * IdleShare;
        bool isIdle = usedLittleProcessor && IsTimerPunctual;
        _processorTime = processorTime;
        _idleCount = isIdle ? _idleCount + 1 : 0;
        if (_idleCount >= IdleChecks && _heap.Allocated - _allocatedAtCompaction > MinAllocatedBytes)
            ReleaseMemory();

        _checkedAt = _heap.Clock;
    }

    /// <summary>
    /// First starts a background collection, which usually releases enough memory. A later call compacts the heap, but
    /// only if compaction would release a quarter of the heap and the predicted pause is short.
    /// </summary>
    private void ReleaseMemory()
    {
        bool mayCompact = IsWorthCompacting && PredictedPauseSeconds < _maxPause().TotalSeconds;

        // Collecting a large heap looks like load, and would only postpone a compaction that is already due.
        bool skipsCollection = mayCompact && PredictedPauseSeconds > Interval.TotalSeconds * IdleShare;
        if (!skipsCollection && _heap.Allocated - _allocatedAtCollection > MinAllocatedBytes)
        {
            _heap.StartBackgroundCollection();
            _allocatedAtCollection = _heap.Allocated;
        }
        else if (mayCompact)
        {
            Compact();
        }
    }

    private void Compact()
    {
        TimeSpan paused = _heap.Compact();
        _secondsPerByte = paused.TotalSeconds / Math.Max(_heap.UsedBytes, 1);
        _allocatedAtCompaction = _heap.Allocated;
        _processorTime = _heap.ProcessorTime;
    }
}
