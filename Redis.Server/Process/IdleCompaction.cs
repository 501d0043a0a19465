namespace Redis.Server;

/// <summary>
/// Gives back memory after a load. The garbage collector runs when something is allocated, so an idle process keeps its
/// garbage, and the gaps between what is left. Compacting stops all threads, so it is done only while the node is idle
/// and if the pause is short enough not to look like a failure to other nodes.
/// </summary>
internal sealed class IdleCompaction : IDisposable
{
    /// <summary>How often it checks whether the node is idle.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>Bytes that must have been allocated since the last time to make it worth while.</summary>
    public const long Worthwhile = 16_000_000;

    /// <summary>The share of processor time up to which the node counts as idle.</summary>
    private const double IdleShare = 0.05;

    /// <summary>
    /// If a timer is later than this, the machine is busy, and a pause lasts far longer than its work takes.
    /// </summary>
    private static readonly TimeSpan MostLateness = TimeSpan.FromMilliseconds(50);

    /// <summary>How many checks in a row must find the node idle.</summary>
    public const int CalmLooks = 2;

    // The pause is roughly proportional to the live bytes: a millisecond for each megabyte, until one has been
    // measured.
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

    /// <param name="heap">What is compacted.</param>
    /// <param name="longestPause">No compaction is begun that is likely to take longer.</param>
    public IdleCompaction(IManagedHeap heap, Func<TimeSpan> longestPause)
    {
        _heap = heap;
        _longestPause = longestPause;
        (_processorTime, _lookedAt, _compactedAt, _collectedAt) =
            (heap.ProcessorTime, heap.Clock, heap.Allocated, heap.Allocated);
    }

    /// <summary>Begins to check by itself.</summary>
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
    /// Garbage is collected in the background, which is mostly enough. Compacting follows only if it gives back a good
    /// part of the heap, and is short.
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
            // the node ends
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
