namespace Raft.Storage.Store;

/// <summary>A call that waits for a turn.</summary>
/// <param name="call">The call.</param>
/// <param name="context">That of the caller, with its culture and its other ambient values.</param>
internal sealed class TurnWaiter(TransactionCall call, ExecutionContext? context)
{
    public TransactionCall Call => call;

    public ExecutionContext? Context => context;

    /// <summary>Gets the call's commit, or null if none was sent.</summary>
    public Completion<Commit?> Sent { get; } = new();

    /// <summary>The number of the lane's claim that must have been answered before the function runs.</summary>
    public long AwaitedClaim { get; set; }

    public bool HasClaimedTime { get; set; }
}

/// <summary>
/// One node's waiting calls that compete for the same tables. It decides when they run, and when the lane claims,
/// renews or gives up its turn. It has no clock and no thread, and is not thread-safe.
/// </summary>
/// <param name="id">Tells the lane's claims from those of all other lanes and nodes.</param>
/// <param name="tables">The tables at which it takes turns.</param>
/// <param name="isSlow">Whether it is for slow functions, which quick ones must not queue behind.</param>
/// <param name="lanes">The node's lanes, with what they share.</param>
internal sealed class TurnLane(long id, TableSet tables, bool isSlow, TurnLanes lanes)
{
    /// <summary>Bounds the work of making a speculative state, and the commits that one failure drags along.</summary>
    private const int MaxInFlight = 1024;

    // How long a holder goes on at least while others wait, and how long it keeps a turn that nobody uses.
    private static readonly TimeSpan MinTimeSlice = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan IdleLimit = TimeSpan.FromMilliseconds(50);

    private readonly ContestedKeys _contested = new(tables, lanes.MaxClaimBytes);
    private readonly Queue<Commit> _inFlight = new(); // from the oldest one without an answer
    private Queue<TurnWaiter> _waiting = new();
    private long _workInFlight;
    private long _claimsSent;
    private long _claimsAnswered;
    private bool _wantsTurn; // by the latest claim
    private TimeSpan _claimDuration; // until the latest answer
    private TimeSpan? _firstRunAt; // since the latest claim
    private bool _hasConflictSinceClaim;
    private bool _awaitsAllAnswers;
    private TimeSpan _busyAt;

    public TableSet Tables => tables;

    public bool IsSlow => isSlow;

    /// <summary>When a call has last needed all of the lane's tables.</summary>
    public TimeSpan NeededAt { get; set; }

    public TurnPlace? Place => lanes.Order.PlaceOf(id);

    public IEnumerable<Commit> InFlight => _inFlight;

    /// <summary>Whether the lane waits for the answers to its commits.</summary>
    public bool IsWindowFull { get; private set; }

    public bool IsIdle => _waiting.Count == 0 && !IsClaiming && Place is null;

    private bool IsClaiming => _claimsAnswered < _claimsSent;

    /// <summary>Passing the turn takes about as long as a claim, which must not be most of the time.</summary>
    private TimeSpan TimeSlice => TimeSpan.FromTicks(
        Math.Max(MinTimeSlice.Ticks, Math.Min(_claimDuration.Ticks, lanes.Period.Ticks)));

    public void Enqueue(TurnWaiter waiter)
    {
        Protect(waiter);
        _waiting.Enqueue(waiter);
    }

    /// <summary>Puts a call back at the front, where it runs again once all commits in flight are answered.</summary>
    public void Defer(TurnWaiter waiter)
    {
        _awaitsAllAnswers = true;
        _waiting = new Queue<TurnWaiter>(_waiting.Prepend(waiter));
    }

    /// <summary>Decides what happens next: a claim is sent, or a call runs, or nothing until the next event.</summary>
    /// <param name="now">The time.</param>
    /// <param name="window">The work that the node may have in flight.</param>
    public (TurnClaim? Claim, TurnWaiter? Waiter) Next(TimeSpan now, long window)
    {
        TurnPlace? place = Place;
        bool canRun = HasCapacity(window) && place is { HoldsTurn: true } && _waiting.Count > 0
            && IsAnnounced(_waiting.Peek());
        if (_waiting.Count > 0 || _inFlight.Count > 0)
            _busyAt = now;

        if (!IsClaiming && !lanes.IsSuspended(now) && ChooseClaim(place, canRun, now) is { } wantsTurn)
            return (CreateClaim(wantsTurn, now), null);

        // A sole holder goes on while it renews its claim.
        bool keepsTurn = !IsClaiming || (_wantsTurn && place?.Behind == 0);
        if (!canRun || !keepsTurn)
            return default;

        _firstRunAt ??= now;
        return (null, _waiting.Dequeue());
    }

