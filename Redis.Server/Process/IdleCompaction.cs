namespace Redis.Server;

/// <summary>
/// Returns memory to the system after a burst of load. Only allocation triggers the garbage collector, so an idle
/// process would keep its garbage and fragmentation. Compaction stops all threads, so it runs only while the node is
/// idle, and only if the pause is too short for other nodes to suspect a failure.
/// </summary>
internal sealed class IdleCompaction : IDisposable
{
    /// <summary>The interval between checks for idleness.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>The allocation since the last collection below which another is not worth its cost.</summary>
    public const long Worthwhile = 16_000_000;

    /// <summary>The share of processor time up to which the node counts as idle.</summary>
    private const double IdleShare = 0.05;

    /// <summary>
    /// A timer that is later than this indicates an overloaded machine, on which a pause would last much longer than
    /// predicted.
    /// </summary>
    private static readonly TimeSpan MostLateness = TimeSpan.FromMilliseconds(50);

    /// <summary>How many checks in a row must find the node idle.</summary>
    public const int CalmLooks = 2;

    // The pause is roughly proportional to the used bytes. Until one is measured, assume 1 ms per megabyte.
    private const double FirstGuess = 1e-9;

    private readonly IManagedHeap _heap;
    private readonly Func<TimeSpan> _longestPause;
    private TimeSpan _processorTime;
    private TimeSpan _lookedAt;
    private int _calm;
    private long _compactedAt;
    private long _collectedAt;
    private double _secondsAByte = FirstGuess;
    private Timer? _timer;

    /// <param name="heap">The heap to compact.</param>
    /// <param name="longestPause">The longest predicted pause that is acceptable.</param>
    public IdleCompaction(IManagedHeap heap, Func<TimeSpan> longestPause)
    {
        _heap = heap;
        _longestPause = longestPause;
        (_processorTime, _lookedAt, _compactedAt, _collectedAt) =
            (heap.ProcessorTime, heap.Clock, heap.Allocated, heap.Allocated);
    }

    /// <summary>Starts the periodic checks.</summary>
    public void Start() => _timer = new Timer(_ => LookAgainAndAgain(), null, Interval, Timeout.InfiniteTimeSpan);

    public void Dispose() => _timer?.Dispose();

    /// <summary>Runs at every <see cref="Interval"/>: compacts if the node has been idle for long enough.</summary>
    public void Look()
    {
        TimeSpan processorTime = _heap.ProcessorTime;
        bool isCalm = processorTime - _processorTime < Interval * IdleShare
            && _heap.Clock - _lookedAt < Interval + MostLateness;
        _processorTime = processorTime;
        _calm = isCalm ? _calm + 1 : 0;
        if (_calm >= CalmLooks && _heap.Allocated - _compactedAt > Worthwhile)
            GiveBack();

        _lookedAt = _heap.Clock;
    }

    /// <summary>
    /// A background collection is usually enough. Compaction follows only if it would release a quarter of the heap
    /// with a short pause.
    /// </summary>
    private void GiveBack()
    {
        if (_heap.Allocated - _collectedAt > Worthwhile)
        {
            _heap.BeginToCollect();
            _collectedAt = _heap.Allocated;
        }
        else if (_heap.Spare > Math.Max(Worthwhile, _heap.Live / 4)
            && _heap.Live * _secondsAByte < _longestPause().TotalSeconds)
        {
            Compact();
        }
    }

    private void LookAgainAndAgain()
    {
        Look();
        try
        {
            _timer!.Change(Interval, Timeout.InfiniteTimeSpan);
        }
        catch (ObjectDisposedException)
        {
            // The node is stopping.
        }
    }

    private void Compact()
    {
        TimeSpan paused = _heap.Compact();
        _secondsAByte = paused.TotalSeconds / Math.Max(_heap.Live, 1);
        _compactedAt = _heap.Allocated;
        _processorTime = _heap.ProcessorTime;
    }
}
