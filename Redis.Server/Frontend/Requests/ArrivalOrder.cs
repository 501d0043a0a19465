namespace Redis.Server.Frontend.Requests;

/// <summary>How a request is ordered among those of other connections.</summary>
internal enum Ordering : byte
{
    /// <summary>A read or a local command, which waits for no other connection.</summary>
    None,

    Write,

    /// <summary>It changes which writes its client observes: a subscription, tracking or MONITOR.</summary>
    Observer,
}

/// <summary>Keeps the order in which requests arrive across a node's connections. Thread-safe.</summary>
/// <remarks>
/// Writes are proposed as they arrive, so they are normally in order without this class. It prevents two faults. A
/// change of an observer is made on the apply thread, and a later PUBLISH would overtake it: so writes wait until the
/// change has run or is proposed, which takes no round trip. And connections that have waited would resume in any
/// order: so they queue here, and later ones queue after them.
/// </remarks>
internal sealed class ArrivalOrder
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Place> _queue = [];
    private readonly HashSet<Place> _changing = [];
    private int _parked;
    private bool _isResuming;
    private volatile bool _isBusy;

    /// <summary>Whether CLIENT PAUSE or an election holds requests back.</summary>
    public Func<bool> IsAnyPauseActive { private get; set; } = static () => false;

    /// <summary>If false, a write need not call <see cref="TryPass"/>.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>Whether a connection's next request may begin. If not, the connection is queued.</summary>
    public bool TryPass(Place place, Ordering ordering)
    {
        lock (_lock)
        {
            SetParked(place, false);
            place.Ordering = ordering;
            if ((First() ?? place) == place && !WaitsForChanges(place))
                return true;

            Enqueue(place);
            return false;
        }
    }

    /// <summary>Queues a connection that waits for something else. Later requests wait with it.</summary>
    /// <param name="place">The connection.</param>
    /// <param name="isParked">Whether it waits for a pause. What that pause lets through overtakes it.</param>
    public void Hold(Place place, bool isParked)
    {
        lock (_lock)
        {
            Enqueue(place);
            SetParked(place, isParked);
            ResumeSoon();
        }
    }

    /// <summary>Completes when <see cref="TryPass"/> is worth calling again.</summary>
    public Task WaitForTurnAsync(Place place)
    {
        lock (_lock)
        {
            Task turn = (place.Turn = new TaskCompletionSource()).Task;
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
        {
            SetParked(place, false);
            _queue.Remove(place.Node!);
            (place.Node, place.Turn) = (null, null);
            ResumeSoon();
        }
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

    /// <summary>A connection's requests up to this number have run, or precede all later proposals.</summary>
    public void EndChanges(Place place, long through)
    {
        if (place.LastChange == 0)
            return;

        lock (_lock)
        {
            if (place.LastChange <= through)
                Forget(place);
        }
    }

    /// <summary>Lets writes overtake the changes whose own connection holds them up.</summary>
    public void OnTick(TimeSpan timeout)
    {
        if (!_isBusy)
            return;

        long overdue = Platform.TickCount - (long)timeout.TotalMilliseconds;
        lock (_lock)
        {
            foreach (Place place in _changing.Where(one => one.IsBackedUp || one.ChangingSince < overdue).ToArray())
                Forget(place);

            ResumeSoon();
        }
    }

    private bool WaitsForChanges(Place place) => place.Ordering == Ordering.Write && _changing.Count > 0;

    private Place? First() => _parked == 0 || !IsAnyPauseActive() ? _queue.First?.Value
        : _parked == _queue.Count ? null : _queue.First(static place => !place.IsParked);

    private Place? NextToResume() => First() is { Turn: not null } first && !WaitsForChanges(first) ? first : null;

    private void Enqueue(Place place)
    {
        place.Node ??= _queue.AddLast(place);
        _isBusy = true;
    }

    private void SetParked(Place place, bool isParked)
    {
        _parked += (isParked ? 1 : 0) - (place.IsParked ? 1 : 0);
        place.IsParked = isParked;
    }

    private void Forget(Place place)
    {
        place.LastChange = 0;
        _changing.Remove(place);
        ResumeSoon();
    }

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

                (turn, next.Turn) = (next.Turn!, null);
            }

            turn.SetResult();
        }
    }

    /// <summary>A connection's state in the order, which only <see cref="ArrivalOrder"/> changes.</summary>
    internal sealed class Place(RequestQueue requests)
    {
        /// <summary>Only for the connection's own loop.</summary>
        public bool IsQueued => Node is not null;

        public bool IsBackedUp => requests.IsBackedUp;

        public LinkedListNode<Place>? Node { get; set; }

        public bool IsParked { get; set; }

        public Ordering Ordering { get; set; }

        public TaskCompletionSource? Turn { get; set; }

        /// <summary>The number of the last request for which writes wait; 0 if there is none.</summary>
        public long LastChange { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public long ChangingSince { get; set; }
    }
}
