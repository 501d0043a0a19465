using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.ExceptionServices;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// Simulated time, and the one thread of control on which all nodes run. Events run in the order of their times.
/// </summary>
/// <remarks>
/// Some code blocks: a script waits for the leader's verdict, a snapshot for the apply loop. An event that
/// blocks keeps its stack, and the event loop continues on a spare one. The stacks are threads, of which exactly one
/// runs at any moment, so the operating system decides nothing.
/// </remarks>
internal sealed class Scheduler : IDisposable
{
    private const int StackBytes = 8 << 20;
    private const int MaxStepsAtOneTime = 1_000_000;

    private static readonly TimeSpan WatchInterval = TimeSpan.FromMilliseconds(100);

    // Flows into every continuation, so one that reaches the thread pool is noticed there.
    private static readonly AsyncLocal<Scheduler?> Owner = new(static change =>
    {
        if (!Thread.CurrentThread.IsThreadPoolThread)
            return;

        change.CurrentValue?._hasEscape = true;
        Platform.Simulation = change.CurrentValue is null ? null : NoPlatform.Instance;
    });

    private readonly PriorityQueue<Event, (long Time, long Number)> _events = new();
    private readonly List<Blocked> _blocked = [];
    private readonly Stack<Runner> _idle = [];
    private readonly AutoResetEvent _returned = new(false);
    private Runner? _running;
    private Func<bool> _isDone = static () => true;
    private long _deadline;
    private long _number;
    private long _steps;
    private long _stepsWhenTimePassed;
    private Exception? _failure;
    private SimulationException? _stuck;
    private volatile bool _hasEscape;
    private bool _isDisposed;

    /// <summary>Time since the start.</summary>
    public TimeSpan Now { get; private set; }

    /// <summary>The name of the node's thread that the current event stands for.</summary>
    public string CurrentThread => _running?.Event.Thread ?? "";

    /// <summary>The real time after which an event that neither ends nor blocks fails the run.</summary>
    public TimeSpan StepLimit { get; set; } = TimeSpan.FromSeconds(90);

    /// <summary>Whether an event has exceeded that limit. It still runs, so no node's state may be touched.</summary>
    public bool IsStuck => _stuck is not null;

    /// <summary>Runs work after a delay.</summary>
    /// <param name="delay">From now.</param>
    /// <param name="process">In which it runs; null for clients, faults and the network.</param>
    /// <param name="work">May block.</param>
    /// <param name="thread">The node's thread that it stands for.</param>
    public void After(TimeSpan delay, SimulatedProcess? process, Action work, string thread = "") =>
        _events.Enqueue(new Event(process, work, thread), ((Now + delay).Ticks, _number++));

    /// <summary>Runs events until a condition holds; false if it does not within the limit.</summary>
    /// <exception cref="SimulationException">A rule was broken.</exception>
    public bool RunUntil(Func<bool> isDone, TimeSpan limit)
    {
        if (_stuck is not null)
            throw _stuck;
        if (_running is not null)
            throw new InvalidOperationException("An event cannot run the simulation.");

        (_isDone, _deadline) = (isDone, (Now + limit).Ticks);
        _stepsWhenTimePassed = _steps;
        SwitchTo(SpareRunner());
        WaitForReturn();
        if (_hasEscape)
        {
            _hasEscape = false;
            throw new SimulationException(
                "escape", "a node's code ran on the thread pool: use Platform and Completion, not Task.Delay or a timer");
        }

        if (Interlocked.Exchange(ref _failure, null) is { } failure)
            ExceptionDispatchInfo.Throw(failure);

        return isDone();
    }

    /// <summary>Runs work now, as an event.</summary>
    public void Invoke(Action work)
    {
        if (_running is not null)
        {
            work();
            return;
        }

        bool isDone = false;
        After(TimeSpan.Zero, null, () =>
        {
            isDone = true;
            work();
        });
        RunUntil(() => isDone, TimeSpan.Zero);
    }

    /// <summary>Ends the current run with an exception, after the current event.</summary>
    public void Fail(Exception exception) => _failure ??= exception;

    /// <summary>Suspends the current event until a condition holds. Other events run meanwhile.</summary>
    public void Block(Func<bool> condition)
    {
        Runner self = _running!;
        _blocked.Add(new Blocked(self, condition));
        SwitchTo(SpareRunner());
        self.Resumed.WaitOne();
    }

