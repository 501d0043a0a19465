using System.Runtime.CompilerServices;

namespace Redis.Server.Proxy;

/// <summary>
/// The thread of a proxy's ticks and deferred work. Awaiting it continues there. It is not one of the pool's, because
/// an application that has exhausted the pool must still get to another node.
/// </summary>
internal sealed class HostThread(TimeSpan interval, Action tick) : ICriticalNotifyCompletion
{
    private readonly Queue<Action> _work = new();
    private TaskCompletionSource? _ticked;
    private long _tickAt;
    private bool _isTickWanted;
    private bool _isStopped;

    public bool IsCompleted => false;

    public void Start() => new Thread(Run) { IsBackground = true, Name = "Redis proxy" }.UnsafeStart();

    /// <summary>Ends the ticks. Work that is posted later runs on the thread pool.</summary>
    public void Stop()
    {
        lock (_work)
        {
            _isStopped = true;
            Monitor.Pulse(_work);
        }
    }

    public void Post(Action work)
    {
        lock (_work)
        {
            if (_isStopped)
                ThreadPool.UnsafeQueueUserWorkItem(static work => work(), work, preferLocal: false);
            else
                _work.Enqueue(work);

            Monitor.Pulse(_work);
        }
    }

    /// <summary>Adds a tick as soon as the posted work is done.</summary>
    public void TickSoon()
    {
        lock (_work)
        {
            _isTickWanted = true;
            Monitor.Pulse(_work);
        }
    }

    /// <summary>Completes at the end of a tick, and so never after <see cref="Stop"/>.</summary>
    public Task NextTickAsync()
    {
        lock (_work)
            return (_ticked ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
    }

    public HostThread GetAwaiter() => this;

    public void GetResult()
    {
    }

    public void OnCompleted(Action continuation) => Post(continuation);

    public void UnsafeOnCompleted(Action continuation) => Post(continuation);

    private void Run()
    {
        while (Next() is { } work)
        {
            work();
            if (ReferenceEquals(work, tick))
                EndTick();
        }
    }

    /// <summary>The interval counts from a tick's end, or slow ticks would leave no time for the other work.</summary>
    private void EndTick()
    {
        _tickAt = Environment.TickCount64 + (long)interval.TotalMilliseconds;
        TaskCompletionSource? ticked;
        lock (_work)
            (ticked, _ticked) = (_ticked, null);

        ticked?.SetResult();
    }

    /// <summary>Waits for a tick or for work; null at the end.</summary>
    private Action? Next()
    {
        lock (_work)
        {
            while (!_isStopped)
            {
                long wait = _tickAt - Environment.TickCount64;
                if (wait <= 0 || (_isTickWanted && _work.Count == 0))
                {
                    _isTickWanted = false;
                    return tick;
                }

                if (_work.Count > 0)
                    break;

                Monitor.Wait(_work, (int)wait);
            }

            return _work.TryDequeue(out Action? work) ? work : null;
        }
    }
}
