namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The input of waiting connections, in the order of its arrival. Guarded by the lock of <see cref="ArrivalOrder"/>.
/// </summary>
/// <remarks>
/// The queue holds tickets, each of which covers a connection's input up to a byte offset. A connection is "parked"
/// while it waits for a pause, such as CLIENT PAUSE, to end. It keeps its tickets, but others may overtake it.
/// </remarks>
internal sealed class ArrivalQueue
{
    // Once a waiting connection has this many tickets, further input extends its last ticket.
    private const int MaxTicketsOfPlace = 1024;

    private readonly LinkedList<Ticket> _tickets = [];

    // How many connections have a ticket, and how many of those are parked.
    private int _queuedPlaces;
    private int _parkedPlaces;

    public int Count => _tickets.Count;

    public bool HasParked => _parkedPlaces != 0;

    public Ticket? First => _tickets.First?.Value;

    public Ticket? FirstUnparked() =>
        _parkedPlaces == _queuedPlaces ? null : _tickets.First(static ticket => !ticket.Place.IsParked);

    /// <summary>Makes the connection's tickets cover its input up to this offset.</summary>
    public void Add(ArrivalOrder.Place place, long inputEnd)
    {
        if (place.LastTicket is not { } last)
        {
            _queuedPlaces++;
            AddTicket(place, inputEnd);
            return;
        }

        bool isLastInQueue = last.Next is null;
        if (isLastInQueue || place.Tickets.Count == MaxTicketsOfPlace)
            last.Value.InputEnd = inputEnd;
        else if (last.Value.InputEnd != inputEnd)
            AddTicket(place, inputEnd);
    }

    /// <summary>Drops the connection's tickets that end before this offset, except for its last ticket.</summary>
    public void DropTicketsBefore(ArrivalOrder.Place place, long offset)
    {
        while (place.Tickets.Count > 1 && place.Tickets.Peek().Value.InputEnd < offset)
            _tickets.Remove(place.Tickets.Dequeue());
    }

    public void Remove(ArrivalOrder.Place place)
    {
        Unpark(place);
        if (place.IsQueued)
            _queuedPlaces--;
        while (place.Tickets.TryDequeue(out LinkedListNode<Ticket>? ticket))
            _tickets.Remove(ticket);

        place.LastTicket = null;
    }

    public void Park(ArrivalOrder.Place place)
    {
        if (!place.IsParked)
            _parkedPlaces++;
        place.IsParked = true;
    }

    public void Unpark(ArrivalOrder.Place place)
    {
        if (place.IsParked)
            _parkedPlaces--;
        place.IsParked = false;
    }

    private void AddTicket(ArrivalOrder.Place place, long inputEnd)
    {
        place.LastTicket = _tickets.AddLast(new Ticket(place) { InputEnd = inputEnd });
        place.Tickets.Enqueue(place.LastTicket);
    }

    internal sealed class Ticket(ArrivalOrder.Place place)
    {
        public ArrivalOrder.Place Place => place;

        public long InputEnd { get; set; }
    }
}
