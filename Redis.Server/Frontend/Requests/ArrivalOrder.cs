namespace Redis.Server.Frontend.Requests;

/// <summary>How a request is ordered among those of other connections.</summary>
[Flags]
internal enum Ordering : byte
{
    /// <summary>A read or a local command, which waits for no other connection.</summary>
    None = 0,

    Write = 1,

    /// <summary>
    /// It changes which writes its client observes: a subscription, tracking, MONITOR or RESET. ArrivalOrder calls such
    /// a request a "change".
    /// </summary>
    Observer = 2,
}

/// <summary>Keeps the order in which requests arrive across a node's connections. Thread-safe.</summary>
/// <remarks>
/// Writes are proposed as they arrive, so they are normally in order without this class. It prevents two faults.
/// <para>
/// First, a PUBLISH could overtake an earlier SUBSCRIBE, which runs on the apply thread. A request like SUBSCRIBE
/// (Ordering.Observer) is called a <i>change</i>. Writes wait for it from BeginChange until EndChanges, unless there
/// is no leader or OnTick ends the wait.
/// </para>
/// <para>
/// Second, connections that have waited would resume in any order. So they queue here, and later ones queue after them.
/// The queue holds <i>tickets</i>, each of which covers a connection's input up to a byte offset. If A sends 30 bytes
/// during a pause, then B 20, and then A 30 more, the queue is A:30, B:20, A:60.
/// </para>
/// <para>
/// A connection passes its own state, a Place, to these calls:
/// <code>
/// 1. TryPass             before a request; if it fails, the connection is queued and its batch ends there
/// 2. DropTicketsBefore   after submitting that batch, so that the next connection can run
/// 3. WaitForTurnAsync    then back to 1; meanwhile, OnReceived reports any further input
/// 4. Leave               instead of 2, if no request is left waiting or the connection gives up its place
/// </code>
/// Park and Hold queue a connection that waits for something other than this queue. It continues at 1 afterwards.
/// </para>
/// </remarks>
internal sealed class ArrivalOrder
{
    // Once a waiting connection has this many tickets, further input extends its last ticket.
    private const int MaxTicketsOfPlace = 1024;

    private readonly Lock _lock = new();
    private readonly LinkedList<Ticket> _queue = [];

    // The connections with a pending change, such as SUBSCRIBE, for which writes wait.
    private readonly HashSet<Place> _changing = [];

    // How many connections have a ticket, and how many of those are parked, which means waiting for a pause to end.
    private int _queuedPlaces;
    private int _parkedPlaces;
    private bool _isResuming; // Resume is scheduled or running
    private volatile bool _isBusy;

    /// <summary>Whether CLIENT PAUSE or an election holds requests back.</summary>
    public Func<bool> IsAnyPauseActive { private get; set; } = static () => false;

    /// <summary>Without a leader, writes get their error without waiting for changes such as SUBSCRIBE.</summary>
    public Func<bool> HasLeader { private get; set; } = static () => true;

    /// <summary>Whether there is any ticket or pending change. If not, no request needs TryPass.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>Lets a connection's next request begin, or else queues the connection for its turn.</summary>
    /// <remarks>
    /// Here and below, requestEnd and received are byte offsets in the connection's input: the end of its next request,
    /// and the end of all that has arrived.
    /// </remarks>
    public bool TryPass(Place place, Ordering ordering, long requestEnd, long received)
    {
        lock (_lock)
        {
            SetParked(place, false);
            place.NextOrdering = ordering;
            place.HeldSince = null;

            // A queued connection needs a ticket for its new input even if this request passes.
            if (place.IsQueued)
                CoverInput(place, received);

            // The request is next if nobody waits, or if the first ticket is this connection's and covers the request.
            // In the example above, A's request that ends at byte 30 passes, but the one that ends at 60 waits for B.
            Ticket? next = NextTicket();
            bool isNext = next is null || (next.Place == place && requestEnd <= next.Through);
            if (isNext && !WaitsForChanges(place))
                return true;

            CoverInput(place, received);
            return false;
        }
    }

    /// <summary>Queues a connection that waits for a pause. Requests that the pause allows may overtake it.</summary>
    public void Park(Place place, long received)
    {
        lock (_lock)
        {
            CoverInput(place, received);
            SetParked(place, true);
            place.HeldSince = null;
            OnUpdated();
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
            CoverInput(place, received);
            SetParked(place, false);
            place.HeldSince ??= Platform.TickCount;
            OnUpdated();
        }
    }

    /// <summary>Covers the input that a queued connection has just received with a ticket.</summary>
    public void OnReceived(Place place, long received)
    {
        lock (_lock)
        {
            if (place.IsQueued)
                CoverInput(place, received);
        }
    }

    /// <summary>Drops the tickets that a connection has used up, because its next request ends beyond them.</summary>
    public void DropTicketsBefore(Place place, long requestEnd)
    {
        lock (_lock)
        {
            // The last ticket stays until the connection leaves the queue.
            while (place.Tickets.Count > 1 && place.Tickets.Peek().Value.Through < requestEnd)
                _queue.Remove(place.Tickets.Dequeue());

            OnUpdated();
        }
    }

