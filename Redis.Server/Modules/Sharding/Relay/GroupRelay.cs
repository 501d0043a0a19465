using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Relays clients' requests to the leaders of other groups, over one connection for each group. Thread-safe.
/// </summary>
internal sealed class GroupRelay(TransportDialer dial, Func<PeerIdentity> identity, ServerOptions options,
    ShardState shards, RelayPayloads payloads, ServerApplyLoop applyLoop, ForwardingCounters counters, ILogger logger)
    : IDisposable
{
    // Reading from clients pauses while the bytes waiting to be sent to a group exceed this limit.
    private const int MaxWaitingBytes = 32 * 1024 * 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<string, GroupRoute> _routes = [];

    // The requests that Submit is about to send. The list is reused under the lock.
    private readonly List<RelayCandidate> _candidates = [];

    // A link is a connection to one node. A group's route holds the link to its presumed leader. This array also has
    // the links that routes have replaced, which stay open for their outstanding replies.
    private volatile RelayLink[] _links = [];
    private string _lastDialFailure = "";

    /// <summary>Whether requests are routed to the groups that own their keys.</summary>
    public bool IsEnabled => shards.Table is not null && options.Raft.Forwards;

    /// <summary>
    /// The link to a group's leader; null if no node of the group is known. If an address is given, the group's route
    /// is first redirected there, which affects later requests too.
    /// </summary>
    public RelayLink? LinkTo(ShardGroup group, string? address = null)
    {
        lock (_lock)
        {
            if (!_routes.TryGetValue(group.Id, out GroupRoute? route))
            {
                route = NewRoute(group.Id);
                _routes.Add(group.Id, route);
            }

            if (address is not null)
                route.RedirectTo(address);

            return route.LinkTo(group);
        }
    }

    /// <summary>
    /// Submits a client's staged requests. Reads and writes are relayed over the link. This node answers the other
    /// requests itself.
    /// </summary>
    public void Submit(RequestQueue queue, RelayLink link)
    {
        queue.Routing.RelayedAt = Platform.TickCount;

        bool hasLocalRequests = false;
        for (long number = queue.LastPublished + 1; number <= queue.LastStaged; number++)
        {
            ClientRequest request = queue[number];
            if (request.Kind is RequestKind.Read or RequestKind.Write)
            {
                request.MarkRelayed();
            }
            else
            {
                request.Accept();
                hasLocalRequests = true;
            }
        }

        lock (_lock)
        {
            for (long number = queue.LastPublished + 1; number <= queue.LastStaged; number++)
            {
                ClientRequest request = queue[number];
                if (request.State == RequestState.Relayed)
                {
                    byte[]? token = payloads.Prepare(request, queue.ProtocolVersion);
                    _candidates.Add(RelayCandidate.Create(queue, request) with { Token = token });
                    queue.Routing.LastRelayed = number;
                }

                queue.Publish(request);
            }

            link.Send(queue, CollectionsMarshal.AsSpan(_candidates));
            _candidates.Clear();
        }

        link.Flush();
        if (queue.Lifecycle.HasInputEnded)
            link.OnInputEnded(queue); // a blocking command must not wait for a client that has left

        if (hasLocalRequests)
            applyLoop.Add(Work.Advance(queue));

        applyLoop.Signal();
    }

    /// <inheritdoc cref="RelayPayloads.Prepare"/>
    public byte[]? Prepare(RequestQueue queue, ClientRequest request)
    {
        lock (_lock)
            return payloads.Prepare(request, queue.ProtocolVersion);
    }

    /// <summary>Frees the replies that other groups have stored for a client's tokens.</summary>
    public void Release(string user, IReadOnlyList<byte[]> tokens)
    {
        foreach (RelayLink link in _links)
            link.Release(user, tokens);
    }

    /// <summary>Backpressure: completes when all links can take more requests.</summary>
    public Task WaitForCapacityAsync()
    {
        foreach (RelayLink link in _links)
        {
            if (link.QueuedBytes > MaxWaitingBytes)
                return link.WaitUntilEmptyAsync();
        }

        return Task.CompletedTask;
    }

    /// <summary>
    /// Tells the other groups about a disconnect or CLIENT UNBLOCK. Returns true if the client is blocked in any group.
    /// </summary>
    public bool Notify(RequestQueue queue, RelayNote note)
    {
        bool isWaiting = false;
        foreach (RelayLink link in _links)
            isWaiting |= note == RelayNote.End ? link.OnInputEnded(queue) : link.Unblock(queue, note);

        return isWaiting;
    }

    /// <summary>Fails requests that have timed out, and forgets closed links.</summary>
    public void Tick()
    {
        foreach (RelayLink link in _links)
        {
            if (!link.Tick(options.Raft.ForwardingTimeout))
                Forget(link);
        }
    }

    public void Dispose()
    {
        foreach (RelayLink link in _links)
            link.Close();
    }

    /// <summary>
    /// Routes later requests to another node if a refusal shows that the link's node is not the leader.
    /// </summary>
    public void OnReply(RelayLink link, Refusal? refusal)
    {
        // Keep the link after TRYAGAIN: a leader that is transferring leadership is the first to know its successor.
        if (refusal?.Has(RefusalTraits.NodeUnavailable) == true)
        {
            SwitchToNextNode(link);
        }
        else if (refusal?.Address is { } address
            && shards.Table?.GroupAt(link.Address) is { } group && shards.Table.GroupAt(address) == group)
        {
            _ = LinkTo(group, address); // redirects the group's route
        }
    }

    public void OnEnded(RelayLink link)
    {
        SwitchToNextNode(link);
        Forget(link);
    }

    /// <summary>Makes the next request try another node of the link's group.</summary>
    public void SwitchToNextNode(RelayLink link)
    {
        lock (_lock)
        {
            foreach (GroupRoute route in _routes.Values)
                route.Skip(link);
        }
    }

    private void Forget(RelayLink link)
    {
        lock (_lock)
            _links = [.. _links.Where(one => one != link)];
    }

    private GroupRoute NewRoute(string groupId) => new(address => Open(groupId, address), options.Raft);

    /// <summary>Called by a route from within LinkTo, which holds the lock.</summary>
    private RelayLink Open(string groupId, string address)
    {
        RelayLink link = new(groupId, address, DialAsync(groupId, address), applyLoop, counters, this, logger);
        _links = [.. _links, link];
        return link;
    }

    /// <exception cref="IOException">The node is unreachable, or refuses the handshake.</exception>
    private async Task<Transport> DialAsync(string groupId, string address)
    {
        await Platform.Yield(); // the caller holds _lock, so continue outside it
        try
        {
            // This node is no member of that group, so it presents that group's id, and OtherGroup in place of node
            // ids. The id of its own group travels in the address.
            PeerConnection connection = await PeerHandshake.ConnectAsync(dial, address,
                () => identity() with
                {
                    ClusterId = groupId,
                    NodeId = PeerHandshake.OtherGroup,
                    Address = CrossGroupRequests.AddressOf(identity()),
                },
                PeerHandshake.OtherGroup, PeerPurpose.Relay, CancellationToken.None).ConfigureAwait(false);
            _lastDialFailure = "";
            return connection.Transport;
        }
        catch (Exception exception) when (exception is IOException or SocketException or OperationCanceledException
            or ObjectDisposedException)
        {
            if (_lastDialFailure != exception.Message)
            {
                _lastDialFailure = exception.Message; // log each reason once, not for every request
                logger.LogWarning("Cannot forward requests to the leader at {Address}: {Reason}",
                    address, exception.Message);
            }

            throw new IOException(exception.Message, exception);
        }
    }
}
