namespace Raft.Storage.Limping;

/// <summary>The longest of some recent durations. Each is remembered for between one and two periods.</summary>
internal sealed class RecentMaximum(TimeSpan period)
{
    // Periods are numbered from time zero. The two maxima are in ticks.
    private long _latestPeriod; // the period in which the latest duration was added
    private long _maximumOfLatest;
    private long _maximumBeforeLatest;

    /// <summary>The maximum of this period and the one before; zero if they have no durations.</summary>
    public TimeSpan At(TimeSpan now)
    {
        long current = PeriodOf(now);
        return new TimeSpan(Math.Max(MaximumOf(current), MaximumOf(current - 1)));
    }

    public void Add(TimeSpan duration, TimeSpan now)
    {
        long current = PeriodOf(now);
        long currentMaximum = MaximumOf(current);
        long previousMaximum = MaximumOf(current - 1);

        _latestPeriod = current;
        _maximumOfLatest = Math.Max(currentMaximum, duration.Ticks);
        _maximumBeforeLatest = previousMaximum;
    }

    private long PeriodOf(TimeSpan time) => time.Ticks / period.Ticks;

    private long MaximumOf(long periodNumber) => (_latestPeriod - periodNumber) switch
    {
        0 => _maximumOfLatest,
        1 => _maximumBeforeLatest,
        _ => 0,
    };
}
