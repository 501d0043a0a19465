using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>How a request is ordered among those of other connections.</summary>
[Flags]
internal enum Ordering : byte
{
    /// <summary>A read or a local command, which waits for no other connection.</summary>
    None = 0,

    Write = 1,

    /// <summary>It changes which writes its client observes: a subscription, tracking, MONITOR or RESET.</summary>
    Observer = 2,
}

/// <summary>Keeps the order in which requests arrive across a node's connections. Thread-safe.</summary>
/// <remarks>
/// Writes are proposed as they arrive, so they are normally in order without this class. It prevents two faults.
/// <para>
/// First, a PUBLISH could overtake an earlier SUBSCRIBE, which runs on the apply thread. Such a request
/// (Ordering.Observer) therefore blocks all later writes, from BlockWrites until UnblockWrites.
/// </para>
/// <para>
/// Second, connections that have waited would resume in any order. So they queue here, and later ones queue after them.
/// </para>
/// <para>
/// The waits of different connections must overlap, and not add up. So a connection does not begin a round trip between
/// nodes at the front of the queue, except as ArrivalPlaceKeeper and BlockWritesForRoundTrip allow.
/// </para>
/// <para>
/// A connection passes its own state, a Place, to these calls:
/// <code>
/// 1. TryPass             before a request; if it fails, the connection is queued and its batch ends there
/// 2. DropTicketsBefore   after submitting that batch, so that the next connection can run
/// 3. WaitForTurnAsync    then back to 1; meanwhile, OnReceived reports any further input
/// 4. Leave               instead of 2, if no request is left waiting or the connection gives up its place
/// </code>
/// A connection is queued while it has a ticket. It waits in one of three ways, and continues at 1 afterwards:
/// <code>
/// after     it waits for                       later connections
/// TryPass   its turn                           wait behind it
/// Hold      its own replies, or a read index   wait behind it, until OnTick finds it stuck
/// Park      the end of a pause                 may overtake it during the pause
/// </code>
/// </para>
/// </remarks>
internal sealed class ArrivalOrder(IGroupView group, ClientPause pause)
{
    private readonly Lock _lock = new();
    private readonly ArrivalQueue _queue = new();

    // The connections with a pending request, such as SUBSCRIBE, for which writes wait.
    private readonly HashSet<Place> _writeBlockers = [];

    private int _reportAttempts; // see AwaitReportAttempt
    private bool _mayDelayQueueOnce; // see BlockWritesForRoundTrip
    private bool _isResuming; // Resume is scheduled or running
    private volatile bool _isBusy;

    /// <summary>Whether CLIENT PAUSE or an election holds requests back.</summary>
    /// <remarks>Each of the three can begin as the one before it ends, so they are read in this order.</remarks>
    public bool IsAnyPauseActive =>
        group.Is(NodeCondition.Paused) || pause.Doubt.HoldsWrites || pause.Kind != PauseKind.None;

    /// <summary>Whether any connection is queued or blocks writes. If not, no request needs TryPass.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>Whether any connection is queued. It is read without the lock, so it may be outdated.</summary>
    public bool HasQueue => _queue.Count > 0;

    /// <summary>Lets a connection's next request begin, or else queues the connection for its turn.</summary>
    /// <remarks>
    /// Here and below, requestEnd and received are byte offsets in the connection's input: the end of its next request,
    /// and the end of all that has arrived.
    /// </remarks>
    public bool TryPass(Place place, Ordering ordering, long requestEnd, long received)
    {
        lock (_lock)
        {
            _queue.Unpark(place);
            place.NextOrdering = ordering;
            place.HeldSince = null;

            // IsNext compares the request with the tickets, so those of a queued connection must be up to date.
            if (place.IsQueued)
                EnsureTicketUpTo(place, received);

            if (IsNext(place, requestEnd) && !IsBlockedWrite(place))
                return true;

            // A connection that was not queued gets its first ticket. For any other, this changes nothing.
            EnsureTicketUpTo(place, received);
            return false;
        }
    }

    /// <summary>Queues a connection that waits for a pause. Requests that the pause allows may overtake it.</summary>
    public void Park(Place place, long received)
    {
        lock (_lock)
        {
            EnsureTicketUpTo(place, received);
            _queue.Park(place);
            _mayDelayQueueOnce = true;
            place.HeldSince = null;
            RefreshAndResume();
        }
    }

