using System.Runtime.CompilerServices;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>The outcome of one attempt of a <see cref="Request"/>.</summary>
internal enum Verdict
{
    Pending,

    /// <summary>The state machine or the read function has returned a result.</summary>
    Done,

    /// <summary>The state machine or the read function has thrown an exception for the caller.</summary>
    Failed,

    /// <summary>The attempt had no effect, and never will.</summary>
    Refused,

    /// <summary>The attempt may have taken effect, or still may.</summary>
    Unknown,
}

/// <summary>
/// A proposal or a read that a caller waits for. A request may take several attempts. To "answer" an attempt is to set
/// its <see cref="Verdict"/>; the first answer counts, and later ones are ignored. Answering is cheap and safe under
/// any lock: the caller's continuation runs later, on the thread pool.
/// </summary>
/// <remarks>
/// The life cycle, from pool to pool:
/// <code>
/// 1. The queue takes a request from its pool, or creates one, fills it in, and calls Reset.
/// 2. The queue submits it to Raft, or a local read directly to the state machine.
/// 3. The apply loop, Raft, a timeout or a cancellation answers it.
/// 4. Execute completes the caller's task, or the queue calls Reset and returns to step 2.
/// 5. Only a successful request returns to the pool; a read does so once the caller has taken the result.
/// </code>
/// An attempt has two independent states, each of which is decided by the first thread to change it:
/// <code>
/// phase      Waiting to Begun        TryBegin: the proposal is appended or forwarded, or the read function starts
///            Waiting to Withdrawn    TryWithdraw: a timeout or cancellation came first, so it never takes effect
/// verdict    Pending to Done         Complete or TryRead
///            Pending to Failed       Fail
///            Pending to Refused      Refuse
///            Pending to Unknown      AnswerUnknown
/// </code>
/// <para>
/// Threads: the phase and the verdict change atomically, so any thread may begin, withdraw or answer an attempt. The
/// <see cref="SubmissionQueue"/> calls Reset and the public setters under its own lock. MarkInDoubtAndCheckRetry and
/// ForbidRetry each set a flag without taking that lock.
/// </para>
/// <para>
/// Reuse: a late answer would reach an unrelated call. So a request is pooled only if it has succeeded (Raft is then
/// finished with it), its deadline is removed, and its cancellation callback can no longer run. Only a stopping node,
/// which fails all calls anyway, may still answer it.
/// </para>
/// </remarks>
internal abstract class Request : IThreadPoolWorkItem
{
    private Phase _phase;
    private Verdict _verdict;

    protected Request() => DeadlineNode = new LinkedListNode<Request>(this);

    private enum Phase
    {
        Waiting,
        Begun,
        Withdrawn,
    }

    public Verdict Verdict => _verdict;

    /// <summary>Why the latest attempt was refused.</summary>
    public ProposeResult Reason { get; private set; } = ProposeResult.NotLeader;

    public virtual bool IsRead => false;

    /// <summary>
    /// Whether a read uses this node's state without confirmation by a majority, and so may be stale.
    /// </summary>
    public bool IsLocal { get; set; }

    /// <summary>The queue that completes the caller's task. Null if nobody awaits it.</summary>
    public SubmissionQueue? Queue { get; set; }

    /// <summary>
    /// The request's element in the queue's linked list of deadlines. The element is removed when the request expires.
    /// </summary>
    public LinkedListNode<Request> DeadlineNode { get; }

    public TimeSpan Deadline { get; set; }

    public CancellationToken Cancellation { get; set; }

    public CancellationTokenRegistration Registration { get; set; }

    /// <summary>The encoded entry of a proposal.</summary>
    public ReadOnlyMemory<byte> Entry { get; set; }

    /// <summary>The entry's array, if it is from the <see cref="BufferPool"/>. Raft never refers to it.</summary>
    public byte[]? Buffer { get; set; }

    /// <summary>The pool to which this object returns after a successful call.</summary>
    public Stack<Request>? Pool { get; init; }

    /// <summary>
    /// Whether a proposal may be retried after an unknown outcome: its entry has an idempotency token, and
    /// <see cref="ForbidRetry"/> has not been called.
    /// </summary>
    public bool IsRetrySafe { get; set; }

    /// <summary>
    /// Whether any attempt of a proposal had an unknown outcome. The flag stays set if a later attempt is refused.
    /// </summary>
    public bool MayBeApplied { get; set; }

