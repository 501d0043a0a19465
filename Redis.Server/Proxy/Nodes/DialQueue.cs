namespace Redis.Server.Proxy;

/// <summary>
/// Limits the clients that connect at a time. At a move all want to, and a thousand TLS handshakes that share a
/// processor would all time out together.
/// </summary>
internal sealed class DialQueue
{
    private const int MaxDials = 64;

    private readonly HashSet<ProxiedClient> _dialing = [];
    private readonly HashSet<ProxiedClient> _queued = [];
    private readonly LinkedList<ProxiedClient> _order = [];

    /// <summary>The clients that dial, or wait to.</summary>
    public int Count => _dialing.Count + _queued.Count;

    /// <summary>If this returns false, the client's Connect is called when it may dial.</summary>
    public bool TryEnter(ProxiedClient proxied, bool hasRequests)
    {
        if (_dialing.Count < MaxDials)
            return _dialing.Add(proxied);

        if (_queued.Add(proxied))
            _ = hasRequests ? _order.AddFirst(proxied) : _order.AddLast(proxied);

        return false;
    }

    /// <summary>Ends the client's dial, if it has one.</summary>
    public void Leave(ProxiedClient proxied)
    {
        _dialing.Remove(proxied);
        while (_dialing.Count < MaxDials && _order.First is { Value: var next })
        {
            _order.RemoveFirst();
            _queued.Remove(next);
            next.Connect();
        }
    }
}
