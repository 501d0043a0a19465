namespace Redis.Server.Proxy;

/// <summary>
/// Limits the sessions that connect at a time. At a move all want to, and a thousand TLS handshakes that share a
/// processor would all time out together.
/// </summary>
internal sealed class DialQueue
{
    private const int MaxDials = 64;

    private readonly HashSet<Session> _dialing = [];
    private readonly HashSet<Session> _queued = [];
    private readonly LinkedList<Session> _order = [];

    /// <summary>If this returns false, the session's Connect is called when it may dial.</summary>
    public bool TryEnter(Session session, bool hasRequests)
    {
        if (_dialing.Count < MaxDials)
            return _dialing.Add(session);

        if (_queued.Add(session))
            _ = hasRequests ? _order.AddFirst(session) : _order.AddLast(session);

        return false;
    }

    /// <summary>Ends the session's dial, if it has one.</summary>
    public void Leave(Session session)
    {
        _dialing.Remove(session);
        while (_dialing.Count < MaxDials && _order.First is { Value: var next })
        {
            _order.RemoveFirst();
            _queued.Remove(next);
            next.Connect();
        }
    }
}