    /// <summary>
    /// Holds a connection's position in the queue while it waits for its own replies or a read index. Unlike with Park,
    /// the connections after it wait too.
    /// </summary>
    public void Hold(Place place, long received)
    {
        lock (_lock)
        {
            EnsureTicketUpTo(place, received);
            _queue.Unpark(place);
            place.HeldSince ??= Platform.TickCount;
            RefreshAndResume();
        }
    }

    /// <summary>Covers the input that a queued connection has just received with a ticket.</summary>
    public void OnReceived(Place place, long received)
    {
        lock (_lock)
        {
            if (place.IsQueued)
                EnsureTicketUpTo(place, received);
        }
    }

    /// <summary>Drops the tickets that a connection has used up, because its next request ends beyond them.</summary>
    public void DropTicketsBefore(Place place, long requestEnd)
    {
        lock (_lock)
        {
            _queue.DropTicketsBefore(place, requestEnd);
            RefreshAndResume();
        }
    }

    /// <summary>Completes when <see cref="TryPass"/> is worth calling again.</summary>
    public Task WaitForTurnAsync(Place place)
    {
        lock (_lock)
        {
            place.Turn = new TaskCompletionSource();
            Task turn = place.Turn.Task;
            RefreshAndResume(); // the turn may have come since TryPass failed
            return turn;
        }
    }

    /// <summary>Called when a connection has submitted what it was queued for, or gives up its place.</summary>
    public void Leave(Place place)
    {
        if (!place.IsQueued)
            return;

        lock (_lock)
            Dequeue(place);
    }

    /// <summary>Makes later writes wait for a request such as SUBSCRIBE. A connection numbers its requests.</summary>
    public void BlockWrites(Place place, long requestNumber)
    {
        lock (_lock)
        {
            if (_writeBlockers.Add(place))
                place.BlocksWritesSince = Platform.TickCount;

            place.LastWriteBlocker = requestNumber;
            _isBusy = true;
        }
    }

    /// <summary>
    /// Like BlockWrites, for a transaction with a command such as UNSUBSCRIBE, which blocks for a whole round trip.
    /// Each would add that to the wait of the queued connections, so it blocks only if there are none, or if it is the
    /// first after a pause.
    /// </summary>
    /// <remarks>
    /// Later writes follow such a transaction in the log anyway, but a PUBLISH may still count its client.
    /// </remarks>
    public void BlockWritesForRoundTrip(Place place, long requestNumber)
    {
        lock (_lock)
        {
            if (HasQueue && !_mayDelayQueueOnce)
                return;

            _mayDelayQueueOnce = false;
            BlockWrites(place, requestNumber);
        }
    }

    /// <summary>Blocks writes even without a leader, until the subscriptions just submitted are proposed.</summary>
    /// <remarks>
    /// A subscription gets its position in the log from a report, an entry with this node's numbers of subscribers
    /// (SubscriberReporter). Suppose that in an outage A sends SUBSCRIBE, and then B sends MULTI, PUBLISH and EXEC.
    /// Both the report and the transaction are queued for the next leader, so the report must be queued first. B waits
    /// only for that attempt, because a plain write must get its error promptly.
    /// </remarks>
    public void AwaitReportAttempt(ServerApplyLoop applyLoop)
    {
        lock (_lock)
            _reportAttempts++;

        // The apply loop's queue is now [SUBSCRIBE, outer post]. SUBSCRIBE posts the proposal of its report when it
        // runs, and the outer post then adds the inner one, which gives [report, inner post].
        applyLoop.Post(() => applyLoop.Post(OnReportAttempted));
    }

    /// <summary>
    /// Called when a connection's requests up to this number have run, or are proposed, so that later writes follow
    /// them in the log. Writes stop waiting for the connection, unless a later request of it blocks them too.
    /// </summary>
    public void UnblockWrites(Place place, long lastDoneRequest)
    {
        if (!place.BlocksWrites)
            return;

        lock (_lock)
        {
            if (place.LastWriteBlocker <= lastDoneRequest)
                RemoveWriteBlocker(place);
        }
    }

    /// <summary>
    /// Stops waiting for connections that are backed up with unread replies, or have delayed others beyond the timeout.
    /// </summary>
    public void OnTick(TimeSpan timeout)
    {
        if (!_isBusy)
            return;

        long cutoff = Platform.TickCount - (long)timeout.TotalMilliseconds;
        lock (_lock)
        {
            foreach (Place place in _writeBlockers.Where(one => IsStuck(one, one.BlocksWritesSince, cutoff)).ToArray())
                RemoveWriteBlocker(place);

            while (NextTicket()?.Place is { HeldSince: { } since } held && IsStuck(held, since, cutoff))
                Dequeue(held);

            RefreshAndResume();
        }
    }

