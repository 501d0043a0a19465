using System.Runtime.InteropServices;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Carries the proposals and reads of a <see cref="RaftNode{TResult}"/> from the call to the answer: batching, order,
/// retries, deadlines and cancellation. A successful proposal allocates only its task, and a read nothing. Thread-safe.
/// </summary>
/// <remarks>
/// <para>
/// Batching: a lone caller submits its request to Raft itself. With concurrent callers, submission is queued to the
/// thread pool instead. The continuations of callers that were just answered are already in the pool's queue, so those
/// callers add their next requests before the submission runs. All these requests then share one append, or one round
/// of heartbeats.
/// </para>
/// <para>
/// Order: a proposal that the node cannot accept yet (it has no cluster, or too much is uncommitted) stays at the head
/// of the queue, so that later proposals cannot overtake it. Reads do not wait for it. An accepted proposal keeps its
/// place in the <see cref="Driver.ProposalForwarder{TWaiter}"/> through outages and elections, until its deadline.
/// </para>
/// <para>
/// Deadlines: all requests have the same timeout, so they expire in the order of arrival, and one timer serves them
/// all. Submission and expiry both hold this queue's lock. Otherwise a proposal could expire, be reported as not
/// applied, and still be appended. Lock order: the consensus lock first, then this queue's.
/// </para>
/// </remarks>
internal sealed class SubmissionQueue : IThreadPoolWorkItem, IDisposable
{
    /// <summary>A full batch is submitted at once, so that followers and disks can start on it.</summary>
    private const int BatchSize = 256;

    private const int MaxPooled = 4096;

    // NotLeader also serves as the general reason for a refusal, for example while the node starts or stops.
    private const ProposeResult Unavailable = ProposeResult.NotLeader;

    // Measured in real time, so that requests are retried even while a test does not advance its fake clock.
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(10);

    private readonly NodeMember _member;
    private readonly TimeProvider _time;
    private readonly TimeSpan _timeout;
    private readonly Func<Request, bool> _tryReadLocally;
    private readonly Func<Request, Exception> _describeFailure;
    private readonly Action<RaftServer> _submit;
    private readonly ITimer _deadlineTimer;
    private readonly ITimer _retryTimer;
    private readonly Lock _lock = new();
    private readonly LinkedList<Request> _byDeadline = []; // all outstanding requests, submitted or not
    private readonly Queue<Request> _proposals = new();
    private readonly Queue<Request> _reads = new();
    private readonly Queue<Request> _awaitingRetry = new();
    private readonly Stack<Request> _proposalPool = new();
    private readonly Dictionary<Type, Stack<Request>> _readPools = []; // one for each type of ReadRequest

    // Why the head of _proposals was not accepted; null if nothing is blocked.
    private ProposeResult? _blockedBy;
    private int _batchLength; // the requests added since the last submission
    private int _pooledCount; // in all pools together
    private bool _wasConcurrent; // whether the previous batch had more than one request
    private bool _isSubmitScheduled;
    private bool _isDeadlineTimerSet;
    private bool _isRetryTimerSet;
    private bool _isClosed; // new requests are refused
    private bool _isDisposed;

    /// <param name="member">The replica host to which the requests are submitted.</param>
    /// <param name="options">The node's timeout and clock.</param>
    /// <param name="tryReadLocally">
    /// Hands a local read (one that needs no confirmation from the leader) to the state machine; false if the state is
    /// not recovered yet.
    /// </param>
    /// <param name="describeFailure">Creates the exception for a request that is abandoned.</param>
    public SubmissionQueue(
        NodeMember member, RaftNodeOptions options, Func<Request, bool> tryReadLocally,
        Func<Request, Exception> describeFailure)
    {
        _member = member;
        _time = options.TimeProvider;
        _timeout = options.Timeout;
        _tryReadLocally = tryReadLocally;
        _describeFailure = describeFailure;
        _submit = SubmitBatch;
        TimeSpan never = Timeout.InfiniteTimeSpan;
        _deadlineTimer = _time.CreateTimer(_ => OnDeadline(), null, never, never);
        _retryTimer = Platform.Time.CreateTimer(_ => OnRetryTimer(), null, never, never);
    }