    /// <summary>
    /// Marks the request as about to take effect. Returns false if it was withdrawn, and so must not be executed.
    /// </summary>
    public bool TryBegin() => Interlocked.CompareExchange(ref _phase, Phase.Begun, Phase.Waiting) != Phase.Withdrawn;

    /// <summary>
    /// Prevents the request from taking effect, but does not answer it. False if it has already begun.
    /// </summary>
    public bool TryWithdraw() => Interlocked.CompareExchange(ref _phase, Phase.Withdrawn, Phase.Waiting) != Phase.Begun;

    /// <summary>
    /// Called before a proposal that may have been applied already is resent to the leader. Sets MayBeApplied, and
    /// returns whether resending is safe.
    /// </summary>
    public bool MarkInDoubtAndCheckRetry()
    {
        MayBeApplied = true;
        return IsRetrySafe;
    }

    public void ForbidRetry() => IsRetrySafe = false;

    /// <summary>Answers that the attempt had no effect, and never will.</summary>
    public void Refuse(ProposeResult reason)
    {
        if (TryAnswer(Verdict.Refused))
        {
            Reason = reason;
            Schedule();
        }
    }

    /// <summary>Answers that the outcome is unknown.</summary>
    public virtual void AnswerUnknown() => AnswerUnknownEvenIfRunning();

    /// <summary>Like AnswerUnknown, but also ends the wait for a running read, as a cancellation must.</summary>
    public void AnswerUnknownEvenIfRunning()
    {
        if (TryAnswer(Verdict.Unknown))
            Schedule();
    }

    public abstract void Fail(Exception exception);

    /// <summary>Prepares an answered request for another attempt, or for another call.</summary>
    public void Reset()
    {
        _phase = Phase.Waiting;
        Interlocked.Exchange(ref _verdict, Verdict.Pending);
    }

    /// <summary>
    /// Only ReadRequest implements this. Runs the read function between entries, with exclusive access to the state
    /// machine. A success does not schedule Execute, so that the apply loop can choose the thread for it.
    /// </summary>
    /// <returns>Whether a result awaits delivery. If so, call <see cref="Schedule"/> or Execute.</returns>
    public virtual bool TryRead() => throw new NotSupportedException();

    /// <summary>Completes the caller's task with the answer, or starts a retry. Runs on the thread pool.</summary>
    public abstract void Execute();

    /// <summary>Queues Execute to the thread pool, if a caller waits.</summary>
    public void Schedule()
    {
        if (Queue is not null)
            Platform.Queue(this);
    }

    protected bool TryAnswer(Verdict verdict) =>
        Interlocked.CompareExchange(ref _verdict, verdict, Verdict.Pending) == Verdict.Pending;
}

/// <summary>A request with a result: a proposal, or the base of <see cref="ReadRequest{TArgument, T}"/>.</summary>
internal class Request<T> : Request
{
    // Used as a task source: unlike TaskCompletionSource, it allocates nothing but the task.
    private AsyncTaskMethodBuilder<T> _source;
    private Exception? _exception;

    /// <summary>The result, if the verdict is <see cref="Verdict.Done"/>.</summary>
    public T Value { get; private set; } = default!;

    /// <summary>
    /// The caller's task. Read this property before queuing the request, because the first read creates the task and is
    /// not thread-safe.
    /// </summary>
    public Task<T> Task => _source.Task;

    public void Complete(T value)
    {
        if (TrySetValue(value))
            Schedule();
    }

    public override void Fail(Exception exception)
    {
        if (TryAnswer(Verdict.Failed))
        {
            _exception = exception;
            Schedule();
        }
    }

    public override void Execute()
    {
        if (Verdict == Verdict.Done)
        {
            T value = Value;
            Value = default!;
            SetResult(value);
        }
        else if (Verdict == Verdict.Failed)
        {
            Queue!.Remove(this);
            SetException(_exception!);
        }
        else if (Queue!.RetryOrRemove(this) is { } failure)
        {
            SetException(failure);
        }
    }

    protected bool TrySetValue(T value)
    {
        if (!TryAnswer(Verdict.Done))
            return false;

        Value = value;
        return true;
    }

    /// <summary>Removes the request from its queue, and completes the call.</summary>
    protected virtual void SetResult(T value)
    {
        AsyncTaskMethodBuilder<T> source = _source;
        _source = default;
        Queue!.RemoveAndRecycle(this); // from here on, another call may be using this object
        source.SetResult(value);
    }

    protected virtual void SetException(Exception exception) => _source.SetException(exception);
}
