namespace Raft.Core.Tests.Harness.Machines;

/// <summary>The clocks and timers of one process.</summary>
internal sealed class SimulatedTime(Scheduler scheduler, SimulatedProcess process) : TimeProvider
{
    /// <summary>The true time at the start of every simulation.</summary>
    public static readonly DateTimeOffset Start = DateTimeOffset.FromUnixTimeMilliseconds(1_800_000_000_000);

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override TimeZoneInfo LocalTimeZone => TimeZoneInfo.Utc;

    // Each machine was booted at another time.
    public override long GetTimestamp() => scheduler.Now.Ticks + (process.Machine.Id * TimeSpan.TicksPerHour);

    public override DateTimeOffset GetUtcNow() => Start + scheduler.Now + process.Machine.ClockSkew;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        CreateTimer(() => callback(state), dueTime, period, lateness: TimeSpan.Zero);

    /// <summary>Creates a timer that always rings late.</summary>
    public ITimer CreateTimer(Action callback, TimeSpan dueTime, TimeSpan period, TimeSpan lateness)
    {
        SimulatedTimer timer = new(scheduler, process, callback, lateness);
        timer.Change(dueTime, period);
        return timer;
    }

    private sealed class SimulatedTimer(
        Scheduler scheduler, SimulatedProcess process, Action callback, TimeSpan lateness) : ITimer
    {
        private int _generation;
        private bool _isDisposed;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            int generation = ++_generation;
            if (dueTime == Timeout.InfiniteTimeSpan || _isDisposed)
                return !_isDisposed;

            scheduler.After(dueTime + lateness, process, () =>
            {
                if (generation != _generation || _isDisposed)
                    return;

                if (period > TimeSpan.Zero)
                    Change(period, period);

                callback();
            });
            return true;
        }

        public void Dispose() => _isDisposed = true;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
