using System.Threading.Tasks.Sources;

namespace Raft.Storage.Node;

/// <summary>A read of a function without an argument, for the node's own use. No caller awaits it.</summary>
internal sealed class ReadRequest<T> : ReadRequest<Func<T>, T>
{
    public ReadRequest(Func<T> read) => SetFunction(static function => function(), read);
}

/// <summary>
/// A read: a function that runs against the state machine between two entries. Instead of the inherited Task, the
/// caller awaits a ValueTask that this object backs, so it is reused only once the caller has taken the result.
/// </summary>
/// <remarks>Only one of TryBegin and TryWithdraw can succeed, so a read that was withdrawn never runs.</remarks>
internal class ReadRequest<TArgument, T> : Request<T>, IValueTaskSource<T>
{
    private ManualResetValueTaskSourceCore<T> _completion;
    private Func<TArgument, T>? _read;
    private TArgument? _argument;
    private bool _isReusable; // the read has succeeded, and no cancellation callback can still touch it

    public override bool IsRead => true;

    public ValueTask<T> Prepare(Func<TArgument, T> read, TArgument argument)
    {
        SetFunction(read, argument);
        return new ValueTask<T>(this, _completion.Version);
    }

    protected void SetFunction(Func<TArgument, T> read, TArgument argument)
    {
        _read = read;
        _argument = argument;
    }

    /// <summary>
    /// Fails the read only if its function has not started. Once it has, the caller gets the function's result, because
    /// an error that says "nothing was done" would be false.
    /// </summary>
    public override void AnswerUnknown()
    {
        if (TryWithdraw())
            base.AnswerUnknown();
    }

    /// <summary>Runs the function. Returns whether its value must still be delivered to a caller.</summary>
    public override bool TryRead()
    {
        try
        {
            if (!TryBegin())
                return false;

            T value = _read!(_argument!);
            bool isAnswered = TrySetValue(value);
            bool hasCaller = Queue is not null;
            return isAnswered && hasCaller;
        }
        catch (Exception exception)
        {
            Fail(exception); // the caller's function failed; the state is unchanged
            return false;
        }
    }

    T IValueTaskSource<T>.GetResult(short token)
    {
        T value = _completion.GetResult(token);
        if (Interlocked.Exchange(ref _isReusable, false))
        {
            _completion.Reset();
            _read = null;
            _argument = default;
            Queue!.Recycle(this);
        }

        return value;
    }

    ValueTaskSourceStatus IValueTaskSource<T>.GetStatus(short token) => _completion.GetStatus(token);

    void IValueTaskSource<T>.OnCompleted(
        Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _completion.OnCompleted(continuation, state, token, flags);

    protected override void SetResult(T value)
    {
        _isReusable = Queue!.Remove(this);
        _completion.SetResult(value);
    }

    protected override void SetException(Exception exception) => _completion.SetException(exception);
}
