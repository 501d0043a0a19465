namespace Redis.Server.Modules.Monitoring;

/// <summary>A node's client traffic in one interval. The property names are part of the JSON report.</summary>
/// <param name="Requests">Requests answered per second.</param>
/// <param name="Median">The p50 reply latency in microseconds; 0 without a sample.</param>
/// <param name="Slow">The p99 reply latency in microseconds.</param>
internal readonly record struct Activity(double Requests, long Median, long Slow);

/// <summary>A ring buffer of a node's activity in the last hour, in 15-second steps. Thread-safe.</summary>
internal sealed class ActivityHistory(ReplyLatencySampler latencies)
{
    public const int Steps = 240;

    /// <summary>The length of a step in milliseconds.</summary>
    public const long StepLength = 15_000;

    private readonly Lock _lock = new();
    private readonly Activity[] _steps = new Activity[Steps];
    private long _completedSteps;
    private long _stepStartedAt = -1; // -1 before the first sample
    private long _answeredBefore;

    /// <summary>The completed steps, oldest first.</summary>
    public IReadOnlyList<Activity> Latest
    {
        get
        {
            lock (_lock)
            {
                int count = (int)Math.Min(_completedSteps, Steps);
                return [.. Enumerable.Range(0, count).Select(i => _steps[(_completedSteps - count + i) % Steps])];
            }
        }
    }

    /// <summary>
    /// Completes the current step if its time is up. Must be called much more often than once per step.
    /// </summary>
    /// <param name="now">A monotonic clock, in milliseconds.</param>
    /// <param name="answered">The total number of requests answered.</param>
    public void Sample(long now, long answered)
    {
        if (_stepStartedAt >= 0 && now - _stepStartedAt < StepLength)
            return;

        lock (_lock)
        {
            if (_stepStartedAt >= 0)
                CompleteStep(now - _stepStartedAt, answered);

            _stepStartedAt = now;
            _answeredBefore = answered;
        }
    }

    private void CompleteStep(long elapsed, long answered)
    {
        // CONFIG RESETSTAT resets the total to zero.
        long added = answered >= _answeredBefore ? answered - _answeredBefore : answered;
        (long p50, long p99) = latencies.Percentiles();
        latencies.Clear();
        // Steps during which the process was suspended count as idle.
        for (long missed = Math.Min((elapsed / StepLength) - 1, Steps); missed > 0; missed--)
            _steps[_completedSteps++ % Steps] = default;

        // The rate covers the elapsed time minus the idle steps that were just added.
        _steps[_completedSteps++ % Steps] = new Activity(
            added * 1000.0 / (StepLength + (elapsed % StepLength)), p50, p99);
    }
}
