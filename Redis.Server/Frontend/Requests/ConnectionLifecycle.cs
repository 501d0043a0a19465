namespace Redis.Server.Frontend.Requests;

/// <summary>How far a connection is on the way to its end. It only moves down this list.</summary>
internal enum ConnectionState : byte
{
    Open,

    /// <summary>Like Open, but it ends once it is idle, unless it is a subscriber or a monitor.</summary>
    Retiring,

    /// <summary>Like Retiring, on a node that stops. That node's pause already holds new requests back.</summary>
    Stopping,

    /// <summary>No request begins any more. One that has just begun is still answered.</summary>
    Quiescing,

    /// <summary>Like Quiescing, but only the requests that <see cref="OutageRules"/> names are awaited.</summary>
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

/// <summary>Why a connection ends. <see cref="ConnectionLifecycle.StateAfter"/> says what follows from each.</summary>
internal enum EndReason : byte
{
    None,
    RoleChanged,

    /// <summary>The client must connect again.</summary>
    Dismissed,

    /// <summary>The same, because this node has long been unable to commit.</summary>
    Outage,
    NodeStopping,

    /// <summary>QUIT, or a CLIENT KILL of the caller itself.</summary>
    Quit,
    ProtocolError,
    InputEnded,
    TooManyClients,
    UserDeleted,

    /// <summary>The socket has failed, or has been served as a link to another node or a replica.</summary>
    Disconnected,
    GroupUnreachable,
    ScriptOverdue,

    /// <summary>CLIENT KILL, or another decision of this node that needs no warning.</summary>
    Killed,
    InputLimit,
    OutputLimit,
    UnreadReplies,
}

/// <summary>
/// The state machine of a connection's end, which alone decides when that end stops requests, and when replies.
/// Any thread may report a reason, so reasons race: one that does not lead to a later state changes nothing.
/// </summary>
/// <remarks>
/// The end of the input is no state, because it can come in any of them, and a client that has closed its sending side
/// may still expect replies to the requests that are buffered here.
/// </remarks>
internal sealed class ConnectionLifecycle
{
    // The state in the low byte, and the reason above it, so that they change together.
    private volatile int _current;
    private volatile bool _hasInputEnded;
    private volatile bool _isGivenUp;
    private bool _isPresumedGone;

    public ConnectionState State => (ConnectionState)(byte)_current;

    public EndReason Reason => (EndReason)(_current >> 8);

    /// <summary>Whether the client has closed its sending side. Its blocking commands then stop waiting.</summary>
    public bool HasInputEnded => _hasInputEnded;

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

    public static ConnectionState StateAfter(EndReason reason) => reason switch
    {
        EndReason.None => ConnectionState.Open,
        EndReason.RoleChanged => ConnectionState.Retiring,
        EndReason.Dismissed or EndReason.Outage => ConnectionState.Dismissed,
        EndReason.NodeStopping => ConnectionState.Stopping,
        EndReason.Quit or EndReason.ProtocolError or EndReason.InputEnded or EndReason.TooManyClients
            or EndReason.UserDeleted => ConnectionState.Closing,
        EndReason.Disconnected or EndReason.GroupUnreachable or EndReason.ScriptOverdue => ConnectionState.Muted,
        _ => ConnectionState.Killed,
    };

    public static bool MayBecome(ConnectionState from, ConnectionState to) => to switch
    {
        ConnectionState.Quiescing => from is ConnectionState.Retiring,
        ConnectionState.Lingering => from is ConnectionState.Quiescing or ConnectionState.Dismissed,
        _ => from < to,
    };

    /// <summary>Enters a state if <see cref="MayBecome"/> allows it, and returns whether it did.</summary>
    public bool TryBecome(ConnectionState next, EndReason reason)
    {
        for (int seen = _current; MayBecome((ConnectionState)(byte)seen, next); seen = _current)
        {
            if (Interlocked.CompareExchange(ref _current, (int)next | ((int)reason << 8), seen) == seen)
                return true;
        }

        return false;
    }

    /// <summary>Enters the state that follows from a reason, and returns whether it did.</summary>
    public bool Enter(EndReason reason)
    {
        if (reason is EndReason.Outage or EndReason.GroupUnreachable or EndReason.ScriptOverdue)
            _isGivenUp = true;

        return TryBecome(StateAfter(reason), reason);
    }

    public void OnInputEnded() => _hasInputEnded = true;

    /// <summary>After a long wait, a client whose input has ended no longer counts as half-closed.</summary>
    public void OnLongWaitEnded() => _isPresumedGone = IsGone;

    /// <summary>Discards the requests pipelined after a wait, if the client has left during that wait.</summary>
    public void CloseIfGone()
    {
        if (IsGone)
            TryBecome(ConnectionState.Closing, EndReason.InputEnded);
    }
}
