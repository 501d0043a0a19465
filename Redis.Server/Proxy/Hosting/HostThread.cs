using System.Runtime.CompilerServices;

namespace Redis.Server.Proxy;

/// <summary>
/// The thread of a proxy's ticks and deferred work. Awaiting it continues there. It is not one of the pool's, because
/// an application that has exhausted the pool must still get to another node.
/// </summary>
internal sealed class HostThread(TimeSpan interval, Action tick) : ICriticalNotifyCompletion
{
    private readonly Queue<Action> _work = new();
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

    public HostThread GetAwaiter() => this;

    public void GetResult()
    {
    }

    public void OnCompleted(Action continuation) => Post(continuation);

    public void UnsafeOnCompleted(Action continuation) => Post(continuation);

    private void Run()
    {
        for (long tickAt = 0; Next(ref tickAt) is { } work;)
            work();
    }

    /// <summary>Waits for a tick or for work; null at the end.</summary>
    private Action? Next(ref long tickAt)
    {
        lock (_work)
        {
            while (!_isStopped)
            {
                long now = Environment.TickCount64;
                if (now >= tickAt)
                {
                    tickAt = now + (long)interval.TotalMilliseconds;
                    return tick;
                }

                if (_work.Count > 0)
                    break;

                Monitor.Wait(_work, (int)(tickAt - now));
            }

            return _work.TryDequeue(out Action? work) ? work : null;
        }
    }
}
