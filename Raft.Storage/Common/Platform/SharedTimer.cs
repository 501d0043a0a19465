namespace Raft.Storage.LowLevel;

/// <summary>
/// A one-shot timer. One thread serves all such timers of the process and runs their callbacks, which must not block.
/// Unlike a <see cref="Timer"/>, it is not delayed by a starved thread pool. Thread-safe.
/// </summary>
internal sealed class SharedTimer(Action onDue)
{
    private static readonly object Gate = new();
    private static readonly PriorityQueue<SharedTimer, TimeSpan> Pending = new();
    private static bool _hasThread;

    private readonly Action _onDue = onDue;
    private bool _isSet;

    /// <summary>Sets the timer to a time of <see cref="BootClock"/>, in place of any earlier setting.</summary>
    public void Set(TimeSpan due)
    {
        lock (Gate)
        {
            if (!_hasThread)
            {
                new Thread(Run) { Name = "raft timers", IsBackground = true, Priority = ThreadPriority.AboveNormal }
                    .UnsafeStart();
                _hasThread = true;
            }

            // Wake the thread if this timer becomes the earliest. It sees the timer once this lock is released.
            if (!Pending.TryPeek(out _, out TimeSpan earliest) || due < earliest)
                Monitor.Pulse(Gate);

            Cancel();
            Pending.Enqueue(this, due);
            _isSet = true;
        }
    }

    /// <summary>Clears the setting. A callback that is already due may still run.</summary>
    public void Cancel()
    {
        lock (Gate)
        {
            if (_isSet)
                Pending.Remove(this, out _, out _);

            _isSet = false;
        }
    }

    private static void Run()
    {
        while (true)
            WaitForNext()._onDue();
    }

    private static SharedTimer WaitForNext()
    {
        lock (Gate)
        {
            while (true)
            {
                double wait = Pending.TryPeek(out _, out TimeSpan due)
                    ? Math.Ceiling((due - BootClock.Now).TotalMilliseconds) : int.MaxValue;
                if (wait <= 0)
                    break;

                Monitor.Wait(Gate, (int)Math.Min(wait, int.MaxValue));
            }

            SharedTimer next = Pending.Dequeue();
            next._isSet = false;
            return next;
        }
    }
}
