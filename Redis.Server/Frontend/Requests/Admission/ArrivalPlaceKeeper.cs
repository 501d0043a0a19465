using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Manages one connection's place in the node's <see cref="ArrivalOrder"/>, the queue that keeps other connections from
/// overtaking it while it waits. Network thread only.
/// </summary>
/// <remarks>
/// A connection holds a place only for certain requests. For example, if SUBSCRIBE waits for the reply to HELLO,
/// another client's later PUBLISH must wait too.
/// <para>
/// A place lasts for the handshake, or else for one round trip that begins before the connection's turn. The waits of
/// all connections then overlap. With SUBSCRIBE a, PING and SUBSCRIBE b, the connection takes a new place at the end of
/// the queue when it begins to wait for the first reply, and again for the barrier of PING.
/// </para>
/// </remarks>
internal sealed class ArrivalPlaceKeeper(
    ArrivalOrder order, IGroupView group, ClientConnection client, RequestPipeline pipeline)
{
    private const long NoPosition = 0;

    // The end of the request that waits for a pause or for its turn.
    private long _waitingRequestEnd = NoPosition;

    // The end of the last request for which a place is held.
    private long _heldInputEnd = NoPosition;

    // What the connection has done since it took its place.
    private bool _hasAskedForTurn;
    private bool _hasHeldForRoundTrip;

    private bool _isSubscriptionAtBarrier;
    private Lookahead? _lookahead;

    /// <summary>Whether the latest request is one like BLPOP or WAIT, whose reply may take long.</summary>
    public bool AwaitsSlowReply { get; set; }

    /// <summary>The number of the latest request whose reply needs other nodes, such as a read; 0 if none.</summary>
    public long LastRemoteRequest { get; set; }

    public bool AwaitsRemoteReply => LastRemoteRequest > client.Requests.LastAnswered;

    private bool IsInHandshake => LastRemoteRequest == 0;

    private bool AwaitsRoundTrip => client.WaitsFor == WaitReason.Barrier || AwaitsRemoteReply;

    private bool IsHolding => _heldInputEnd != NoPosition;

    public void OnBatchStarting()
    {
        _waitingRequestEnd = NoPosition;
        _isSubscriptionAtBarrier = false;
    }

    /// <summary>Queues the connection until a pause ends. Requests that the pause allows may overtake it.</summary>
    public void QueueForPause(long requestEnd)
    {
        order.Park(client.Place, pipeline.BytesReceived);
        _waitingRequestEnd = requestEnd;
        RenewPlace(); // all paused connections resume together
    }

    /// <summary>Keeps the place for that barrier, even in an outage, because no write may overtake it.</summary>
    public void OnSubscriptionNeedsBarrier()
    {
        _isSubscriptionAtBarrier = true;
        RenewPlace();
    }

    /// <summary>Returns true if a request may proceed. Otherwise the connection is queued for its turn.</summary>
    public bool TryTakeTurn(Ordering ordering, long requestEnd)
    {
        // Reads and most local commands need no turn even if their connection is queued, so that their round trips
        // begin at once. The order is busy while a connection is queued, or a request such as SUBSCRIBE is pending.
        if (ordering == Ordering.None || !order.IsBusy)
            return true;

        _hasAskedForTurn = true;
        if (order.TryPass(client.Place, ordering, requestEnd, pipeline.BytesReceived))
            return true;

        _waitingRequestEnd = requestEnd;
        return false;
    }

    /// <summary>Keeps or gives up the place, depending on what the connection waits for next.</summary>
    public void OnBatchSubmitted()
    {
        bool mayUsePlace = client.Place.IsQueued || client.WaitsFor != WaitReason.None || IsHolding;
        if (!mayUsePlace)
            return;

        // With too many requests in flight (a full window), it must wait for their replies instead.
        bool staysQueued = _waitingRequestEnd != NoPosition && !pipeline.IsWindowFull;
        if (staysQueued)
        {
            // A place consists of tickets, one for each arrival of input. Those of submitted requests are used up.
            order.DropTicketsBefore(client.Place, _waitingRequestEnd);
        }
        else if (!TryHoldCurrentPlace())
        {
            LeaveQueue();
            HoldNewPlaceIfNeeded();
        }
    }

    /// <summary>Called when more input, perhaps with a SUBSCRIBE, arrives while the connection waits.</summary>
    public void OnReadAhead()
    {
        if (client.Place.IsQueued)
            order.OnReceived(client.Place, pipeline.BytesReceived);
        else
            HoldNewPlaceIfNeeded();
    }

    /// <summary>
    /// A place ends with the requests for which it was first held. Otherwise a long pipeline could delay other clients
    /// indefinitely.
    /// </summary>
    private bool TryHoldCurrentPlace()
    {
        bool hasParsedHeldInput = IsHolding && pipeline.BytesParsed >= _heldInputEnd;
        bool mayBeginRoundTrip = !_hasAskedForTurn && (IsInHandshake || !_hasHeldForRoundTrip);
        bool wouldAddRoundTrip = AwaitsRoundTrip && !mayBeginRoundTrip;
        return client.Place.IsQueued && !hasParsedHeldInput && !wouldAddRoundTrip && TryHoldPlace();
    }

    /// <summary>Joins the end of the queue, if the unread input has a request that must not be overtaken.</summary>
    private void HoldNewPlaceIfNeeded() => _ = TryHoldPlace();

    private void LeaveQueue()
    {
        order.Leave(client.Place);
        _heldInputEnd = NoPosition;
        RenewPlace();

        // Outside the queue, its turn would never come.
        if (client.WaitsFor == WaitReason.Turn)
            client.WaitsFor = WaitReason.Replies;
    }

    private void RenewPlace() => _hasAskedForTurn = _hasHeldForRoundTrip = false;

    private bool TryHoldPlace()
    {
        if (!MayHoldPlace())
            return false;

        if (!IsHolding)
        {
            int length = MeasureInputToHold();
            if (length == 0)
                return false;

            _heldInputEnd = pipeline.BytesParsed + length;
        }

        _hasHeldForRoundTrip |= AwaitsRoundTrip;
        order.Hold(client.Place, pipeline.BytesReceived);
        return true;
    }

    private bool MayHoldPlace()
    {
        if (client.WaitsFor is not (WaitReason.Replies or WaitReason.Barrier))
            return false;

        int unreadBytes = client.Socket.Length;
        if (unreadBytes == 0)
            return false;

        // Other clients wait for a held place.
        bool mayWaitLong = AwaitsSlowReply || pipeline.IsWindowFull || client.Requests.IsBackedUp;
        bool awaitsOtherBarrier = client.WaitsFor == WaitReason.Barrier && !_isSubscriptionAtBarrier;
        if (mayWaitLong || (awaitsOtherBarrier && group.Is(NodeCondition.Overdue)))
            return false;

        return client.Info.ModulePort is null && !pipeline.IsRoutedToOtherGroup;
    }

    /// <summary>
    /// The length of the unread input through its last request such as SUBSCRIBE; 0 if it has none. A new connection's
    /// first writes count too, so that a SET that waits behind HELLO is not overtaken. After the handshake they do
    /// not, because each pipeline of transactions would delay all clients.
    /// </summary>
    private int MeasureInputToHold()
    {
        _lookahead ??= new Lookahead(client);
        return _lookahead.Measure(includesWrites: IsInHandshake);
    }
}
