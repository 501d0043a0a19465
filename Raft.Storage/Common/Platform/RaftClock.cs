namespace Raft.Storage.LowLevel;

/// <summary>
/// Drives Raft's timeouts by calling a tick callback periodically. It uses a dedicated thread, so that a starved thread
/// pool cannot delay a tick. Each tick also wakes only one thread, whereas a <see cref="Timer"/> wakes several.
/// </summary>
internal sealed class RaftClock : INodeClock
{
    private readonly Func<TimeSpan> _interval;
    private readonly Action _tick;
    private readonly ManualResetEventSlim _wake = new(initialState: false, spinCount: 0); // the waits are long
    private readonly Thread _thread;
    private volatile bool _isStopped;

    public RaftClock(Func<TimeSpan> interval, Action tick, string name = "raft clock")
    {
        _interval = interval;
        _tick = tick;
        _thread = new Thread(Run) { Name = name, IsBackground = true, Priority = ThreadPriority.AboveNormal };
        _thread.Start();
    }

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
