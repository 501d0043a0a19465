using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Links;

/// <summary>
/// The portable counterpart of <see cref="Epoll"/>. The runtime completes each read separately, and so offers no point
/// at which to batch. A read that awaits this queue continues in the next iteration of its <see cref="SocketLoop"/>.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "A loop lives as long as the process.")]
internal sealed class CompletionQueue : INotifyCompletion
{
    private readonly ConcurrentQueue<Action> _completed = new();
    private readonly Wakeup _wakeup = new();
    private readonly Func<bool> _hasWork;

    public CompletionQueue() => _hasWork = () => !_completed.IsEmpty;

    public bool IsCompleted => false;

    public CompletionQueue GetAwaiter() => this;

    public void GetResult()
    {
    }

    /// <summary>Queues a continuation. Thread-safe.</summary>
    public void OnCompleted(Action continuation)
    {
        _completed.Enqueue(continuation);
        _wakeup.Signal();
    }

    /// <summary>Blocks until there are continuations, and returns their number.</summary>
    public int Wait()
    {
        _wakeup.Wait(_hasWork, Timeout.Infinite);
        return _completed.Count;
    }

    public void RunNext()
    {
        if (_completed.TryDequeue(out Action? continuation))
            continuation();
    }
}
