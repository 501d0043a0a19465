using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Runs one drain at a time without a thread of its own: a thread that signals while it is idle runs the drain, and
/// others only leave a mark. A long drain moves to a dedicated thread, so that no network thread is blocked.
/// </summary>
/// <remarks>
/// Any drain may turn out slow, and that must not cost leadership. So a thread that carries heartbeats never runs one
/// (<see cref="ForbidInline"/>), and a socket loop gets a new thread if its own does not return in time
/// (<see cref="SocketLoop.Lend"/>).
/// </remarks>
internal sealed class SerialExecutor : IDisposable
{
    private const int Idle = 0;
    private const int Running = 1;
    private const int Signalled = 2;

    [ThreadStatic]
    private static bool _isInlineForbidden;

    private readonly Func<bool, bool> _drain;
    private readonly string _name;
    private readonly AutoResetEvent _wake = new(false); // it does not spin before it waits, which may be for hours
    private volatile bool _stopped;
    private int _state;

    /// <param name="name">Name of the dedicated thread.</param>
    /// <param name="drain"> Does what there is to do. Told whether the thread is on loan; answers false to be called
    /// again on the dedicated one. </param>
    public SerialExecutor(string name, Func<bool, bool> drain)
    {
        _drain = drain;
        _name = name;
        if (Platform.Simulation is null)
            new Thread(RunThread) { Name = name, IsBackground = true }.Start();
    }

    /// <summary>Until the result is disposed, what this thread signals runs on the dedicated thread.</summary>
    public static InlineBan ForbidInline()
    {
        InlineBan ban = new(_isInlineForbidden);
        _isInlineForbidden = true;
        return ban;
    }

    /// <summary>There is something to do. Returns when it is done, or at once when another thread is at it.</summary>
    public void Signal()
    {
        if (Interlocked.Exchange(ref _state, Signalled) != Idle)
            return;

        if (_isInlineForbidden)
        {
            HandOver();
            return;
        }

        using SocketLoop.Loan loan = SocketLoop.Lend();
        Run(onLoan: true);
    }

    public void Dispose()
    {
        _stopped = true;
        _wake.Set();
    }

    private void Run(bool onLoan)
    {
        do
        {
            Interlocked.Exchange(ref _state, Running);
            if (!_drain(onLoan))
            {
                HandOver(); // the state stays Running: the dedicated thread owns it now
                return;
            }
        }
        while (Interlocked.CompareExchange(ref _state, Idle, Running) != Running);
    }

    private void HandOver()
    {
        if (Platform.Simulation is { } simulation)
            simulation.Schedule(_name, () => Run(onLoan: false));
        else
            _wake.Set();
    }

    private void RunThread()
    {
        while (true)
        {
            _wake.WaitOne();
            if (_stopped)
                return;

            Run(onLoan: false);
        }
    }

    /// <summary>See <see cref="ForbidInline"/>.</summary>
    internal readonly ref struct InlineBan(bool wasForbidden)
    {
        public void Dispose() => _isInlineForbidden = wasForbidden;
    }
}