    public bool HasPending
    {
        get
        {
            lock (_lock)
                return _byDeadline.Count > 0;
        }
    }

    private bool IsStopped => _isDisposed || _member.Ended.IsCompleted;

    /// <summary>Queues a proposal. <typeparamref name="TResult"/> must be the same in all calls.</summary>
    /// <param name="payload">The caller's bytes, which are copied.</param>
    /// <param name="token">The idempotency token for the entry's header; null for no header.</param>
    /// <param name="cancellation">Cancels the wait.</param>
    public Task<TResult> ProposeAsync<TResult>(ReadOnlySpan<byte> payload, Guid? token, CancellationToken cancellation)
    {
        int length = payload.Length + (token is null ? 0 : TokenEntry.HeaderSize);

        // A pooled buffer will do only if the node copies the entry. Otherwise the log may keep this very array.
        byte[]? buffer = _member.Entries.Copies(length) ? BufferPool.Rent(length) : null;
        Memory<byte> entry = new(buffer ?? GC.AllocateUninitializedArray<byte>(length), 0, length);
        TokenEntry.Write(entry.Span, token, payload);
        Task<TResult> task;
        bool submitsNow;
        lock (_lock)
        {
            Request<TResult> request = TakePooled<Request<TResult>>(_proposalPool) ?? new() { Pool = _proposalPool };
            request.Entry = entry;
            request.Buffer = buffer;
            request.MayBeApplied = false;

            // A payload that happens to begin like a header is escaped with a real header, whose token is NoToken.
            request.IsRetrySafe = token is { } given && given != TokenEntry.NoToken;
            task = request.Task;

            // Reset sets the verdict back to Pending, so it must follow the setup. The apply loop may still refer to a
            // pooled request from its previous call. When that loop stops, it answers all that it refers to, and must
            // not find a half-initialized request pending.
            request.Reset();
            submitsNow = Add(request, cancellation);
        }

        if (submitsNow)
            Submit();

        return task;
    }

    public ValueTask<T> ReadAsync<TArgument, T>(
        Func<TArgument, T> read, TArgument argument, bool isLocal, CancellationToken cancellation)
    {
        ReadRequest<TArgument, T> request;
        ValueTask<T> task;
        bool submitsNow;
        lock (_lock)
        {
            Stack<Request> pool = ReadPoolOf(typeof(ReadRequest<TArgument, T>));
            request = TakePooled<ReadRequest<TArgument, T>>(pool) ?? new() { Pool = pool };
            request.IsLocal = isLocal;
            task = request.Prepare(read, argument);
            request.Reset(); // last, as for a proposal
            submitsNow = Add(request, cancellation);
        }

        if (isLocal)
            ReadLocally(request);
        else if (submitsNow)
            Submit();

        return task;
    }

    /// <summary>Hands all queued requests to Raft, in one step.</summary>
    public void Submit()
    {
        _member.Step(_submit);
        lock (_lock)
        {
            // Requests remain queued if they are blocked, if Raft is not running, or if they arrived after the step.
            if (_proposals.Count + _reads.Count > 0)
                StartRetryTimer();
        }
    }

    /// <summary>Removes a request that has its final answer. Returns whether it can be reused.</summary>
    public bool Remove(Request request)
    {
        lock (_lock)
            return Unlink(request);
    }

    /// <summary>Removes a successful proposal, and keeps it and its buffer for other calls.</summary>
    public void RemoveAndRecycle(Request request)
    {
        byte[]? buffer = request.Buffer;
        lock (_lock)
        {
            request.Entry = default;
            request.Buffer = null;

            // A request that a cancellation callback may still touch is not reused.
            if (Unlink(request))
                ReturnToPool(request);
        }

        if (buffer is not null)
            BufferPool.Return(buffer);
    }

    public void Recycle(Request request)
    {
        lock (_lock)
            ReturnToPool(request);
    }

