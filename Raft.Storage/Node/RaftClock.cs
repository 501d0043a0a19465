namespace Raft.Storage;

/// <summary>
/// Lets time pass, on a thread of its own: nothing else in the process can make it stand still, and a tick wakes one
/// thread, where one of a <see cref="Timer"/> wakes several.
/// </summary>
internal sealed class RaftClock : INodeClock
{
    private readonly Func<TimeSpan> _interval;
    private readonly Action _tick;
    private readonly ManualResetEventSlim _wake = new(initialState: false, spinCount: 0); // it waits for long
    private readonly Thread _thread;
    private volatile bool _isStopped;

    public RaftClock(Func<TimeSpan> interval, Action tick, string name = "raft clock")
    {
        _interval = interval;
        _tick = tick;
        _thread = new Thread(Run) { Name = name, IsBackground = true, Priority = ThreadPriority.AboveNormal };
        _thread.Start();
    }

    /// <summary>Milliseconds since the Unix epoch: what entries are stamped with.</summary>
    public static long Now => Platform.UtcNow.ToUnixTimeMilliseconds();

    /// <summary>Starts a clock: this one, or in a simulation one that runs on a timer.</summary>
    public static INodeClock Start(Func<TimeSpan> interval, Action tick, string name = "raft clock") =>
        Platform.Simulation is { } simulation
            ? new TimerClock(simulation.Time, interval, tick) : new RaftClock(interval, tick, name);

    public void Wake() => _wake.Set();

    public void Dispose()
    {
        _isStopped = true;
        _wake.Set();
    }

    private void Run()
    {
        while (true)
        {
            _wake.Wait(_interval());
            _wake.Reset();
            if (_isStopped)
                return;

            _tick();
        }
    }
}
