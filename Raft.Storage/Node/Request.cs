using Raft.Core;

namespace Raft.Storage;

/// <summary>How a request ended.</summary>
internal enum Verdict
{
    Done,

    /// <summary>It did nothing, and will not.</summary>
    Refused,

    Unknown,
}

/// <param name="Verdict">How the request ended.</param>
/// <param name="Value">Its result, when it is done.</param>
/// <param name="Reason">Why it was refused.</param>
internal readonly record struct Answer<T>(Verdict Verdict, T Value, ProposeResult Reason);

/// <summary>A proposal or a read that somebody waits for. Answered once; later answers are ignored.</summary>
internal abstract class Request
{
    private const int Waiting = 0;
    private const int Begun = 1;
    private const int Withdrawn = 2;

    private int _phase;

    /// <summary>Whether it only reads.</summary>
    public virtual bool IsRead => false;

    /// <summary>It is about to take effect. False: its caller has gone, and it must not. Any thread.</summary>
    public bool TryBegin() => Interlocked.CompareExchange(ref _phase, Begun, Waiting) != Withdrawn;

    /// <summary>Its caller waits no longer. True: it has not begun, and never will. Any thread.</summary>
    public bool TryWithdraw() => Interlocked.CompareExchange(ref _phase, Withdrawn, Waiting) != Begun;

    /// <summary>It did nothing, and will not.</summary>
    public abstract void Refuse(ProposeResult reason);

    /// <summary>What became of it cannot be found out any more.</summary>
    public abstract void Lose();

    /// <summary>Reads from the state machine, on its turn.</summary>
    public virtual void Read() => throw new NotSupportedException();
}

/// <inheritdoc/>
internal class Request<T> : Request
{
    private readonly TaskCompletionSource<Answer<T>> _answer = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task<Answer<T>> Answered => _answer.Task;

    public void Complete(T value) => _answer.TrySetResult(new Answer<T>(Verdict.Done, value, default));

    public void Fail(Exception exception) => _answer.TrySetException(exception);

    public override void Refuse(ProposeResult reason) =>
        _answer.TrySetResult(new Answer<T>(Verdict.Refused, default!, reason));

    public override void Lose() => _answer.TrySetResult(new Answer<T>(Verdict.Unknown, default!, default));
}

/// <summary>A read: a function that sees the state as of the moment of its turn.</summary>
internal sealed class ReadRequest<T>(Func<T> read) : Request<T>
{
    public override bool IsRead => true;

    /// <summary>A function that has begun delivers its own result; any other is prevented from running.</summary>
    public override void Lose()
    {
        if (TryWithdraw())
            base.Lose();
    }

    public override void Read()
    {
        if (!TryBegin())
            return;

        try
        {
            Complete(read());
        }
        catch (Exception exception)
        {
            Fail(exception); // the caller's function failed; the state is unchanged
        }
    }
}
