using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// Queues this node's transactions on hot keys, and runs them while the node holds the turn (<see cref="TurnOrder"/>).
/// Thread-safe.
/// </summary>
/// <remarks>
/// Of all transactions that read and write one key on the same state, only one can commit. So in a turn, each function
/// runs on the <i>speculative</i> state that the ones before it will leave, and is proposed without waiting for them.
/// That state is made by the real validation, so it is always consistent. If an earlier commit fails after all, the
/// later ones fail too, because they have read its stamp.
/// <para>
/// One worker on the thread pool runs the functions and sends the claims, which keeps both in order. It holds the lock
/// for neither. While the node has any part in the turns, a loop also watches the deadlines, and replaces a worker
/// whose function hangs. All times but the callers' deadlines are real, so that a test's fake clock stalls nothing.
/// </para>
/// </remarks>
internal sealed class TurnQueue(RaftNode<long> node, StoreEngine engine, CommitSession session, StoreMeter meter)
    : IThreadPoolWorkItem
{
    /// <summary>Bounds the work of making a speculative state, and the commits that one failure drags along.</summary>
    private const int MaxInFlight = 1024;

    private const int RunsPerSpeculation = 256;
    private const int MaxClaimBytes = 32 * 1024;

    private static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(20);

    // How long a holder goes on at least while others wait, and how long it keeps a turn that nobody uses.
    private static readonly TimeSpan MinTimeSlice = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan IdleLimit = TimeSpan.FromMilliseconds(50);

    // How long the others wait for a holder with quick functions, and so what its loss costs.
    private readonly TimeSpan _allowance =
        TimeSpan.FromTicks(Math.Min(node.Options.Raft.ElectionTimeout.Ticks, node.Options.Timeout.Ticks / 4));

    private readonly ContestedKeys _contested =
        new(Math.Min(MaxClaimBytes, node.Options.Raft.MaxEntryBytes - TurnClaim.HeaderSize));

    private readonly Lock _lock = new();
    private readonly TurnOrder _order = new();
    private readonly Queue<Commit> _inFlight = new(); // from the oldest one without an answer
    private Queue<Waiter> _waiting = new();
    private (StoreState Base, StoreState State)? _speculation;

    private long _claimsSent;
    private long _claimsAnswered;
    private bool _wantsTurn; // by the latest claim
    private TimeSpan _claimDuration; // until the latest answer
    private TimeSpan? _firstRunAt; // since the latest claim
    private bool _hasConflictSinceClaim;
    private TimeSpan _busyAt;
    private TimeSpan _refusedUntil; // a claim was refused at once, as with full disks

    private int _worker; // a worker with another number has been replaced
    private TimeSpan? _functionDeadline; // set while the worker runs a function
    private bool _isWorking;
    private bool _isTicking;
    private volatile bool _hasClaims;
    private volatile bool _isWindowFull;

    private static TimeSpan Now => Platform.Time.Elapsed();

    /// <summary>How often a sole holder renews its claim.</summary>
    private TimeSpan Period => _allowance / 4;

    /// <summary>Passing the turn takes about as long as a claim, which must not be most of the time.</summary>
    private TimeSpan TimeSlice => TimeSpan.FromTicks(
        Math.Max(MinTimeSlice.Ticks, Math.Min(_claimDuration.Ticks, Period.Ticks)));

    private bool IsClaiming => _claimsAnswered < _claimsSent;

    /// <summary>Whether a call must wait for a turn: it is starving, or writes a hot key.</summary>
    public bool IsNeededBy(TransactionCall call)
    {
        if (!_hasClaims && !call.IsStarving)
            return false;

        lock (_lock)
        {
            TimeSpan now = Now;
            DropLapsed(now);
            return now >= _refusedUntil && (call.IsStarving || WritesHotKey(call));
        }
    }

    /// <summary>Queues a call. In its turn, its function runs again unless its reads are still true.</summary>
    /// <returns>Its commit; null if none was sent, for example because the call is overdue or cancelled.</returns>
    public Task<Commit?> WaitAsync(TransactionCall call)
    {
        meter.OnTurnWait();
        Waiter waiter = new(call, ExecutionContext.Capture());
        lock (_lock)
        {
            Protect(waiter);
            _waiting.Enqueue(waiter);
            Wake();
            if (!_isTicking)
            {
                // A stop waits for the loop, so that the node passes the turn on.
                _isTicking = true;
                Platform.Queue(inFlight => _ = TickAsync(inFlight), node.Drain.EnterTransaction());
            }
        }

        return waiter.Sent.Task;
    }

    /// <summary>Called on the apply loop with the claims of all nodes.</summary>
    public void OnClaim(ReadOnlySpan<byte> entry)
    {
        TurnClaim claim = TurnClaim.Read(entry);
        lock (_lock)
        {
            _order.Apply(claim, Now);
            _hasClaims = _order.Count > 0;
            if (_order.Holder?.Session == session.Id)
                Wake();
        }
    }

    /// <summary>Called when a commit of a turn has been answered.</summary>
    public void OnVerdict()
    {
        if (!_isWindowFull)
            return;

        lock (_lock)
        {
            if (HasCapacity())
                Wake();
        }
    }

    void IThreadPoolWorkItem.Execute()
    {
        int worker = Volatile.Read(ref _worker);
        StoreState? state = null;
        for (int runs = 0; TakeWork(worker, out byte[]? claim, out Waiter? waiter);)
        {
            if (claim is not null)
            {
                _ = SendAsync(claim);
                continue;
            }

            if (runs++ % RunsPerSpeculation == 0)
                state = Speculate(worker);

            waiter!.Sent.SetResult(RunInTurn(waiter, state!, worker));
        }
    }

    private bool WritesHotKey(TransactionCall call)
    {
        OperationReader operations = new(call.Entry);
        while (operations.MoveNext())
        {
            if (operations.IsWrite && _order.IsHot(operations.Table, operations.Key))
            {
                call.Contested ??= operations.Range;
                return true;
            }
        }

        return false;
    }

    private void Wake()
    {
        if (_isWorking)
            return;

        _isWorking = true;
        Platform.Queue(this);
    }

    /// <summary>Decides what the worker does next. False if it ends.</summary>
    private bool TakeWork(int worker, out byte[]? claim, out Waiter? waiter)
    {
        claim = null;
        waiter = null;
        lock (_lock)
        {
            if (worker != _worker)
                return false;

            TimeSpan now = Now;
            DropLapsed(now);
            bool isHolder = _order.Holder?.Session == session.Id;
            bool canRun = HasCapacity() && isHolder && _waiting.Count > 0 && IsAnnounced(_waiting.Peek());
            if (_waiting.Count > 0 || _inFlight.Count > 0)
                _busyAt = now;

            // A sole holder goes on while it renews its claim.
            bool keepsTurn = !IsClaiming || (_wantsTurn && _order.Count == 1);
            if (!IsClaiming && now >= _refusedUntil && ChooseClaim(isHolder, canRun, now) is { } wantsTurn)
                claim = CreateClaim(wantsTurn, now);
            else if (canRun && keepsTurn)
                waiter = _waiting.Dequeue();

            _firstRunAt ??= waiter is null ? null : now;
            _functionDeadline = waiter is null ? null : now + AllowanceFor(waiter);
            return _isWorking = claim is not null || waiter is not null;
        }
    }

    /// <summary>Whether the claim that is due wants a turn; null if none is due.</summary>
    private bool? ChooseClaim(bool isHolder, bool canRun, TimeSpan now)
    {
        bool hasCalls = _waiting.Count > 0;
        if (!isHolder)
            return hasCalls && !_order.Contains(session.Id) ? true : null;

        // After conflicts, the callers of this turn will probably be back by the next.
        if (_order.Count > 1)
            return !canRun || now - _firstRunAt > TimeSlice ? hasCalls || _hasConflictSinceClaim : null;

        if (now - _busyAt > IdleLimit)
            return false;

        bool isAwaited = hasCalls && _waiting.Peek().AwaitedClaim > _claimsSent;
        return isAwaited || _contested.HasNewKeys || now - _order.HeldSince > Period ? true : null;
    }

    private byte[] CreateClaim(bool wantsTurn, TimeSpan now)
    {
        _claimsSent++;
        _wantsTurn = wantsTurn;
        _firstRunAt = null;
        _hasConflictSinceClaim = false;
        if (!wantsTurn)
            _contested.Clear();

        TimeSpan allowance = _waiting.TryPeek(out Waiter? next) ? AllowanceFor(next) : _allowance;
        HotKeys keys = _contested.TakeForClaim(now, Period);
        return new TurnClaim(session.Id, wantsTurn ? allowance : TimeSpan.Zero, keys).Encode();
    }

    private TimeSpan AllowanceFor(Waiter waiter) =>
        TimeSpan.FromTicks(Math.Min((_allowance + (2 * waiter.Call.Duration)).Ticks, node.Options.Timeout.Ticks / 2));

    /// <summary>Whether the others know all that the next call needs: its keys, and the time that it takes.</summary>
    private bool IsAnnounced(Waiter next)
    {
        if (next.AwaitedClaim > _claimsAnswered)
            return false;

        Protect(next); // again, because its keys may have cooled while it waited
        if (next.Call.Duration > Period && !next.HasClaimedTime)
        {
            next.HasClaimedTime = true;
            next.AwaitedClaim = _claimsSent + 1;
        }

        return next.AwaitedClaim <= _claimsAnswered;
    }

    private void Protect(Waiter waiter)
    {
        if (waiter.Call.IsStarving && _contested.Protect(waiter.Call))
            waiter.AwaitedClaim = _claimsSent + 1;
    }

    /// <summary>A full window opens again when it is half empty, so that the functions run in batches.</summary>
    private bool HasCapacity()
    {
        while (_inFlight.TryPeek(out Commit? oldest) && oldest.IsAnswered)
            _inFlight.Dequeue();

        _isWindowFull = _inFlight.Count >= (_isWindowFull ? MaxInFlight / 2 : MaxInFlight);
        return !_isWindowFull;
    }

    private void DropLapsed(TimeSpan now)
    {
        _order.DropLapsed(now);
        _hasClaims = _order.Count > 0;
    }

    /// <summary>This node's state with the commits in flight. One that is already in it normally fails again.</summary>
    private StoreState Speculate(int worker)
    {
        Commit[] inFlight;
        lock (_lock)
        {
            if (worker == _worker && _speculation is { } known && known.Base == engine.Snapshot)
                return known.State;

            inFlight = [.. _inFlight];
        }

        // The snapshot comes second, so that it has every commit that has left the list.
        StoreState snapshot = engine.Snapshot;
        StoreState state = snapshot.Speculate();
        foreach (Commit commit in inFlight)
        {
            if (!commit.IsAnswered || commit.IsCommitted)
                state.Commit(commit.Entry, term: 0);
        }

        lock (_lock)
        {
            if (worker == _worker)
                _speculation = (snapshot, state);
        }

        return state;
    }

    private Commit? RunInTurn(Waiter waiter, StoreState state, int worker)
    {
        TransactionCall call = waiter.Call;
        KeyRange? conflict = null;
        if (!call.Cancellation.IsCancellationRequested && state.Validate(call.Entry) is >= 0 and int read)
        {
            call.Contested = conflict = OperationReader.RangeAt(call.Entry, read);
            meter.OnRerun();
            waiter.Run(state);
        }

        // Even a function that has written nothing goes into the log, which confirms the speculative state that it saw.
        Commit? commit = call.FitsInLog && !call.Cancellation.IsCancellationRequested ? session.Send(call) : null;
        lock (_lock)
        {
            if (worker != _worker)
                return commit;

            _functionDeadline = null;
            _hasConflictSinceClaim |= conflict is not null;
            if (conflict is { } keys)
                _contested.OnRerun(keys, call);

            if (commit is not null)
                _inFlight.Enqueue(commit);
        }

        if (commit is not null)
            state.Commit(commit.Entry, term: 0);

        return commit;
    }

    private async Task SendAsync(byte[] claim)
    {
        TimeSpan sentAt = Now;
        Task answer = node.Requests.ProposeAsync<long>(claim, token: null, CancellationToken.None);
        await answer.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            // After a quick refusal, the calls go on without turns, and get the reason themselves.
            bool isRefused = answer.Exception is { InnerException: not RaftOutcomeUnknownException };
            _claimDuration = Now - sentAt;
            if (isRefused && _claimDuration < _allowance)
                _refusedUntil = Now + Period;

            _claimsAnswered++;
            Wake();
        }
    }

    private async Task TickAsync(CallDrain.Scope inFlight)
    {
        using (inFlight)
        {
            do
            {
                await Platform.Delay(TickInterval).ConfigureAwait(false);
            }
            while (Tick());
        }
    }

    /// <summary>Returns whether this node still has a part in the turns.</summary>
    private bool Tick()
    {
        lock (_lock)
        {
            TimeSpan now = Now;
            bool hasStopped = node.Completion.IsCompleted;
            Dismiss(all: hasStopped || now < _refusedUntil);
            if (now > _functionDeadline)
            {
                _worker++;
                _functionDeadline = null;
                _speculation = null; // the function still reads it
                _isWorking = false;
            }

            DropLapsed(now);
            bool hasPart = _waiting.Count > 0 || _isWorking || IsClaiming || _order.Contains(session.Id);
            _isTicking = hasPart && !hasStopped;
            if (_isTicking)
            {
                Wake();
                return true;
            }

            _speculation = null;
            _inFlight.Clear();
            return false;
        }
    }

    /// <summary>Returns the calls that are overdue or cancelled to their callers, or all calls.</summary>
    private void Dismiss(bool all)
    {
        Queue<Waiter> kept = new();
        foreach (Waiter waiter in _waiting)
        {
            if (all || waiter.Call.IsOverdue || waiter.Call.Cancellation.IsCancellationRequested)
                waiter.Sent.SetResult(null);
            else
                kept.Enqueue(waiter);
        }

        _waiting = kept;
    }

    /// <param name="call">The call.</param>
    /// <param name="context">That of the caller, with its culture and its other ambient values.</param>
    private sealed class Waiter(TransactionCall call, ExecutionContext? context)
    {
        public TransactionCall Call => call;

        public Completion<Commit?> Sent { get; } = new();

        /// <summary>The number of the claim that must have been answered before the function runs.</summary>
        public long AwaitedClaim { get; set; }

        public bool HasClaimedTime { get; set; }

        public void Run(StoreState state)
        {
            if (context is null)
                call.Run(state);
            else
                ExecutionContext.Run(context, speculative => call.Run((StoreState)speculative!), state);
        }
    }
}