    /// <summary>Ends the spare threads. All processes have ended before, so no event is blocked.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        while (_idle.TryPop(out Runner? runner))
            runner.Resumed.Set();

        _returned.Dispose();
    }

    /// <summary>It counts intervals and reads no clock, so that a pause of the whole process does not count.</summary>
    private void WaitForReturn()
    {
        (long seen, TimeSpan waited) = (-1, TimeSpan.Zero);
        while (!_returned.WaitOne(WatchInterval))
        {
            long steps = Volatile.Read(ref _steps);
            (seen, waited) = (steps, steps == seen ? waited + WatchInterval : TimeSpan.Zero);
            if (waited > StepLimit && !Debugger.IsAttached)
            {
                _stuck = Spin(_running?.Event, $"has not ended within {StepLimit.TotalSeconds} s of real time");
                Fail(_stuck); // no further event runs if this one does end
                throw _stuck;
            }
        }
    }

    private SimulationException Spin(Event? last, string how) => new("spin",
        $"at {Now.TotalMilliseconds:0.000} ms, the event {last?.Work?.Method.Name} of machine "
        + $"{last?.Process?.Machine.Id} on the thread '{last?.Thread}' {how}");

    private Runner SpareRunner()
    {
        if (_idle.TryPop(out Runner? idle))
            return idle;

        Runner runner = new();
        new Thread(() => RunLoop(runner), StackBytes) { Name = "simulation", IsBackground = true }.UnsafeStart();
        return runner;
    }

    private void SwitchTo(Runner? runner)
    {
        _running = runner;
        (runner?.Resumed ?? _returned).Set();
    }

    private void RunLoop(Runner self)
    {
        Owner.Value = this;
        while (self.Resumed.WaitOne() && !_isDisposed)
        {
            Runner? next = RunEvents(self);
            _idle.Push(self);
            SwitchTo(next);
        }

        self.Resumed.Dispose();
    }

    /// <summary>Returns the blocked event that can continue, or null when the run is over.</summary>
    private Runner? RunEvents(Runner self)
    {
        while (true)
        {
            try
            {
                if (++_steps - _stepsWhenTimePassed > MaxStepsAtOneTime)
                    throw Spin(self.Event, $"is the last of {MaxStepsAtOneTime} between which no time has passed");

                if (TakeUnblocked() is { } unblocked)
                    return unblocked;

                if (_failure is not null || _isDone())
                    return null;

                if (!_events.TryPeek(out Event next, out (long Time, long) at) || at.Time > _deadline)
                {
                    Now = new TimeSpan(_deadline);
                    return null;
                }

                _events.Dequeue();
                if (at.Time > Now.Ticks)
                    _stepsWhenTimePassed = _steps;

                Now = new TimeSpan(at.Time);
                self.Event = next;
                if (next.Process is { } process)
                    process.Run(next.Work, next.Thread);
                else
                    next.Work();
            }
            catch (Exception exception)
            {
                Platform.Simulation = null;
                Fail(exception);
                return null;
            }
        }
    }

    private Runner? TakeUnblocked()
    {
        for (int i = 0; i < _blocked.Count; i++)
        {
            (Runner runner, Func<bool> condition) = _blocked[i];
            if (condition())
            {
                _blocked.RemoveAt(i);
                return runner;
            }
        }

        return null;
    }

    private readonly record struct Event(SimulatedProcess? Process, Action Work, string Thread);

    private readonly record struct Blocked(Runner Runner, Func<bool> Condition);

    /// <summary>Keeps code that has escaped from the real network: every call of the platform fails.</summary>
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy derives from it.")]
    internal class NoPlatform : DispatchProxy
    {
        public static readonly ISimulatedPlatform Instance = Create<ISimulatedPlatform, NoPlatform>();

        protected override object Invoke(MethodInfo? targetMethod, object?[]? args) =>
            throw new SimulationException("escape", $"{targetMethod?.Name} was called on the thread pool");
    }

    private sealed class Runner
    {
        public AutoResetEvent Resumed { get; } = new(false);

        public Event Event { get; set; }
    }
}
