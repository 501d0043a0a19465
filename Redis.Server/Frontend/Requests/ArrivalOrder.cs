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
/// Writes are proposed as they arrive, so they are normally in order without this class. It prevents two faults. First,
/// a request that changes what its client observes, such as SUBSCRIBE, runs on the apply thread, where a later PUBLISH
/// could overtake it. Writes therefore wait until such a change has run or is proposed, which takes no round trip.
/// Second, connections that have waited would resume in any order. They therefore queue here, and later ones queue
/// after them.
/// <para>
/// A <i>place</i> is the state of one connection. The queue holds <i>tickets</i>, each of which covers a connection's
/// input up to a position, in bytes from the connection's start. Later input gets a later ticket.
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

    // How many connections have a ticket, and how many of those are parked, which means waiting for a pause.
    private int _queuedPlaces;
    private int _parkedPlaces;
    private bool _isResuming;
    private volatile bool _isBusy;

    /// <summary>Whether CLIENT PAUSE or an election holds requests back.</summary>
    public Func<bool> IsAnyPauseActive { private get; set; } = static () => false;

    /// <summary>Without a leader, writes get their error without waiting for changes such as SUBSCRIBE.</summary>
    public Func<bool> HasLeader { private get; set; } = static () => true;

    /// <summary>If false, a write need not call <see cref="TryPass"/>.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>Whether a connection's next request may begin. If not, the connection is queued.</summary>
    /// <param name="place">The connection.</param>
    /// <param name="ordering">The kind of the request.</param>
    /// <param name="end">Where the request ends.</param>
    /// <param name="received">Where the input ends.</param>
    public bool TryPass(Place place, Ordering ordering, long end, long received)
    {
        lock (_lock)
        {
            SetParked(place, false);
            place.Ordering = ordering;
            place.HeldSince = null;

            // A queued connection needs a ticket for its new input even if this request passes.
            if (place.IsQueued)
                CoverInput(place, received);

            Ticket? first = First();
            bool isNext = first is null || (first.Place == place && end <= first.Through);
            if (isNext && !WaitsForChanges(place))
                return true;

            CoverInput(place, received);
            return false;
        }
    }

    /// <summary>Queues a connection that waits for something else. Later requests wait with it.</summary>
    /// <param name="place">The connection.</param>
    /// <param name="received">Where its input ends.</param>
    /// <param name="isParked">Whether it waits for a pause. Requests that the pause allows may overtake it.</param>
    public void Hold(Place place, long received, bool isParked)
    {
        lock (_lock)
        {
            CoverInput(place, received);
            SetParked(place, isParked);
            if (isParked)
                place.HeldSince = null;
            else
                place.HeldSince ??= Platform.TickCount;
            ResumeSoon();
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

    /// <summary>Drops the tickets that end before a connection's next request does.</summary>
    public void Advance(Place place, long end)
    {
        lock (_lock)
        {
            // The last ticket stays until the connection leaves the queue.
            while (place.Tickets.Count > 1 && place.Tickets.Peek().Value.Through < end)
                _queue.Remove(place.Tickets.Dequeue());

            ResumeSoon();
        }
    }

    /// <summary>Completes when <see cref="TryPass"/> is worth calling again.</summary>
    public Task WaitForTurnAsync(Place place)
    {
        lock (_lock)
        {
            place.Turn = new TaskCompletionSource();
            Task turn = place.Turn.Task;
            ResumeSoon();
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

    /// <summary>Holds back later writes for a request of <see cref="Ordering.Observer"/> that is staged.</summary>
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
    /// Called when a connection's requests up to this number have run, or precede all later proposals. If its last
    /// change is among them, writes stop waiting for the connection.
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

            while (First()?.Place is { HeldSince: { } since } first && (first.IsBackedUp || since < overdue))
                Dequeue(first);

            ResumeSoon();
        }
    }

    private bool WaitsForChanges(Place place) =>
        (place.Ordering & Ordering.Write) != 0 && _changing.Count > 0 && HasLeader();

    /// <summary>The ticket that is next. During a pause, those of parked connections are skipped.</summary>
    private Ticket? First()
    {
        if (_parkedPlaces == 0 || !IsAnyPauseActive())
            return _queue.First?.Value;
        if (_parkedPlaces == _queuedPlaces)
            return null;
        return _queue.First(static ticket => !ticket.Place.IsParked);
    }

    private Place? NextToResume() =>
        First()?.Place is { Turn: not null } first && !WaitsForChanges(first) ? first : null;

    /// <summary>Extends the connection's last ticket to the received input, or queues a new ticket for it.</summary>
    private void CoverInput(Place place, long received)
    {
        // Extending the ticket at the end of the queue overtakes no other connection.
        if (place.Last is { } last && (last.Next is null || place.Tickets.Count == MaxTicketsOfPlace))
        {
            last.Value.Through = received;
        }
        else if (place.Last?.Value.Through != received)
        {
            if (!place.IsQueued)
                _queuedPlaces++;
            place.Last = _queue.AddLast(new Ticket(place) { Through = received });
            place.Tickets.Enqueue(place.Last);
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

        place.Last = null;
        place.Turn = null;
        place.HeldSince = null;
        ResumeSoon();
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
        ResumeSoon();
    }

    /// <summary>Updates IsBusy after a change, and schedules the next connection if it may continue.</summary>
    private void ResumeSoon()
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
        /// <summary>Only the connection's own loop makes it true.</summary>
        public bool IsQueued => Last is not null;

        public bool IsBackedUp => requests.IsBackedUp;

        public Queue<LinkedListNode<Ticket>> Tickets => field ??= [];

        public LinkedListNode<Ticket>? Last { get; set; }

        /// <summary>
        /// The tick count since which the connection has waited for its own replies or barrier; otherwise null.
        /// </summary>
        public long? HeldSince { get; set; }

        public bool IsParked { get; set; }

        public Ordering Ordering { get; set; }

        /// <summary>
        /// Set while the connection waits to be first in the queue. Completing it resumes the connection.
        /// </summary>
        public TaskCompletionSource? Turn { get; set; }

        /// <summary>The number of the last request for which writes wait; 0 if there is none.</summary>
        public long LastChange { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public long ChangingSince { get; set; }
    }
}
