namespace Redis.Server.Modules.Monitoring;

/// <summary>What a node did for its clients in one step of time.</summary>
/// <param name="Requests">Requests that it answered a second.</param>
/// <param name="Median">Half of the replies took at most so many microseconds; 0: none was measured.</param>
/// <param name="Slow">99 of 100 did.</param>
internal readonly record struct Activity(double Requests, long Median, long Slow);

/// <summary>The last hour of a node, in steps of a quarter of a minute. Time comes in; any thread.</summary>
internal sealed class ActivityHistory(ReplyTimes times)
{
    public const int Steps = 240;

    /// <summary>Milliseconds.</summary>
    public const long StepLength = 15_000;

    private readonly Lock _lock = new();
    private readonly Activity[] _steps = new Activity[Steps];
    private long _ended;
    private long _begunAt = -1;
    private long _answeredBefore;

    /// <summary>The steps that have ended, the latest last.</summary>
    public IReadOnlyList<Activity> Latest
    {
        get
        {
            lock (_lock)
            {
                int count = (int)Math.Min(_ended, Steps);
                return [.. Enumerable.Range(0, count).Select(i => _steps[(_ended - count + i) % Steps])];
            }
        }
    }

    /// <summary>Call it often.</summary>
    /// <param name="now">Milliseconds that never jump.</param>
    /// <param name="answered">Requests that clients got answers to so far.</param>
    public void Note(long now, long answered)
    {
        if (_begunAt >= 0 && now - _begunAt < StepLength)
            return;

        lock (_lock)
        {
            if (_begunAt >= 0)
                End(now - _begunAt, answered);

            (_begunAt, _answeredBefore) = (now, answered);
        }
    }

    private void End(long elapsed, long answered)
    {
        // After CONFIG RESETSTAT the count begins at zero.
        long added = answered >= _answeredBefore ? answered - _answeredBefore : answered;
        (long median, long slow) = times.Sum();
        times.Clear();
        // A process that was stopped for a while did nothing meanwhile.
        for (long missed = Math.Min((elapsed / StepLength) - 1, Steps); missed > 0; missed--)
            _steps[_ended++ % Steps] = default;

        _steps[_ended++ % Steps] = new Activity(
            added * 1000.0 / (StepLength + (elapsed % StepLength)), median, slow);
    }
}
