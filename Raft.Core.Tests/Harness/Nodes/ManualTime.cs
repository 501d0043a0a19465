using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A clock that advances only when the test advances it.</summary>
internal sealed class ManualTime : TimeProvider
{
    private readonly Lock _lock = new();
    private readonly List<Timer> _timers = [];
    private TimeSpan _now = TimeSpan.FromDays(20_000);

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <summary>How far the wall clock is set ahead.</summary>
    public TimeSpan WallClockOffset { get; set; }

    public override long GetTimestamp()
    {
        lock (_lock)
            return _now.Ticks;
    }

    public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch.AddTicks(GetTimestamp()) + WallClockOffset;

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        Timer timer = new(this, () => callback(state));
        lock (_lock)
            _timers.Add(timer);

        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>
    /// Gives a node this clock. A change of members or of the leader waits for its peers in real time, for one or two
    /// election timeouts, so those are long enough for a busy machine.
    /// </summary>
    public RaftNodeOptions Configure(RaftNodeOptions options) =>
        options with { TimeProvider = this, Raft = options.Raft with { ElectionTimeout = TimeSpan.FromSeconds(5) } };

    public void Advance(TimeSpan by)
    {
        TimeSpan end = new(GetTimestamp() + by.Ticks);
        while (TakeNext(end) is { } due)
            due.Run();
    }

    /// <summary>Lets time pass as slow work does. Due timers run at the next <see cref="Advance"/>.</summary>
    public void Spend(TimeSpan time)
    {
        lock (_lock)
            _now += time;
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