    /// <summary>Handles an attempt that was refused, or whose outcome is unknown.</summary>
    /// <returns>The exception for the caller; null if there will be another attempt.</returns>
    public Exception? RetryOrRemove(Request request)
    {
        lock (_lock)
        {
            // A read changes nothing, so only a proposal counts as having an unknown outcome.
            bool isUnknown = request is { Verdict: Verdict.Unknown, IsRead: false };

            // This lasts across retries: even if the last attempt is refused, an earlier one may have been applied.
            request.MayBeApplied |= isUnknown;

            // A refused proposal is not retried, because later ones have overtaken it. A proposal with an unknown
            // outcome is retried if it has a token, which keeps it from being applied twice.
            bool mayRetry = request.IsRead || (isUnknown && request.IsRetrySafe);

            // OnDeadline has taken an expired request out of the list, unless its timer is late.
            bool isExpired = request.DeadlineNode.List is null || request.Deadline <= _time.Elapsed();
            if (mayRetry && !isExpired && !IsStopped && !request.Cancellation.IsCancellationRequested)
            {
                request.Reset();
                _awaitingRetry.Enqueue(request);
                StartRetryTimer();
                return null;
            }

            Unlink(request);
        }

        return request.Cancellation.IsCancellationRequested
            ? new OperationCanceledException(request.Cancellation) : _describeFailure(request);
    }

    /// <summary>Refuses new requests. Those that are queued continue, and may be retried.</summary>
    public void Close()
    {
        lock (_lock)
            _isClosed = true;
    }

