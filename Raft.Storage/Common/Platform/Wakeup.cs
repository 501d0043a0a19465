using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>Wakes one sleeping thread. Signalling a thread that is awake makes no system call.</summary>
/// <remarks>
/// This wake-up is on the path of every write, so it uses an eventfd where available. Measured on two cores, the thread
/// runs 2.5 us after the signal (AutoResetEvent: 6 us). With both cores busy, p99 is 12 us (AutoResetEvent, Monitor and
/// spinning: 4 to 8 ms).
/// </remarks>
internal sealed class Wakeup : IDisposable
{
    private readonly SafeFileHandle? _eventFile;
    private readonly AutoResetEvent? _event;
    private int _isSleeping;

    public Wakeup()
    {
        if (OperatingSystem.IsLinux())
            _eventFile = LibC.OpenEvent();
        else
            _event = new AutoResetEvent(false);
    }

    /// <summary>Wakes the thread if it sleeps or is about to.</summary>
    public void Signal()
    {
        Interlocked.MemoryBarrier(); // a thread that is about to sleep must see what was published before
        if (_isSleeping != 0 && Interlocked.Exchange(ref _isSleeping, 0) != 0)
            Set();
    }

    /// <summary>
    /// Sleeps until signalled. <paramref name="hasWork"/> is checked after the thread is marked as sleeping, so that no
    /// wake-up is lost.
    /// </summary>
    /// <returns>False on timeout.</returns>
    public bool Wait(Func<bool> hasWork, int milliseconds)
    {
        Interlocked.Exchange(ref _isSleeping, 1);
        if (!hasWork() && Sleep(milliseconds))
            return true;

        // There is work, or the wait timed out. If Signal has cleared the flag meanwhile, it also sets the event.
        // Consume that event, or the next wait would return at once.
        bool isSignalled = Interlocked.Exchange(ref _isSleeping, 0) == 0;
        if (isSignalled)
            Sleep(Timeout.Infinite);

        return isSignalled || hasWork();
    }

    public void Dispose()
    {
        _eventFile?.Dispose();
        _event?.Dispose();
    }

    private void Set()
    {
        if (_eventFile is null)
            _event!.Set();
        else
            LibC.SetEvent(_eventFile);
    }

    private bool Sleep(int milliseconds) =>
        _eventFile is null ? _event!.WaitOne(milliseconds) : LibC.WaitForEvent(_eventFile, milliseconds);
}
