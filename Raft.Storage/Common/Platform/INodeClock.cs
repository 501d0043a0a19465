namespace Raft.Storage.LowLevel;

/// <summary>Drives a node's periodic Raft work (its tick).</summary>
internal interface INodeClock : IDisposable
{
    /// <summary>
    /// Ends the current wait, because the next tick may be due earlier than planned. The clock either ticks at once, or
    /// waits for a newly computed interval.
    /// </summary>
    void Wake();
}

/// <summary>A clock that uses a timer of any <see cref="TimeProvider"/>, such as a test's or a simulator's.</summary>
internal sealed class TimerClock : INodeClock
{
    private readonly Func<TimeSpan> _interval;
    private readonly Action _tick;
    private readonly ITimer _timer;

    public TimerClock(TimeProvider time, Func<TimeSpan> interval, Action tick)
    {
        _interval = interval;
        _tick = tick;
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

/// <summary>
/// A clock that ticks on threads which all nodes of the process share, so that an idle node needs no thread. It follows
/// real time, or simulated time in a simulation.
/// </summary>
internal sealed class SharedClock : INodeClock
{
    private readonly Func<TimeSpan> _interval;
    private readonly Action _tick;
    private readonly SharedJob _job;

    public SharedClock(Func<TimeSpan> interval, Action tick)
    {
        _interval = interval;
        _tick = tick;
        _job = new SharedJob(SharedThreads.Clocks, Tick);
        Schedule();
    }

    public void Wake() => _job.Signal();

    public void Dispose() => _job.Dispose();

    private void Tick()
    {
        _tick();
        Schedule();
    }

    private void Schedule() => _job.SignalAfter(_interval());
}