    /// <summary>
    /// Refuses all requests that were not submitted. The node answers the submitted requests when it stops.
    /// </summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isClosed = true;
            _isDisposed = true;
            RefuseUnsubmitted();
            _deadlineTimer.Dispose();
            _retryTimer.Dispose();
        }
    }

    void IThreadPoolWorkItem.Execute()
    {
        lock (_lock)
            _isSubmitScheduled = false;

        Submit();
    }

    private Stack<Request> ReadPoolOf(Type requestType)
    {
        ref Stack<Request>? pool = ref CollectionsMarshal.GetValueRefOrAddDefault(_readPools, requestType, out _);
        return pool ??= new();
    }

    private TRequest? TakePooled<TRequest>(Stack<Request> pool)
        where TRequest : Request
    {
        if (pool.TryPop(out Request? pooled))
            _pooledCount--;

        return (TRequest?)pooled;
    }

    private void ReturnToPool(Request request)
    {
        Invariant.Check(request.Verdict == Verdict.Done, "Raft may still refer to a request that has not succeeded");
        if (_pooledCount < MaxPooled)
        {
            request.Cancellation = default;
            request.Registration = default;
            request.Pool!.Push(request);
            _pooledCount++;
        }
    }

    /// <returns>Whether the caller must call <see cref="Submit"/> after releasing the lock.</returns>
    private bool Add(Request request, CancellationToken cancellation)
    {
        request.Queue = this;
        request.Cancellation = cancellation;
        if (_isClosed)
        {
            request.Refuse(Unavailable);
            return false;
        }

        request.Deadline = _time.Elapsed() + _timeout;
        _byDeadline.AddLast(request.DeadlineNode);
        if (!_isDeadlineTimerSet)
            _isDeadlineTimerSet = _deadlineTimer.Change(_timeout, Timeout.InfiniteTimeSpan);

        request.Registration = cancellation.UnsafeRegister(
            static state => ((Request)state!).Queue!.OnCancelled((Request)state), request);
        if (request.IsLocal)
            return false; // it bypasses Raft

        QueueOf(request).Enqueue(request);
        if (!request.IsRead && _blockedBy is not null)
            return false; // the retry timer submits it, after the blocked proposal

        return JoinBatch();
    }

    /// <summary>Returns true if the batch is due at once. Otherwise leaves its submission to the thread pool.</summary>
    private bool JoinBatch()
    {
        // After a concurrent batch, more callers are likely to follow, even if this request is the only one so far.
        bool isAlone = _byDeadline.Count == 1 && !_wasConcurrent;
        _batchLength++;
        if (_batchLength >= BatchSize || isAlone)
            return true;

        if (!_isSubmitScheduled)
        {
            _isSubmitScheduled = true;
            Platform.Queue(this);
        }

        return false;
    }

    private Queue<Request> QueueOf(Request request) => request.IsRead ? _reads : _proposals;

    /// <summary>Must run outside the lock, because the caller's function may run on this thread.</summary>
    private void ReadLocally(Request request)
    {
        if (request.Verdict == Verdict.Pending && !_tryReadLocally(request))
            request.Refuse(Unavailable);
    }

    /// <summary>Runs under the consensus lock.</summary>
    private void SubmitBatch(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        lock (_lock)
        {
            // A submission without new requests, as by the retry timer, says nothing about concurrent callers.
            if (_batchLength > 0)
            {
                _wasConcurrent = _batchLength > 1;
                _batchLength = 0;
            }

            if (_reads.Count > 0)
                _member.Read(server, _reads);

            ProposeUntilBlocked(server);
        }

        server.Replicate();
    }

    private void ProposeUntilBlocked(RaftServer server)
    {
        _blockedBy = null;
        while (_proposals.TryPeek(out Request? request))
        {
            if (request.Verdict == Verdict.Pending) // neither expired nor cancelled
            {
                ProposeResult result = _member.Propose(server, request.Entry, request);
                if (result is ProposeResult.NotLeader or ProposeResult.Overloaded)
                {
                    _blockedBy = result;
                    return;
                }

                if (result != ProposeResult.Accepted)
                    request.Refuse(result);
            }

            _proposals.Dequeue();
        }
    }

    private void StartRetryTimer()
    {
        if (!_isRetryTimerSet && !_isDisposed)
            _isRetryTimerSet = _retryTimer.Change(RetryPause, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Submits both the requests that get another attempt, and those that could not be submitted.</summary>
    private void OnRetryTimer()
    {
        List<Request> localReads = [];
        lock (_lock)
        {
            _isRetryTimerSet = false;
            if (IsStopped)
                RefuseUnsubmitted();

            while (_awaitingRetry.TryDequeue(out Request? request))
            {
                if (request.IsLocal)
                    localReads.Add(request);
                else
                    QueueOf(request).Enqueue(request);
            }

            DropAnswered(_proposals);
            DropAnswered(_reads);
            if (_proposals.Count == 0)
                _blockedBy = null;
        }

        localReads.ForEach(ReadLocally);
        Submit();
    }

    private void OnDeadline()
    {
        lock (_lock)
        {
            TimeSpan now = _time.Elapsed();
            while (_byDeadline.First?.Value is { } request && request.Deadline <= now)
            {
                _byDeadline.RemoveFirst();
                if (request.TryWithdraw()) // succeeds if it has not begun, and ensures that it never will
                    request.Refuse(_blockedBy ?? Unavailable);
                else
                    request.AnswerUnknown();
            }

            if (_isDisposed || _byDeadline.First?.Value is not { } next)
            {
                _isDeadlineTimerSet = false;
                return;
            }

            // Timers count whole milliseconds; rounding down would make the deadline timer fire early, again and again.
            TimeSpan delay = TimeSpan.FromMilliseconds(Math.Ceiling((next.Deadline - now).TotalMilliseconds));
            _isDeadlineTimerSet = _deadlineTimer.Change(delay, Timeout.InfiniteTimeSpan);
        }
    }

    private void OnCancelled(Request request)
    {
        lock (_lock)
        {
            // The caller's wait ends even if it is too late to withdraw the request.
            request.TryWithdraw();
            request.AnswerUnknownEvenIfRunning();
        }
    }

    /// <summary>Removes a request's deadline and its cancellation callback.</summary>
    /// <returns>False if a cancellation callback may still touch the request.</returns>
    private bool Unlink(Request request)
    {
        Invariant.Check(request.Verdict != Verdict.Pending, "a request keeps its deadline until it is answered");
        Invariant.Check(_lock.IsHeldByCurrentThread, "deadlines change under the lock");
        if (request.DeadlineNode.List is not null)
            _byDeadline.Remove(request.DeadlineNode);

        return !request.Cancellation.CanBeCanceled || request.Registration.Unregister();
    }

    private void RefuseUnsubmitted()
    {
        foreach (Queue<Request> queue in (ReadOnlySpan<Queue<Request>>)[_proposals, _reads, _awaitingRetry])
        {
            while (queue.TryDequeue(out Request? request))
                request.Refuse(Unavailable);
        }
    }

    /// <summary>Keeps expired requests from piling up while Raft is not running.</summary>
    private static void DropAnswered(Queue<Request> queue)
    {
        while (queue.TryPeek(out Request? request) && request.Verdict != Verdict.Pending)
            queue.Dequeue();
    }
}
