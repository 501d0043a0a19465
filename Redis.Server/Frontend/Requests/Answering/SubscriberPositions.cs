using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Tells the subscribers behind a proxy how far their messages reach (<see cref="ProxyProtocol.PositionPrefix"/>), so
/// that another node can continue from there. Apply thread only, unless stated otherwise.
/// </summary>
/// <remarks>
/// The proxy holds messages back until their position has arrived. So a client that is owed a position gets it before
/// its next reply, and before its output is flushed.
/// </remarks>
internal sealed class SubscriberPositions(ServerApplyLoop loop, MessageRing ring, IGroupView group)
{
    // The clients that get positions, and the last one that OnSecond has sent.
    private readonly HashSet<RequestQueue> _subscribers = [];
    private MessagePosition _announced;
    private volatile bool _isAnnouncementWanted;

    private MessagePosition Current => ring.PositionAt(loop.AppliedIndex);

    /// <summary>Writes the present position for a subscriber, which gets the later ones too.</summary>
    public void Begin(RequestQueue queue, RespWriter reply)
    {
        _subscribers.Add(queue);
        _isAnnouncementWanted = queue.GetsPositions = true;
        Write(Current, reply);
    }

    public void Write(MessagePosition position, RespWriter reply) =>
        reply.Raw(Encode(position, stackalloc byte[ProxyProtocol.PositionPrefix.Length + ProxyPosition.MaxLength]));

    /// <summary>Sends no further position, because the client may miss messages from here on.</summary>
    public void End(RequestQueue queue)
    {
        _subscribers.Remove(queue);
        queue.GetsPositions = false;
    }

    /// <summary>Called when a message has been queued for a client.</summary>
    public void OnPushed(RequestQueue queue)
    {
        if (queue.GetsPositions)
            queue.OwedPosition = Current;
    }

    public void SendIfOwed(RequestQueue queue)
    {
        if (queue.OwedPosition is not { } position)
            return;

        queue.OwedPosition = null;
        Span<byte> buffer = stackalloc byte[ProxyProtocol.PositionPrefix.Length + ProxyPosition.MaxLength];
        queue.Output.Append(Encode(position, buffer));
    }

    /// <summary>Sends the present position at once, if the client gets positions.</summary>
    public void Send(RequestQueue queue)
    {
        OnPushed(queue);
        SendIfOwed(queue);
        queue.Output.Flush();
    }

    /// <summary>Keeps the positions of quiet subscribers within the reach of other nodes' rings. Thread-safe.</summary>
    public void OnSecond()
    {
        if (!_isAnnouncementWanted)
            return;

        _isAnnouncementWanted = false;
        loop.Post(Announce);
    }

    private void Announce()
    {
        _isAnnouncementWanted = _subscribers.Count > 0;
        if (Current == _announced)
            return;

        _announced = Current;
        foreach (RequestQueue queue in _subscribers)
        {
            if (queue.Subscriber!.Subscriptions.Total > 0)
                Send(queue);
        }
    }

    private ReadOnlySpan<byte> Encode(MessagePosition position, Span<byte> buffer)
    {
        ProxyProtocol.PositionPrefix.CopyTo(buffer);
        int length = ProxyProtocol.PositionPrefix.Length;
        length += new ProxyPosition(group.Self.ClusterHash, position.Index, position.Count).Format(buffer[length..]);
        "\r\n"u8.CopyTo(buffer[length..]);
        return buffer[..(length + "\r\n".Length)];
    }
}
