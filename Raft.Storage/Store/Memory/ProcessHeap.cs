namespace Raft.Storage.Store;

/// <summary>The heap of a process, in bytes.</summary>
/// <param name="Limit">What the runtime may use: the limit of the container or the runtime, or else all memory.</param>
/// <param name="Live">What the live objects take, those of the application included.</param>
/// <param name="Stored">The size of all stores in the process.</param>
internal readonly record struct HeapUse(long Limit, long Live, long Stored);

/// <summary>Measures the live heap for all stores of this process. Thread-safe.</summary>
/// <remarks>
/// Only a full collection tells live objects from garbage. So the estimate is what the last one has left, and what the
/// stores have gained since. While over half of the heap is in use, a background collection is started whenever the
/// stores have changed by a thirty-second of it. A refused write starts one too, in case the application has let go of
/// memory.
/// </remarks>
internal static class ProcessHeap
{
    private const long MeasurementIntervalMilliseconds = 50;

    // Refused writes cause collections for at most about a tenth of the time.
    private const long LiveBytesPerMillisecondOfPause = 64 * 1024;
    private const long MinPauseMilliseconds = 1000;

    private static readonly Lock Lock = new();
    private static long _stored;
    private static HeapUse _measured;
    private static long _measuredAt;
    private static (long Index, long Survivors, long Stored) _collection;
    private static (long At, long Stored) _request;

    public static void OnStoreChanged(long growth) => Interlocked.Add(ref _stored, growth);

    /// <param name="hasRefused">Whether a store has refused a write since it has asked last.</param>
    public static HeapUse Measure(bool hasRefused)
    {
        lock (Lock)
        {
            long now = Environment.TickCount64;
            long stored = Volatile.Read(ref _stored);
            if (_measured.Limit == 0 || now - _measuredAt >= MeasurementIntervalMilliseconds || hasRefused)
            {
                _measured = MeasureNow(stored, hasRefused, now);
                _measuredAt = now;
            }

            return new HeapUse(_measured.Limit, _measured.Live + stored - _measured.Stored, stored);
        }
    }

    private static HeapUse MeasureNow(long stored, bool hasRefused, long now)
    {
        GCMemoryInfo background = GC.GetGCMemoryInfo(GCKind.Background);
        GCMemoryInfo blocking = GC.GetGCMemoryInfo(GCKind.FullBlocking);
        GCMemoryInfo latest = background.Index > blocking.Index ? background : blocking;
        if (latest.Index != _collection.Index)
            _collection = (latest.Index, latest.PromotedBytes, Math.Min(stored, _measured.Stored));

        long limit = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        long used = GC.GetTotalMemory(forceFullCollection: false);
        long live = Math.Min(used, _collection.Survivors + stored - _collection.Stored);
        long change = Math.Min(Math.Abs(stored - _collection.Stored), Math.Abs(stored - _request.Stored));
        long pause = Math.Max(MinPauseMilliseconds, live / LiveBytesPerMillisecondOfPause);
        if (used > limit / 2 && (change > limit / 32 || (hasRefused && now - _request.At > pause)))
        {
            _request = (now, stored);
            SharedThreads.Files.Post(
                static () => GC.Collect(GC.MaxGeneration, GCCollectionMode.Forced, blocking: false));
        }

        return new HeapUse(limit, live, stored);
    }
}
