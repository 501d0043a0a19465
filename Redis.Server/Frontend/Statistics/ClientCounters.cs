namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// Running totals over a node's clients. Libraries send INFO on each new connection, so an INFO that visited the
/// clients would make a crowd cost the square of its size. Thread-safe.
/// </summary>
internal sealed class ClientCounters
{
    // As in Redis, a client counts as active for about half a second, which is divided into slots.
    private const int ActiveSlots = 8;
    private const int SlotMilliseconds = 64;

    private readonly Lock _lock = new();

    // A ring that counts each client in the slot of its last activity.
    private readonly (long Slot, int Clients)[] _activity = new (long, int)[ActiveSlots];
    private long _bytesIn;
    private long _bytesOut;
    private long _reads;
    private long _writes;
    private long _requests;
    private int _subscribed;
    private int _waiting;

    /// <summary>The traffic of all connections, including closed ones.</summary>
    public Traffic Traffic => new(Volatile.Read(ref _bytesIn), Volatile.Read(ref _bytesOut), Volatile.Read(ref _reads),
        Volatile.Read(ref _writes), Volatile.Read(ref _requests));

    public int Subscribed => Volatile.Read(ref _subscribed);

    /// <summary>The clients in WAIT or WAITAOF.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    /// <summary>The clients that have recently sent or received anything.</summary>
    public int Active
    {
        get
        {
            long expired = (Platform.TickCount / SlotMilliseconds) - ActiveSlots;
            lock (_lock)
                return _activity.Sum(one => one.Slot > expired ? one.Clients : 0);
        }
    }

    /// <summary>Apply thread only.</summary>
    public void CountRequest() => _requests++;

    /// <summary>Apply thread only.</summary>
    public void ResetTraffic()
    {
        Volatile.Write(ref _bytesIn, 0);
        Volatile.Write(ref _bytesOut, 0);
        Volatile.Write(ref _reads, 0);
        Volatile.Write(ref _writes, 0);
        Volatile.Write(ref _requests, 0);
    }

    private void AddActive(long slot, int clients)
    {
        ref (long Slot, int Clients) counted = ref _activity[slot % ActiveSlots];
        if (counted.Slot < slot)
            counted = (slot, 0);
        if (counted.Slot == slot)
            counted.Clients += clients;
    }

    /// <summary>What one client adds to the totals.</summary>
    internal sealed class Contribution(ClientCounters totals)
    {
        private const long NoSlot = -1;

        private long _activeSlot = NoSlot;
        private bool _isSubscribed;
        private bool _isWaiting;
        private bool _isWithdrawn;

        public void CountRead(int bytes)
        {
            Interlocked.Add(ref totals._bytesIn, bytes);
            Interlocked.Increment(ref totals._reads);
        }

        public void CountWrite(int bytes)
        {
            Interlocked.Add(ref totals._bytesOut, bytes);
            Interlocked.Increment(ref totals._writes);
        }

        public void OnActive(long now)
        {
            long slot = now / SlotMilliseconds;
            if (slot != _activeSlot)
                MoveTo(slot);
        }

        public void SetSubscribed(bool isSubscribed) => Set(ref _isSubscribed, isSubscribed, ref totals._subscribed);

        public void SetWaiting(bool isWaiting) => Set(ref _isWaiting, isWaiting, ref totals._waiting);

        /// <summary>Stops counting a client that has left, although its last requests may still run.</summary>
        public void Withdraw()
        {
            lock (totals._lock)
            {
                MoveTo(NoSlot);
                SetSubscribed(false);
                SetWaiting(false);
                _isWithdrawn = true;
            }
        }

        private void MoveTo(long slot)
        {
            lock (totals._lock)
            {
                if (_isWithdrawn)
                    return;

                if (_activeSlot != NoSlot)
                    totals.AddActive(_activeSlot, -1);
                if (slot != NoSlot)
                    totals.AddActive(slot, 1);
                _activeSlot = slot;
            }
        }

        private void Set(ref bool flag, bool value, ref int total)
        {
            lock (totals._lock)
            {
                if (_isWithdrawn || flag == value)
                    return;

                flag = value;
                total += value ? 1 : -1;
            }
        }
    }
}