    /// <summary>Completes when <see cref="TryPass"/> is worth calling again.</summary>
    public Task WaitForTurnAsync(Place place)
    {
        lock (_lock)
        {
            place.Turn = new TaskCompletionSource();
            Task turn = place.Turn.Task;
            OnUpdated(); // the turn may have come since TryPass failed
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

    /// <summary>Makes later writes wait for a change, which has just been staged with this request number.</summary>
    public void BeginChange(Place place, long number)
    {
        lock (_lock)
        {
            if (_changing.Add(place))
                place.ChangingSince = Platform.TickCount;

            place.LastChange = number;
            _isBusy = true;
        }
    }

    /// <summary>
    /// Called when a connection's requests up to this number have run, or are proposed, so that later writes follow
    /// them in the log. If its last change is among them, writes stop waiting for the connection.
    /// </summary>
    public void EndChanges(Place place, long through)
    {
        if (place.LastChange == 0)
            return;

        lock (_lock)
        {
            if (place.LastChange <= through)
                StopWaitingForChanges(place);
        }
    }

    /// <summary>
    /// Stops waiting for connections that are backed up with unread replies, or have delayed others beyond the timeout.
    /// </summary>
    public void OnTick(TimeSpan timeout)
    {
        if (!_isBusy)
            return;

        long overdue = Platform.TickCount - (long)timeout.TotalMilliseconds;
        lock (_lock)
        {
            foreach (Place place in _changing.Where(one => one.IsBackedUp || one.ChangingSince < overdue).ToArray())
                StopWaitingForChanges(place);

            // A held connection at the front blocks the others. If backed up or overdue, it loses its tickets.
            while (NextTicket()?.Place is { HeldSince: { } since } held && (held.IsBackedUp || since < overdue))
                Dequeue(held);

            OnUpdated();
        }
    }

    private bool WaitsForChanges(Place place) =>
        (place.NextOrdering & Ordering.Write) != 0 && _changing.Count > 0 && HasLeader();

    /// <summary>The first ticket, or null. During a pause, the tickets of parked connections are skipped.</summary>
    private Ticket? NextTicket()
    {
        if (_parkedPlaces == 0 || !IsAnyPauseActive())
            return _queue.First?.Value;
        if (_parkedPlaces == _queuedPlaces)
            return null;
        return _queue.First(static ticket => !ticket.Place.IsParked);
    }

    /// <summary>The owner of the next ticket, if it waits in WaitForTurnAsync and may continue; else null.</summary>
    private Place? NextToResume() =>
        NextTicket()?.Place is { Turn: not null } next && !WaitsForChanges(next) ? next : null;

    /// <summary>Extends the connection's last ticket to the received input, or queues a new ticket for it.</summary>
    private void CoverInput(Place place, long received)
    {
        // Extending the ticket at the end of the queue overtakes no other connection. At the limit of tickets,
        // overtaking is accepted. Otherwise input that no ticket covers yet gets a new one.
        if (place.LastTicket is { } last && (last.Next is null || place.Tickets.Count == MaxTicketsOfPlace))
        {
            last.Value.Through = received;
        }
        else if (place.LastTicket?.Value.Through != received)
        {
            if (!place.IsQueued)
                _queuedPlaces++;
            place.LastTicket = _queue.AddLast(new Ticket(place) { Through = received });
            place.Tickets.Enqueue(place.LastTicket);
        }

        _isBusy = true;
    }

    private void Dequeue(Place place)
    {
        SetParked(place, false);
        if (place.IsQueued)
            _queuedPlaces--;
        while (place.Tickets.TryDequeue(out LinkedListNode<Ticket>? ticket))
            _queue.Remove(ticket);

        place.LastTicket = null;
        place.Turn = null;
        place.HeldSince = null;
        OnUpdated();
    }

    private void SetParked(Place place, bool isParked)
    {
        if (isParked != place.IsParked)
            _parkedPlaces += isParked ? 1 : -1;
        place.IsParked = isParked;
    }

    private void StopWaitingForChanges(Place place)
    {
        place.LastChange = 0;
        _changing.Remove(place);
        OnUpdated();
    }

    /// <summary>Refreshes IsBusy, and schedules the next connection if it may continue.</summary>
    private void OnUpdated()
    {
        _isBusy = _queue.Count + _changing.Count > 0;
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
        while (true)
        {
            TaskCompletionSource turn;
            lock (_lock)
            {
                if (NextToResume() is not { } next)
                {
                    _isResuming = false;
                    return;
                }

                turn = next.Turn!;
                next.Turn = null;
            }

            turn.SetResult();
        }
    }

    internal sealed class Ticket(Place place)
    {
        public Place Place => place;

        /// <summary>The end of the input that it covers.</summary>
        public long Through { get; set; }
    }

    /// <summary>A connection's state in the order, which only <see cref="ArrivalOrder"/> changes.</summary>
    internal sealed class Place(RequestQueue requests)
    {
        /// <summary>Only the connection's own loop makes it true, so Leave can test it without the lock.</summary>
        public bool IsQueued => LastTicket is not null;

        public bool IsBackedUp => requests.IsBackedUp;

        public Queue<LinkedListNode<Ticket>> Tickets => field ??= [];

        public LinkedListNode<Ticket>? LastTicket { get; set; }

        /// <summary>The tick count at which Hold began to keep its position; null if it is not held.</summary>
        public long? HeldSince { get; set; }

        public bool IsParked { get; set; }

        /// <summary>The ordering of the request that last tried to pass.</summary>
        public Ordering NextOrdering { get; set; }

        /// <summary>
        /// Set while the connection waits to be first in the queue. Completing it resumes the connection.
        /// </summary>
        public TaskCompletionSource? Turn { get; set; }

        /// <summary>The request number of the connection's last pending change; 0 if there is none.</summary>
        public long LastChange { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public long ChangingSince { get; set; }
    }
}
