using System.Globalization;
using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Implements CLIENT TRACKING … REDIRECT when the client that gets the invalidations (the target) is connected to
/// another member. The tracking client's node (the sender) passes them to the target's node (the receiver) over one
/// connection for each receiver (a feed). Apply thread only, unless stated otherwise.
/// </summary>
/// <remarks>
/// A lost invalidation would leave a cache stale for ever, so both ends of a feed watch for failures. While the
/// receiver gets no heartbeats, it repeatedly tells the targets to clear their caches. The sender waits for a slow
/// receiver, and closes the tracking connections only if the feed breaks, overflows or stays stuck for a minute.
/// <para>
/// A request is <c>INVALIDATE feed-id is-first</c>, followed by any number of <c>target count key…</c>. A
/// heartbeat needs none of these. The reply lists the targets that have disconnected. For the target with id 7:
/// <code>
/// 7 2 a b    invalidates the keys a and b
/// 7 0        only announces that this feed serves the target
/// 7 -3       invalidates everything; the tracking client uses RESP3 (-2 for RESP2)
/// </code>
/// The reply to a target's PING must follow the invalidations of all acknowledged writes. So the receiver first
/// requests <c>FLUSH feed-id</c>, to which the sender replies 1 once it has delivered them.
/// </para>
/// </remarks>
internal sealed class InvalidationRelay(ServerApplyLoop applyLoop, NodeClient nodeClient, GroupClients group,
    IReadBarrier readBarrier, ClientRegistry clients, Invalidations invalidations, RaftSection options)
{
    // The estimated bytes that a queued argument takes beyond its contents.
    private const int ArgumentOverhead = 32;
    private const int HeartbeatsPerTimeout = 4;

    // How long a sender waits for a reply. It is not configurable, because the receiver must know the sender's value.
    public const long MaxSilenceMilliseconds = 60_000;

    private static long MaxQueuedBytes =>
        Math.Min(64 << 20, NodeHeap.OfProcess.Bytes / HeapBudget.RelayDivisor);

    private readonly Dictionary<int, OutboundFeed> _outbound = []; // by the receiver's node id
    private readonly InvalidationReceiver _receiver = new(applyLoop, group, clients, invalidations, options);
    private long _nextHeartbeat;

    private long TimeoutMilliseconds => (long)options.ConnectionTimeout.TotalMilliseconds;

    /// <summary>Relays the invalidations of a tracker whose target is a client of the given member.</summary>
    /// <param name="tracker">The tracker.</param>
    /// <param name="member">The target's node.</param>
    /// <param name="done">Called when that node has learned of the target, or when the feed has ended.</param>
    public void Attach(ClientTracker tracker, Member member, Action done)
    {
        Affinity.Require(ThreadRole.Apply);

        OutboundFeed? feed = _outbound.GetValueOrDefault(member.Id);
        if (feed is null)
        {
            // Client ids are unique among nodes and restarts, so one also serves as a feed's id.
            feed = new OutboundFeed(clients.NextId(), member);
            _outbound[member.Id] = feed;
        }

        feed.Targets.Add(tracker.Redirect);
        tracker.Relay = keys => TryQueue(feed, tracker, keys);
        feed.NextCallbacks.Add(_ => done());
        TryQueue(feed, tracker, keys: []); // announces the target
    }

    /// <summary>Handles another member's FLUSH. Replies 0 if the feed is not this node's, or has ended.</summary>
    public LocalResult Flush(ClientConnection peer, ReadOnlySpan<byte> feedId, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!Numbers.TryParseInteger(feedId, out long id) || clients.IsForeign(id))
        {
            reply.Integer(0);
            return LocalResult.Replied;
        }

        readBarrier.BeginAcrossElections(isCaughtUp =>
        {
            invalidations.Broadcast(); // queues the invalidations of BCAST now, not at the end of the batch
            if (isCaughtUp && _outbound.Values.FirstOrDefault(one => one.Id == id) is { } feed)
            {
                feed.NextCallbacks.Add(Answer);
                SendSoon(feed);
            }
            else
            {
                Answer(isDelivered: false);
            }
        });
        return LocalResult.Deferred;

        void Answer(bool isDelivered) => peer.Complete(writer => writer.Integer(isDelivered));
    }

    /// <inheritdoc cref="InvalidationReceiver.Receive"/>
    public void Receive(CommandArgs args, RespWriter reply) => _receiver.Receive(args, reply);

    /// <summary>
    /// Schedules the heartbeats. It runs on the Raft clock's thread, so the numbers of feeds that it reads may be
    /// stale.
    /// </summary>
    public void OnTick()
    {
        if (_outbound.Count + _receiver.FeedCount > 0 && Platform.TickCount >= _nextHeartbeat)
        {
            _nextHeartbeat = Platform.TickCount + (TimeoutMilliseconds / HeartbeatsPerTimeout);
            applyLoop.Post(OnHeartbeat);
        }
    }

    private void OnHeartbeat()
    {
        foreach (OutboundFeed feed in _outbound.Values)
            SendSoon(feed);

        _receiver.ClearCachesOfSilentFeeds();
    }

    /// <summary>
    /// Queues an invalidation. Null keys invalidate everything, and an empty list only announces the target. Returns
    /// false if the target is gone. If the queue overflows, the keys are dropped and Send ends the feed.
    /// </summary>
    private bool TryQueue(OutboundFeed feed, ClientTracker tracker, IReadOnlyList<byte[]>? keys)
    {
        if (!feed.Targets.Contains(tracker.Redirect))
            return false;

        // Two arguments, the target and the count, precede the keys.
        feed.QueuedBytes += (2 * ArgumentOverhead) + (keys?.Sum(static key => key.LongLength + ArgumentOverhead) ?? 0);
        if (feed.QueuedBytes <= MaxQueuedBytes)
        {
            feed.Queued.Add(GroupClients.Digits(tracker.Redirect));
            feed.Queued.Add(GroupClients.Digits(keys?.Count ?? -tracker.Client.ProtocolVersion));
            feed.Queued.AddRange(keys ?? []);
        }

        SendSoon(feed);
        return true;
    }

    private void SendSoon(OutboundFeed feed)
    {
        if (!feed.IsSending)
        {
            feed.IsSending = true;
            applyLoop.Post(() => Send(feed));
        }
    }

    private void Send(OutboundFeed feed)
    {
        if (feed.QueuedBytes > MaxQueuedBytes)
        {
            End(feed);
            return;
        }

        byte[] isFirst = GroupClients.Digits(feed.Connection is null ? 1 : 0);
        List<byte[]> words = [[.. "INVALIDATE"u8], GroupClients.Digits(feed.Id), isFirst, .. feed.Queued];
        feed.Queued = [];
        feed.QueuedBytes = 0;
        feed.InFlightCallbacks = feed.NextCallbacks;
        feed.NextCallbacks = [];
        _ = CallAsync(feed, group.BuildRequest(feed.Member, words));
    }

    private async Task CallAsync(OutboundFeed feed, byte[] request)
    {
        RespReply? reply = null;
        try
        {
            await Platform.Yield(); // dialing must not hold up the apply thread
            using CancellationTokenSource timeout =
                Platform.NewTimeout(TimeSpan.FromMilliseconds(MaxSilenceMilliseconds));
            feed.Connection ??= await nodeClient.ConnectAsync(feed.Member.Address, login: null, timeout.Token)
                .ConfigureAwait(false);
            reply = await feed.Connection.CallAsync(request, timeout.Token).ConfigureAwait(false);
            while (reply.IsError && reply.Text.StartsWith("BUSY", StringComparison.Ordinal)
                && !timeout.IsCancellationRequested)
            {
                await Platform.Delay(options.ReconnectInterval).ConfigureAwait(false);
                reply = await feed.Connection.CallAsync(request, timeout.Token).ConfigureAwait(false);
            }
        }
        catch (IOException)
        {
            // OnReply ends the feed.
        }
        finally
        {
            applyLoop.Post(() => OnReply(feed, reply));
        }
    }

    private void OnReply(OutboundFeed feed, RespReply? reply)
    {
        feed.IsSending = false;
        bool isDelivered = reply is { IsError: false };
        feed.InFlightCallbacks.ForEach(done => done(isDelivered));
        RemoveDisconnectedTargets(feed, reply);
        if (!isDelivered || feed.Targets.Count == 0)
            End(feed);
        else if (feed.QueuedBytes > 0 || feed.NextCallbacks.Count > 0)
            SendSoon(feed);
    }

    private void RemoveDisconnectedTargets(OutboundFeed feed, RespReply? reply)
    {
        HashSet<long> gone = [];
        foreach (RespReply item in reply?.Items ?? [])
        {
            if (long.TryParse(item.Text, CultureInfo.InvariantCulture, out long target) && feed.Targets.Remove(target))
                gone.Add(target);
        }

        foreach (ClientConnection client in ClientsRedirectedTo(gone))
            invalidations.BreakRedirect(client.Requests.Tracking!);
    }

    /// <summary>Ends a feed, and closes the tracking clients that still depend on it.</summary>
    private void End(OutboundFeed feed)
    {
        _outbound.Remove(feed.Member.Id);
        feed.Connection?.Dispose();
        feed.NextCallbacks.ForEach(static done => done(false));
        foreach (ClientConnection client in ClientsRedirectedTo(feed.Targets))
        {
            invalidations.BreakRedirect(client.Requests.Tracking!);
            LocalClient.Of(client).CloseAfterPending();
        }

        feed.Targets.Clear();
    }

    private IEnumerable<ClientConnection> ClientsRedirectedTo(HashSet<long> targets) => targets.Count == 0 ? []
        : clients.All.Where(client => client.Requests.Tracking is { } tracker && targets.Contains(tracker.Redirect));

    /// <summary>The sending end. While a request is in flight, only its task uses the connection.</summary>
    private sealed class OutboundFeed(long id, Member member)
    {
        public long Id => id;

        public Member Member => member;

        public HashSet<long> Targets { get; } = [];

        public List<byte[]> Queued { get; set; } = [];

        public long QueuedBytes { get; set; }

        /// <summary>Whether a Send is posted or its request is in flight. A feed has one request at a time.</summary>
        public bool IsSending { get; set; }

        /// <summary>Callbacks that receive whether the request in flight was delivered.</summary>
        public List<Action<bool>> InFlightCallbacks { get; set; } = [];

        /// <summary>Callbacks that receive whether the next request was delivered.</summary>
        public List<Action<bool>> NextCallbacks { get; set; } = [];

        public RespClient? Connection { get; set; }
    }
}
