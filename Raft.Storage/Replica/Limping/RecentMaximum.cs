namespace Raft.Storage.Limping;

/// <summary>The longest of some recent durations. Each is remembered for between one and two periods.</summary>
internal sealed class RecentMaximum(TimeSpan period)
{
    private long _lastPeriod; // the number of the period in which the last duration was added
    private long _ticksInLastPeriod;
    private long _ticksInPeriodBefore;

    /// <summary>The maximum of this period and the one before; zero if they have no durations.</summary>
    public TimeSpan At(TimeSpan now) => new(Math.Max(TicksIn(PeriodOf(now)), TicksIn(PeriodOf(now) - 1)));

    public void Add(TimeSpan duration, TimeSpan now)
    {
        long current = PeriodOf(now);
        _ticksInPeriodBefore = TicksIn(current - 1);
        _ticksInLastPeriod = Math.Max(TicksIn(current), duration.Ticks);
        _lastPeriod = current;
    }

    private long PeriodOf(TimeSpan time) => time.Ticks / period.Ticks;

    private long TicksIn(long number) => (_lastPeriod - number) switch
    {
        0 => _ticksInLastPeriod,
        1 => _ticksInPeriodBefore,
        _ => 0,
    };
}
