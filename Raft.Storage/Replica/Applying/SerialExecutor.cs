namespace Raft.Storage.Driver;

/// <summary>
/// Runs a drain function, which processes all pending work, on one thread at a time. A thread that signals an idle
/// executor runs the function inline (on its own stack), which saves a thread switch. A thread that signals a busy
/// executor only sets a flag, which makes the running thread drain again. Long work moves to a dedicated thread, so
/// that it blocks no network thread.
/// </summary>
/// <remarks>
/// Any work may turn out to be slow, and delayed heartbeats would cause an election. So a thread that sends or receives
/// heartbeats never runs the work inline (<see cref="ForbidInline"/>). And if inline work keeps the thread of the
/// socket event loop for too long, a new thread takes over that loop (<see cref="SocketLoop.BeginInlineWork"/>).
/// </remarks>
internal sealed class SerialExecutor : IDisposable
{
    private const int Idle = 0;
    private const int Running = 1;
    private const int Signalled = 2; // running, and more work has arrived

    // Work can cause more work for seconds, as when many keys expire. The signalling thread must return before that
    // ends, because the connection that it was reading gets no other thread.
    private const int MaxInlineDrains = 8;

    [ThreadStatic]
    private static bool _isInlineForbidden;

    private readonly Func<bool, bool> _drain;
    private readonly string _name;
    private readonly bool _runsInline;
    private readonly Wakeup? _wakeup;
    private readonly Thread? _thread;
    private readonly SharedJob? _job;
    private Action? _runInline;
    private volatile bool _isStopped;
    private int _state;
    private int _isHandedOver;

    /// <param name="name">The name of the dedicated thread.</param>
    /// <param name="drain">
    /// Does the pending work. Its argument tells whether it runs inline. It returns false to be called again on the
    /// dedicated thread.
    /// </param>
    /// <param name="runsInline">False to use only the dedicated thread.</param>
    /// <param name="threads">Lends the dedicated thread while there is work; null for a thread of its own.</param>
    public SerialExecutor(string name, Func<bool, bool> drain, bool runsInline = true, SharedThreads? threads = null)
    {
        _drain = drain;
        _name = name;
        _runsInline = runsInline;
        if (threads is not null)
        {
            _job = new SharedJob(threads, () => Run(isInline: false));
        }
        else if (Platform.Simulation is null)
        {
            _wakeup = new Wakeup();
            _thread = new Thread(RunThread) { Name = name, IsBackground = true };
            _thread.Start();
        }
    }

    /// <summary>Whether work is running or about to run. Thread-safe.</summary>
    public bool IsBusy => Volatile.Read(ref _state) != Idle;

    /// <summary>Until the result is disposed, work that this thread signals runs on the dedicated thread.</summary>
    public static InlineBan ForbidInline()
    {
        InlineBan ban = new(_isInlineForbidden);
        _isInlineForbidden = true;
        return ban;
    }

    /// <summary>Announces work. Returns when it is done, or at once if another thread does it.</summary>
    public void Signal()
    {
        if (Interlocked.Exchange(ref _state, Signalled) != Idle)
            return;

        if (!_runsInline || _isInlineForbidden)
        {
            HandOver();
            return;
        }

        using SocketLoop.InlineWorkScope inlineWork = SocketLoop.BeginInlineWork();
        Run(isInline: true);
    }

    /// <summary>Like <see cref="Signal"/>, but always begins inline. For an executor with shared threads.</summary>
    public void SignalInline()
    {
        if (Interlocked.Exchange(ref _state, Signalled) == Idle)
        {
            _runInline ??= () => Run(isInline: true);
            _job!.TryRun(_runInline);
        }
    }

    /// <summary>After <see cref="Dispose"/>: waits for the dedicated thread to end. False after the timeout.</summary>
    public bool Join(TimeSpan timeout) => _thread?.Join(timeout) ?? _job?.Join(timeout) ?? true;

    public void Dispose()
    {
        _isStopped = true;
        _wakeup?.Signal();
        _job?.Dispose();
    }

    private void Run(bool isInline)
    {
        int drains = 0;
        do
        {
            int before = Interlocked.Exchange(ref _state, Running);
            Invariant.Check(before != Idle, "only the thread that owns the executor drains it");
            if (isInline)
                drains++;

            bool hasRunTooLong = drains > MaxInlineDrains;
            if (hasRunTooLong || !_drain(isInline))
            {
                HandOver(); // the state stays Running, and the dedicated thread owns it now
                return;
            }
        }
        while (Interlocked.CompareExchange(ref _state, Idle, Running) != Running);
    }

    private void HandOver()
    {
        if (_job is not null)
        {
            _job.Signal();
            return;
        }

        if (_wakeup is null)
        {
            Platform.Simulation!.Schedule(_name, () => Run(isInline: false));
            return;
        }

        Volatile.Write(ref _isHandedOver, 1);
        _wakeup.Signal();
    }

    private void RunThread()
    {
        using Wakeup wakeup = _wakeup!;
        Func<bool> hasWork = () => _isStopped || Volatile.Read(ref _isHandedOver) != 0;
        while (!_isStopped)
        {
            if (Interlocked.Exchange(ref _isHandedOver, 0) != 0)
                Run(isInline: false);
            else
                wakeup.Wait(hasWork, Timeout.Infinite);
        }
    }

    internal readonly ref struct InlineBan(bool wasForbidden)
    {
        public void Dispose() => _isInlineForbidden = wasForbidden;
    }
}
