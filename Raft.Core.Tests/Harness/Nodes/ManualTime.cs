namespace Raft.Core.Tests.Harness;

/// <summary>
/// A clock that advances only when the test advances it. It is for code that runs on the test's own thread; a whole
/// node that depends on time belongs in <see cref="SimulatedNodes{TResult}"/>.
/// </summary>
internal sealed class ManualTime : TimeProvider
{
    private readonly Lock _lock = new();
    private readonly List<Timer> _timers = [];
    private TimeSpan _now = TimeSpan.FromDays(20_000);

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp()
    {
        lock (_lock)
            return _now.Ticks;
    }

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch.AddTicks(GetTimestamp());

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        Timer timer = new(this, () => callback(state));
        lock (_lock)
            _timers.Add(timer);

        timer.Change(dueTime, period);
        return timer;
    }

    public void Advance(TimeSpan by)
    {
        TimeSpan end = new(GetTimestamp() + by.Ticks);
        while (TakeNext(end) is { } due)
            due.Run();
    }

    private Timer? TakeNext(TimeSpan end)
    {
        lock (_lock)
        {
            Timer? next = _timers.Where(timer => timer.Due <= end).MinBy(timer => timer.Due);
            _now = next is null ? end : TimeSpan.FromTicks(Math.Max(_now.Ticks, next.Due.Ticks));
            if (next is not null)
                next.Due = TimeSpan.MaxValue;

            return next;
        }
    }

    private sealed class Timer(ManualTime time, Action run) : ITimer
    {
        public Action Run => run;

        public TimeSpan Due { get; set; } = TimeSpan.MaxValue;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (time._lock)
                Due = dueTime == Timeout.InfiniteTimeSpan ? TimeSpan.MaxValue : time._now + dueTime;

            return true;
        }

        public void Dispose()
        {
            lock (time._lock)
                time._timers.Remove(this);
        }

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
