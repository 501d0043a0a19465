namespace Raft.Storage.Limping;

/// <summary>Measures how hard this process works, and whether it is kept from running.</summary>
/// <param name="hasRealTime">False with a test's clock, to which the use of the processor bears no relation.</param>
internal sealed class ProcessorUse(bool hasRealTime)
{
    private const double StarvedShare = 0.08;

    private static readonly TimeSpan LoadPeriod = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan AveragePeriod = TimeSpan.FromSeconds(10);

    private TimeSpan _sampledAt;
    private TimeSpan _processorTimeAtSample;
    private byte _load;

    // The moving average of the share of the time during which a timer was overdue.
    private double _overdueShare;

    /// <summary>Whether this process has recently lost much of its time, as its late timers show.</summary>
    public bool IsStarved => _overdueShare > StarvedShare;

    /// <summary>The longest recent time for which a timer was overdue.</summary>
    public RecentMaximum LongestPause { get; } = new(Thresholds.PauseMemory);

    /// <summary>Returns the recent use of the processor, in percent of one core, and at most 100.</summary>
    public byte MeasureLoad(TimeSpan now)
    {
        if (hasRealTime && now - _sampledAt >= LoadPeriod)
        {
            TimeSpan processorTime = Environment.CpuUsage.TotalTime;
            double cores = (processorTime - _processorTimeAtSample) / (now - _sampledAt);
            _load = (byte)Math.Clamp(100 * cores, 0, 100);
            _sampledAt = now;
            _processorTimeAtSample = processorTime;
        }

        return _load;
    }

    /// <summary>Records how late a timer has fired. The timer was set to <paramref name="interval"/>.</summary>
    public void OnTimer(TimeSpan interval, TimeSpan elapsed, TimeSpan now)
    {
        TimeSpan overdue = elapsed - interval;
        LongestPause.Add(overdue, now);

        double share = overdue > Thresholds.Margin ? overdue / elapsed : 0;
        double weight = Math.Min(1, elapsed / AveragePeriod);
        _overdueShare += (share - _overdueShare) * weight;
    }
}
