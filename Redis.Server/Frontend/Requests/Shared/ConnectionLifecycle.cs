namespace Redis.Server.Frontend.Requests;

/// <summary>How far a connection is on the way to its end. It only moves down this list.</summary>
internal enum ConnectionState : byte
{
    Open,

    /// <summary>Like Open, but it ends once it is idle, unless it is a subscriber or a monitor.</summary>
    Retiring,

    /// <summary>Like Retiring, but the node is stopping, and has already paused new requests.</summary>
    Stopping,

    /// <summary>No further request may begin. One that began during the transition is still answered.</summary>
    Quiescing,

    /// <summary>
    /// Like Quiescing, but the client should try another node. Only the replies that <see cref="OutageRules"/> names
    /// are awaited, such as that of a pop.
    /// </summary>
    Dismissed,

    /// <summary>All due replies are written and the stream ends. Input is discarded until the client closes.</summary>
    Lingering,

    /// <summary>The requests in flight are answered, and then the socket is closed.</summary>
    Closing,

    /// <summary>Like Closing, but the replies are dropped.</summary>
    Muted,

    /// <summary>Like Muted, and requests that have not started to run never do.</summary>
    Killed,
}

/// <summary>
/// The state machine of a connection's end. It alone decides when an ending connection stops running requests and
/// sending replies. It also ends the stream, so that no socket closes without a transition. If threads race, the state
/// that is further down the list wins.
/// </summary>
/// <remarks>
/// States may be skipped.
/// The end of the input is a separate flag, because it can come in any state. A client that has closed its sending side
/// may still expect replies to the requests that are buffered here.
/// </remarks>
internal sealed class ConnectionLifecycle(SendQueue output)
{
    private volatile ConnectionState _state;
    private volatile bool _hasInputEnded;
    private volatile bool _isGivenUp;
    private bool _isPresumedGone;

    public ConnectionState State => _state;

    /// <summary>Whether the client has closed its sending side. Its blocking commands then stop waiting.</summary>
    public bool HasInputEnded => _hasInputEnded;

    /// <summary>
    /// Whether the connection comes from the client-side proxy (RAFT.PROXY), which fences its tokens, and continues its
    /// watches and subscriptions at another node. The node then appears as a standalone Redis, and announces a close
    /// that is meant for the client. Where it cannot serve a read or write, it runs no later request and closes the
    /// connection, so that the proxy can resend them in their order.
    /// </summary>
    public bool IsBehindProxy { get; set; }

    /// <summary>Whether the proxy will resend a refused request, and all later ones. Apply thread only.</summary>
    public bool IsLeftToProxy { get; private set; }

    public bool MayBeginRequest => State < ConnectionState.Quiescing;

    /// <summary>False if a blocking command could pop an element that nobody receives. Network thread only.</summary>
    public bool MayBeginBlocking => !_isPresumedGone;

    /// <summary>False once this node has given up on the client, whose writes must not take effect late.</summary>
    public bool MayPropose => !_isGivenUp && State != ConnectionState.Killed;

    public bool SendsReplies => State < ConnectionState.Muted;

    /// <summary>Whether the client cannot be expected to read another reply.</summary>
    public bool IsGone => HasInputEnded || !SendsReplies;

    /// <summary>
    /// Whether the socket goes on receiving after the stream has ended. A request in transit would otherwise reset the
    /// connection, and could discard the last reply.
    /// </summary>
    public bool ReadsAfterEnd => State is ConnectionState.Stopping or ConnectionState.Lingering;

    /// <summary>Enters a state unless it has been reached or passed, and returns whether it did.</summary>
    public bool TryBecome(ConnectionState next)
    {
        for (ConnectionState seen = _state; seen < next; seen = _state)
        {
            if (Interlocked.CompareExchange(ref _state, next, seen) == seen)
                return true;
        }

        return false;
    }

    /// <summary>Enters a state, and ends the stream after the replies that are already queued.</summary>
    public void EndStream(ConnectionState next)
    {
        TryBecome(next);
        output.ShutdownWhenSent();
    }

    /// <summary>Dismisses the client because of an outage. None of its writes goes to a leader any more.</summary>
    public void GiveUp()
    {
        _isGivenUp = true;
        TryBecome(ConnectionState.Dismissed);
    }

    /// <summary>Like <see cref="GiveUp"/>, but the client gets no further reply, as when Redis crashes.</summary>
    public void Abandon()
    {
        _isGivenUp = true;
        EndStream(ConnectionState.Muted);
    }

    /// <summary>Ends the connection once the requests in flight are answered. None of them is redirected.</summary>
    public void LeaveToProxy()
    {
        IsLeftToProxy = true;
        TryBecome(ConnectionState.Closing);
    }

    public void OnInputEnded() => _hasInputEnded = true;

    /// <summary>
    /// Called after a pause, or a wait of at least an election timeout. A client whose input has ended by then has
    /// probably left, and not merely half-closed, so MayBeginBlocking becomes false.
    /// </summary>
    public void OnLongWaitEnded() => _isPresumedGone = IsGone;

    /// <summary>Discards the requests pipelined after a wait, if the client has left during that wait.</summary>
    public void CloseIfGone()
    {
        if (IsGone)
            TryBecome(ConnectionState.Closing);
    }
}
