using System.Threading.Tasks.Sources;

namespace Raft.Storage.Links;

/// <summary>
/// An allocation-free event that says whether a socket operation may make progress. It has one waiter at a time; any
/// thread may set it.
/// </summary>
/// <param name="isReady">The initial state.</param>
internal sealed class Readiness(bool isReady) : IValueTaskSource
{
    private const int Idle = 0;
    private const int Ready = 1;
    private const int Awaited = 2;

    private ManualResetValueTaskSourceCore<bool> _waiting;
    private int _state = isReady ? Ready : Idle;

    public bool TryReset() => Interlocked.CompareExchange(ref _state, Idle, Ready) == Ready;

    /// <summary>Sets the event. A waiter continues inline.</summary>
    public void Set()
    {
        if (Interlocked.Exchange(ref _state, Ready) == Awaited)
            _waiting.SetResult(true);
    }

    /// <summary>Sets the event if the token is cancelled, which ends a wait.</summary>
    public CancellationTokenRegistration SetOn(CancellationToken cancellation) =>
        cancellation.UnsafeRegister(static readiness => ((Readiness)readiness!).Set(), this);

    /// <summary>Waits until the event is set, and leaves it set.</summary>
    public ValueTask WaitAsync()
    {
        _waiting.Reset();
        return Interlocked.CompareExchange(ref _state, Awaited, Idle) == Idle
            ? new ValueTask(this, _waiting.Version) : ValueTask.CompletedTask;
    }

    void IValueTaskSource.GetResult(short token) => _waiting.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource.GetStatus(short token) => _waiting.GetStatus(token);

    void IValueTaskSource.OnCompleted(Action<object?> continuation, object? state, short token,
        ValueTaskSourceOnCompletedFlags flags) => _waiting.OnCompleted(continuation, state, token, flags);
}
