namespace Raft.Storage.LowLevel;

/// <summary>Calls a node's tick at varying intervals.</summary>
internal interface INodeClock : IDisposable
{
    /// <summary>Recomputes the interval, because the next tick may be due earlier.</summary>
    void Wake();
}

/// <summary>Ticks on a timer of any <see cref="TimeProvider"/>, such as that of a test or a simulator.</summary>
internal sealed class TimerClock : INodeClock
{
    private readonly Func<TimeSpan> _interval;
    private readonly Action _tick;
    private readonly ITimer _timer;

    public TimerClock(TimeProvider time, Func<TimeSpan> interval, Action tick)
    {
        (_interval, _tick) = (interval, tick);
        _timer = time.CreateTimer(static clock => ((TimerClock)clock!).Tick(), this, Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan);
        Wake();
    }

    public void Wake() => _timer.Change(_interval(), Timeout.InfiniteTimeSpan);

    public void Dispose() => _timer.Dispose();

    private void Tick()
    {
        _tick();
        Wake();
    }
}
