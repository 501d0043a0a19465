using System.Runtime.ExceptionServices;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// A counting semaphore for downloads from the log archive: Take acquires a slot, and Read releases it. All readers
/// share it, so it also counts downloads that a reader has begun and no longer waits for.
/// </summary>
internal sealed class DownloadSlots(int count)
{
    private readonly object _gate = new();
    private int _running;

    public int Count => count;

    /// <summary>Waits for a free slot. The store's timeout ends the downloads that hold them.</summary>
    public void Take()
    {
        lock (_gate)
        {
            while (_running == count)
                Platform.Wait(_gate, () => _running < count);

            _running++;
        }
    }

    /// <summary>Downloads a file in a slot that was taken, and frees the slot.</summary>
    public LogExcerpt Read(LogRange range)
    {
        try
        {
            return range.Read();
        }
        finally
        {
            lock (_gate)
            {
                _running--;
                Monitor.PulseAll(_gate);
            }
        }
    }
}

/// <summary>
/// Downloads the archive's files that a reader will need next, while it works on the current one. The window (the
/// number of files fetched at a time) grows gradually, so that a reader of few files fetches few. It is smaller for
/// large files, because they wait in memory.
/// </summary>
/// <param name="plan">The files in the order in which they are expected to be read.</param>
/// <param name="slots">Their count limits the window. With a single slot, nothing is fetched ahead.</param>
internal sealed class ReadAhead(IEnumerable<LogRange> plan, DownloadSlots slots)
{
    // A reader may skip planned files, but seldom more than this many in a row.
    private const int MaxUpcoming = 256;

    private static long MaxBytes => NodeHeap.OfProcess.Bytes / HeapBudget.RestoreReadAheadDivisor;

    private readonly IEnumerator<LogRange> _plan =
        (slots.Count > 1 ? plan.Where(range => !range.IsNodeLog) : []).GetEnumerator();

    // The next files of the plan. The nth item of _downloads fetches the nth of these files.
    private readonly List<LogRange> _upcoming = [];
    private readonly Queue<Download> _downloads = new();
    private string? _lastPlanned;
    private int _window = 1;

    /// <summary>Returns or throws what <see cref="LogRange.Read"/> does.</summary>
    public LogExcerpt Read(LogRange range)
    {
        RefillUpcoming();

        // A file that is not planned is downloaded on this thread.
        int skipped = _upcoming.FindIndex(planned => planned.Name == range.Name);
        if (skipped < 0)
        {
            slots.Take();
            return slots.Read(range);
        }

        // Abandon the planned files that the reader has skipped, so that the requested one is first.
        _upcoming.RemoveRange(0, skipped);
        for (; skipped > 0; skipped--)
            _downloads.TryDequeue(out _);

        while (_downloads.Count < Math.Min(_window, _upcoming.Count))
        {
            slots.Take();
            _downloads.Enqueue(new Download(_upcoming[_downloads.Count], slots));
        }

        _upcoming.RemoveAt(0);
        LogExcerpt excerpt = _downloads.Dequeue().Wait();

        // Double the window, as far as the slots allow and files of this size fit in memory.
        long fittingFiles = MaxBytes / Math.Max(excerpt.Size, 1);
        int maxWindow = Math.Min(2 * _window, slots.Count);
        _window = (int)Math.Clamp(fittingFiles, 1, maxWindow);
        return excerpt;
    }

    /// <summary>Takes further files from the plan, which may name one file several times in a row.</summary>
    private void RefillUpcoming()
    {
        while (_upcoming.Count < MaxUpcoming && _plan.MoveNext())
        {
            if (_plan.Current.Name != _lastPlanned)
                _upcoming.Add(_plan.Current);

            _lastPlanned = _plan.Current.Name;
        }
    }

    /// <summary>A download on its own thread. If it is abandoned, it ends by itself or when the store stops.</summary>
    private sealed class Download
    {
        private readonly BackgroundThread _thread;
        private LogExcerpt? _excerpt;
        private ExceptionDispatchInfo? _failure;

        public Download(LogRange range, DownloadSlots slots) => _thread = BackgroundThread.Start("download", () =>
        {
            try
            {
                _excerpt = slots.Read(range);
            }
            catch (Exception exception)
            {
                _failure = ExceptionDispatchInfo.Capture(exception);
            }
        });

        public LogExcerpt Wait()
        {
            _thread.Join(); // the store's timeout is the deadline
            _failure?.Throw();
            return _excerpt!;
        }
    }
}
