namespace Raft.Storage.Store;

/// <summary>Chooses the jobs that a worker tries to lease, so that workers do not fight. Not thread-safe.</summary>
/// <remarks>
/// All workers see the same first jobs, and only one gets them. For a job now and then, that race is the quickest way.
/// But a worker that loses repeatedly leaves the first jobs to the others, and takes only those behind them, as long as
/// the others keep up. All times are real, so that a test's fake clock stalls nothing.
/// </remarks>
/// <param name="table">The queue's waiting jobs.</param>
/// <param name="loop">The worker's loop.</param>
internal sealed class JobPicker(string table, WatchLoop loop)
{
    private const int MaxSkipped = 2048;

    // The competition counts as over after so many grace periods without a sign of it.
    private const int CalmPeriods = 10;

    private static readonly TimeSpan MinGrace = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan MaxGrace = TimeSpan.FromMilliseconds(500);

    private TimeSpan _grace = MinGrace; // within which another worker that is free leases a job
    private long? _contestedAt;
    private int _skipped;
    private string? _left; // the key up to which this worker expects the others to take all jobs
    private Task _graceOver = Task.CompletedTask;
    private long _leftAt;

    private bool IsContested => _contestedAt is { } at && Platform.ElapsedSince(at) < _grace * CalmPeriods;

    /// <summary>Returns up to so many jobs that are due at a cluster time.</summary>
    public List<StoreItem> Pick(StoreState state, long time, int count)
    {
        IEnumerable<StoreItem> due = state.Scan(new KeyRange(table, To: JobKeys.Of(time + 1, "")));
        if (_skipped > 0)
            CheckOthers(due.FirstOrDefault());

        List<StoreItem> picked = [.. due.Skip(_skipped).Take(count)];
        if (_skipped > 0 && _left is null)
        {
            _left = (picked.Count > 0 ? due.First() : due.LastOrDefault())?.Key;
            _leftAt = Platform.Timestamp;
        }

        if (_left is not null && _graceOver.IsCompleted)
        {
            _graceOver = Platform.Delay(_grace);
            _ = _graceOver.ContinueWith(_ => loop.Wake(), Platform.Pool);
        }

        return picked;
    }

    /// <summary>Called when another worker has got one of the picked jobs first.</summary>
    /// <param name="count">The number of the picked jobs.</param>
    /// <param name="duration">How long the attempt took, which is about two round trips.</param>
    public void OnLost(int count, TimeSpan duration)
    {
        _grace = TimeSpan.FromTicks(Math.Clamp(2 * duration.Ticks, MinGrace.Ticks, MaxGrace.Ticks));
        if (IsContested)
            _skipped = Math.Min((2 * (_skipped + count)) + Platform.Random.Next(2 * count), MaxSkipped);

        _contestedAt = Platform.Timestamp;
    }

    private void CheckOthers(StoreItem? first)
    {
        bool areTaken = first is null || string.CompareOrdinal(first.Key, _left) > 0;
        if (_left is not null && areTaken)
        {
            _contestedAt = Platform.Timestamp;
            _left = null;
        }
        else if (_left is null ? !IsContested : Platform.ElapsedSince(_leftAt) >= _grace)
        {
            _skipped = 0;
            _left = null;
        }
    }
}