    /// <summary>Called after a call has had its turn.</summary>
    /// <param name="call">The call.</param>
    /// <param name="conflict">The read because of which its function had to run again, if any.</param>
    /// <param name="commit">Its commit, if one was sent.</param>
    public void OnRun(TransactionCall call, KeyRange? conflict, Commit? commit)
    {
        _hasConflictSinceClaim |= conflict is not null;
        if (conflict is { } keys)
            _contested.OnRerun(keys, call);

        if (commit is null)
            return;

        _inFlight.Enqueue(commit);
        _workInFlight += commit.Work;
    }

    public void OnClaimAnswered(TimeSpan duration)
    {
        _claimDuration = duration;
        _claimsAnswered++;
    }

    /// <summary>A full window opens again when it is half empty, so that the functions run in batches.</summary>
    public bool HasCapacity(long window)
    {
        while (_inFlight.TryPeek(out Commit? oldest) && oldest.IsAnswered)
            _workInFlight -= _inFlight.Dequeue().Work;

        int divisor = IsWindowFull ? 2 : 1;
        _awaitsAllAnswers &= _inFlight.Count > 0;
        IsWindowFull =
            _awaitsAllAnswers || _inFlight.Count >= MaxInFlight / divisor || _workInFlight > window / divisor;
        return !IsWindowFull;
    }

    /// <summary>Removes some of the waiting calls, and returns them.</summary>
    public List<TurnWaiter> Remove(Func<TransactionCall, bool> selects)
    {
        ILookup<bool, TurnWaiter> waiters = _waiting.ToLookup(waiter => selects(waiter.Call));
        _waiting = new Queue<TurnWaiter>(waiters[false]);
        return [.. waiters[true]];
    }

    /// <summary>Whether the claim that is due wants a turn; null if none is due.</summary>
    private bool? ChooseClaim(TurnPlace? place, bool canRun, TimeSpan now)
    {
        bool hasCalls = _waiting.Count > 0;
        if (place is not { HoldsTurn: true })
            return hasCalls && place is null ? true : null;

        // After conflicts, the callers of this turn will probably be back by the next.
        if (place.Behind > 0)
            return !canRun || now - _firstRunAt > TimeSlice ? hasCalls || _hasConflictSinceClaim : null;

        if (now - _busyAt > IdleLimit)
            return false;

        bool isAwaited = hasCalls && _waiting.Peek().AwaitedClaim > _claimsSent;
        return isAwaited || _contested.HasNewKeys || now - place.HeldSince > lanes.Period ? true : null;
    }

    private TurnClaim CreateClaim(bool wantsTurn, TimeSpan now)
    {
        _claimsSent++;
        _wantsTurn = wantsTurn;
        _firstRunAt = null;
        _hasConflictSinceClaim = false;
        if (!wantsTurn)
            _contested.Clear();

        TimeSpan allowance = _waiting.TryPeek(out TurnWaiter? next) ? lanes.AllowanceFor(next.Call) : lanes.Allowance;
        HotKeys keys = _contested.TakeForClaim(now, lanes.Period);
        return new TurnClaim(id, wantsTurn ? allowance : TimeSpan.Zero, tables, keys);
    }

    /// <summary>Whether the others know all that the next call needs: its keys, and the time that it takes.</summary>
    private bool IsAnnounced(TurnWaiter next)
    {
        if (next.AwaitedClaim > _claimsAnswered)
            return false;

        Protect(next); // again, because its keys may have cooled while it waited
        if (next.Call.Duration > lanes.Period && !next.HasClaimedTime)
        {
            next.HasClaimedTime = true;
            next.AwaitedClaim = _claimsSent + 1;
        }

        return next.AwaitedClaim <= _claimsAnswered;
    }

    private void Protect(TurnWaiter waiter)
    {
        if (waiter.Call.IsStarving && _contested.Protect(waiter.Call))
            waiter.AwaitedClaim = _claimsSent + 1;
    }
}