    private static bool IsStuck(Place place, long since, long cutoff) => place.IsBackedUp || since < cutoff;

    private ArrivalQueue.Ticket? NextTicket() =>
        _queue.HasParked && IsAnyPauseActive ? _queue.FirstUnparked() : _queue.First;

    private bool IsNext(Place place, long requestEnd)
    {
        ArrivalQueue.Ticket? next = NextTicket();
        return next is null || (next.Place == place && requestEnd <= next.InputEnd);
    }

    /// <summary>Without a leader, a request such as SUBSCRIBE must not keep writes from getting their error.</summary>
    private bool IsBlockedWrite(Place place) => (place.NextOrdering & Ordering.Write) != 0 && _writeBlockers.Count > 0
        && (!group.Is(NodeCondition.NoLeader) || (_reportAttempts > 0 && !group.Is(NodeCondition.Busy)));

    private void OnReportAttempted()
    {
        lock (_lock)
        {
            _reportAttempts--;
            RefreshAndResume();
        }
    }

    /// <summary>The owner of the next ticket, if it waits in WaitForTurnAsync and may continue; else null.</summary>
    private Place? NextToResume() =>
        NextTicket()?.Place is { Turn: not null } next && !IsBlockedWrite(next) ? next : null;

    private void EnsureTicketUpTo(Place place, long received)
    {
        _queue.Add(place, received);
        _isBusy = true;
    }

    private void Dequeue(Place place)
    {
        _queue.Remove(place);
        place.Turn = null;
        place.HeldSince = null;
        RefreshAndResume();
    }

    private void RemoveWriteBlocker(Place place)
    {
        place.LastWriteBlocker = 0;
        _writeBlockers.Remove(place);
        RefreshAndResume();
    }

    /// <summary>Refreshes IsBusy, and schedules the next connection if it may continue.</summary>
    private void RefreshAndResume()
    {
        _isBusy = _queue.Count + _writeBlockers.Count > 0;
        _mayDelayQueueOnce &= HasQueue;
        if (!_isResuming && NextToResume() is not null)
        {
            _isResuming = true;
            Platform.Queue(static order => order.Resume(), this);
        }
    }

    /// <summary>
    /// Runs the connections inline, one after another. With a change of thread for each, a busy node's queue would
    /// never drain.
    /// </summary>
    private void Resume()
    {
        while (TakeTurnOrStopResuming() is { } turn)
            turn.SetResult();
    }

    private TaskCompletionSource? TakeTurnOrStopResuming()
    {
        lock (_lock)
        {
            if (NextToResume() is not { } next)
            {
                _isResuming = false;
                return null;
            }

            TaskCompletionSource turn = next.Turn!;
            next.Turn = null;
            return turn;
        }
    }

    /// <summary>A connection's state in the order, which only ArrivalOrder and its queue change.</summary>
    internal sealed class Place(RequestQueue requests)
    {
        /// <summary>Only the connection's own loop makes it true, so Leave can test it without the lock.</summary>
        public bool IsQueued => LastTicket is not null;

        public bool IsBackedUp => requests.IsBackedUp;

        public Queue<LinkedListNode<ArrivalQueue.Ticket>> Tickets => field ??= [];

        public LinkedListNode<ArrivalQueue.Ticket>? LastTicket { get; set; }

        /// <summary>The tick count at which Hold began to keep its position; null if it is not held.</summary>
        public long? HeldSince { get; set; }

        /// <summary>Whether it waits for a pause to end.</summary>
        public bool IsParked { get; set; }

        /// <summary>The ordering of the request that last tried to pass.</summary>
        public Ordering NextOrdering { get; set; }

        /// <summary>
        /// Set while the connection waits to be first in the queue. Completing it resumes the connection.
        /// </summary>
        public TaskCompletionSource? Turn { get; set; }

        /// <summary>The number of the connection's last request that blocks writes; 0 if there is none.</summary>
        public long LastWriteBlocker { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public bool BlocksWrites => LastWriteBlocker != 0;

        public long BlocksWritesSince { get; set; }
    }
}
