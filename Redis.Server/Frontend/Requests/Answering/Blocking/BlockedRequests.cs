using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Connects this node's clients that are blocked in a command such as BLPOP with their waiters in the replicated state,
/// and delivers their replies. Apply thread only.
/// </summary>
/// <remarks>
/// An element must not be popped for a client that has left, and only the client's node can know that. So a push
/// normally only "reserves" the element. That node then proposes an entry that "claims" it for the client, or
/// "releases" it.
/// </remarks>
internal sealed class BlockedRequests : IWaiterReplies
{
    private readonly Dictionary<EntryPosition, RequestQueue> _clients = [];

    // The replies that wait until this node has claimed their reserved elements. Their clients stay in _clients.
    private readonly Dictionary<EntryPosition, byte[]> _heldReplies = [];
    private readonly ServerApplyLoop _loop;
    private readonly CommandContext _context;
    private readonly Responder _responder;
    private readonly IGroupView _group;
    private readonly IReadBarrier _readBarrier;
    private readonly IRequestSubmitter _submitter;
    private readonly WaiterRights _rights;

    // A waiter is served in the middle of another client's entry, so it cannot use the engine's reply writer, which
    // holds that client's reply.
    private readonly RespWriter _reply;

    // The client whose reply is being written, between Begin and End.
    private RequestQueue? _servedClient;

    public BlockedRequests(
        ServerApplyLoop loop, CommandContext context, Responder responder, UserDirectory users, IGroupView group,
        IProposer proposer, IReadBarrier readBarrier, IRequestSubmitter submitter, RaftSection options)
    {
        _loop = loop;
        _context = context;
        _responder = responder;
        _group = group;
        _readBarrier = readBarrier;
        _submitter = submitter;
        Reconciler = new WaiterReconciler(loop, group, proposer, context, options);
        _rights = new WaiterRights(context, users, this, proposer);
        users.Changed += _rights.OnUserChanged;
        _reply = responder.CreateWriter(canBeDropped: true);
        _reply.MayGrowTo = length => _servedClient?.Client.MayReceive(length) != false;
        context.State.Waiting.Replies = this;
    }

    /// <summary>INFO blocked_clients. A client whose reply is held counts as served.</summary>
    public int Count => _clients.Count - _heldReplies.Count;

    /// <summary>
    /// The Platform.TickCount until which this node claims no reservation. It is set before the node is removed from
    /// the cluster, because a removed node would not learn whether its claim has committed.
    /// </summary>
    public long ClaimsResumeAt { get; set; }

    /// <summary>The blocked clients, by the entries of their commands.</summary>
    public IReadOnlyCollection<KeyValuePair<EntryPosition, RequestQueue>> Clients => _clients;

    public WaiterReconciler Reconciler { get; }

    /// <summary>Registers a client's oldest unanswered request, which blocked when its entry was applied.</summary>
    public void Add(EntryPosition entry, RequestQueue queue, ClientRequest request, ReadOnlyMemory<byte> payload)
    {
        Affinity.Require(ThreadRole.Apply);

        // With sharding, keep the request, so that it can be redirected if its key moves to another shard group.
        request.MarkBlocked(_context.State.Slots is null ? default : payload.ToArray());
        _clients[entry] = queue;
        queue.Blocking.BlockedEntry = entry;
        if (DecideRemoval(entry) is { } reason)
            Reconciler.Remove(entry, reason); // the client left, or was unblocked, before its entry was applied

        _rights.OnBlocked(entry, queue);
    }

    /// <summary>
    /// Returns why a waiter of this node has to be removed; null while its client waits for it. If the client has left,
    /// this also closes its connection, so that the requests that it has pipelined never run.
    /// </summary>
    public UnblockReason? DecideRemoval(EntryPosition waiter)
    {
        if (!_clients.TryGetValue(waiter, out RequestQueue? queue))
            return UnblockReason.Disconnected;

        // See Withdraw. The waiter ends as if it had timed out, and Responder keeps that reply from the client.
        if (queue.Blocking.IsWithdrawn)
            return UnblockReason.TimedOut;

        // A CLIENT UNBLOCK counts only if it was meant for the blocked request, and not for an earlier one.
        (long targetNumber, UnblockReason reason) = queue.Blocking.RequestedUnblock;
        if (!queue.Lifecycle.IsGone)
        {
            bool isTargetOfClientUnblock = targetNumber == queue.LastAnswered + 1;
            return isTargetOfClientUnblock ? reason : null;
        }

        queue.Lifecycle.CloseIfGone();
        return UnblockReason.Disconnected;
    }

    /// <summary>
    /// Ends a client's blocking command, because of CLIENT UNBLOCK or a disconnect. Returns false if there is no
    /// command to end. CLIENT UNBLOCK also ends a command whose entry is not applied yet. After a disconnect, such a
    /// command still runs, and its waiter is removed if the command blocks.
    /// </summary>
    public bool Unblock(RequestQueue queue, UnblockReason reason)
    {
        Affinity.Require(ThreadRole.Apply);

        // This client may have left while its reply is held. ClaimSoon then releases its reservation.
        bool hasUnclaimedReservations = _heldReplies.Count > 0;
        if (hasUnclaimedReservations)
            Reconciler.ClaimSoon();

        return reason == UnblockReason.Disconnected ? UnblockDisconnected(queue) : UnblockOnRequest(queue, reason);
    }

    private bool UnblockDisconnected(RequestQueue queue)
    {
        if (queue.Blocking.BlockedEntry is not { } entry)
            return false;
        queue.Lifecycle.CloseIfGone();
        Reconciler.Remove(entry, UnblockReason.Disconnected);
        return true;
    }

    private bool UnblockOnRequest(RequestQueue queue, UnblockReason reason)
    {
        if (queue.EntryToUnblock is { } entry)
        {
            queue.Blocking.RequestedUnblock = (queue.LastPublished, reason);
            Reconciler.Remove(entry, reason);
            return true;
        }

        if (queue.Newest is not { MayBlock: true, State: RequestState.Proposed } proposed)
            return false;

        // The command is on its way to a leader. Add removes its waiter if it blocks.
        queue.Blocking.RequestedUnblock = (proposed.Number, reason);
        return true;
    }

    /// <summary>
    /// Ends the client's present and future blocking commands without a result, so that they are sent again elsewhere.
    /// </summary>
    public void Withdraw(RequestQueue queue)
    {
        Affinity.Require(ThreadRole.Apply);
        queue.Blocking.IsWithdrawn = true;
        Reconciler.ReconcileSoon();
    }

    /// <summary>
    /// Whether the reply to a reservation of this node would reach its client. For a relayed command, this probes the
    /// relaying node. If that node is gone, all commands of its connection are withdrawn.
    /// </summary>
    public ClientPresence ProbeClient(EntryPosition waiter)
    {
        // The reply is missing if the reservation came in a snapshot. The command is then repeated after its release.
        if (!_clients.TryGetValue(waiter, out RequestQueue? queue) || !_heldReplies.ContainsKey(waiter))
            return ClientPresence.Gone;
        if (queue.Lifecycle.IsGone || queue.Blocking.IsWithdrawn)
            return ClientPresence.Gone;

        ClientPresence presence =
            Platform.TickCount < ClaimsResumeAt ? ClientPresence.Pending : queue.Client.Probe(waiter);
        if (presence == ClientPresence.Gone)
            WithdrawAllOf(queue.Output);

        return presence;
    }

    /// <summary>Holds back the reply that was written since <see cref="Begin"/>.</summary>
    public void OnReserved(BlockedClient waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (_servedClient is not { } queue)
        {
            // IncarnationId names the node, and the run of its process, that proposed the command. If that is this
            // node, the client is gone, and the reconciler cleans up. Other nodes' waiters are ignored.
            Reconciler.OnWaiterWithoutClient(waiter.IncarnationId);
            return;
        }

        Reconciler.ClaimSoon();
        if (_reply.IsDropped)
        {
            End(waiter.Id); // the reply was too long, so this disconnects the client
            return;
        }

        _heldReplies[waiter.Id] = _reply.Written.ToArray();

        // For CLIENT LIST and CLIENT UNBLOCK, the command has been served.
        queue.Blocking.BlockedEntry = null;
        queue.Blocking.ForgetProposed(queue.Head!.Number);
        _responder.Invalidations.FlushOwnChanges();
        ForgetServedClient();
    }

    /// <summary>Called on each node when a claim is applied, which makes the pop final.</summary>
    public void OnClaimed(Reservation reservation)
    {
        Affinity.Require(ThreadRole.Apply);

        // Only the client's node holds the reply. The others record the claim, in case that node gets a snapshot in
        // place of this entry.
        if (!TrySendHeldReply(reservation.Waiter.Id))
            PopReplies.Of(_context).AddClaim(reservation.Waiter);
    }

    /// <summary>Tells a waiter's client, if it is connected here, that the outcome of its command is unknown.</summary>
    public void Abandon(EntryPosition waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (_clients.TryGetValue(waiter, out RequestQueue? queue))
        {
            queue.Lifecycle.CloseIfGone();
            queue.Head!.Refusal = Refusal.InDoubt;
            Begin(waiter).Error(Refusal.InDoubt.Text);
            End(waiter);
        }
    }

    /// <summary>Returns the writer for a waiter's reply. It is muted if the client is not connected here.</summary>
    public RespWriter Begin(EntryPosition waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        RequestQueue? queue = _clients.GetValueOrDefault(waiter);
        _servedClient = queue;

        // For CLIENT TRACKING, the following changes are the woken client's own. Its invalidations for them are
        // deferred until FlushOwnChanges.
        _responder.Invalidations.WokenClient = queue?.Client.Subscriber;
        _reply.Clear();
        _reply.IsMuted = queue is null || queue.WantsNoReply;
        _reply.Version = queue?.ProtocolVersion ?? 2;
        return _reply;
    }

    /// <summary>Sends the reply that was written since <see cref="Begin"/>.</summary>
    public void End(EntryPosition waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (_clients.Remove(waiter, out RequestQueue? queue))
        {
            _heldReplies.Remove(waiter);
            queue.Blocking.BlockedEntry = null;
            Answer(queue, queue.Head!);
            _responder.Invalidations.FlushOwnChanges();
        }

        ForgetServedClient();
    }

    /// <summary>Called after Begin if the waiter could not be served. Nothing is sent.</summary>
    public void OnStillBlocked() => ForgetServedClient();

    private void ForgetServedClient()
    {
        Affinity.Require(ThreadRole.Apply);
        _servedClient = null;
        _responder.Invalidations.WokenClient = null;
    }

    /// <summary>Logs that a waiter was rejected because its user has lost the permission.</summary>
    public void OnRefused(BlockedClient waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (_clients.TryGetValue(waiter.Id, out RequestQueue? queue))
            _rights.LogDenial(queue, waiter);
    }

    /// <summary>
    /// Called when a waiter was removed without a reply: the leader presumed its node dead, or its reservation was
    /// released. If the client is still waiting here, its command is proposed again.
    /// </summary>
    public void OnInterrupted(BlockedClient waiter)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!_clients.TryGetValue(waiter.Id, out RequestQueue? queue))
            return;

        if (DecideRemoval(waiter.Id) is { } reason)
        {
            SendUnblockedReply(waiter.Id, reason);
            return;
        }

        _clients.Remove(waiter.Id);
        _heldReplies.Remove(waiter.Id);
        queue.Blocking.BlockedEntry = null;
        ProposeAgain(queue, queue.Head!, waiter);
    }

    private void SendUnblockedReply(EntryPosition waiter, UnblockReason reason)
    {
        if (reason == UnblockReason.Error)
            Begin(waiter).Error(ProxyProtocol.Unblocked);
        else
            Begin(waiter).NullArray();

        End(waiter);
    }

    /// <summary>
    /// Called after a snapshot was installed. A waiter that no longer waits in it was served or has ended. Its outcome
    /// is unknown, unless the snapshot has its claim or its reservation.
    /// </summary>
    public void OnStateReplaced()
    {
        BlockedClients waiters = _context.Databases.Blocked;
        foreach (EntryPosition waiter in _clients.Keys.Where(waiter => waiters.Find(waiter) is null).ToArray())
        {
            if (PopReplies.Of(_context).WasClaimed(waiter) && TrySendHeldReply(waiter))
                continue;

            bool isStillReserved = waiters.Reservations.Find(waiter) is not null;
            if (!isStillReserved)
                Abandon(waiter);
        }

        if (waiters.Count > 0 || waiters.Reservations.Count > 0)
            Reconciler.ReconcileSoon();
    }

    /// <summary>
    /// Called after an election: no waiter is served until its node confirms that the client still waits.
    /// </summary>
    public void OnSuspended() => Reconciler.ReconcileSoon();

    private bool TrySendHeldReply(EntryPosition waiter)
    {
        if (!_heldReplies.TryGetValue(waiter, out byte[]? reply))
            return false;

        Begin(waiter).Raw(reply);
        End(waiter);
        return true;
    }

    /// <summary>
    /// Withdraws all commands that a silent node has relayed on this connection. Otherwise an element would be reserved
    /// for each of them in turn, and be delayed each time.
    /// </summary>
    private void WithdrawAllOf(SendQueue connection)
    {
        foreach (RequestQueue queue in _clients.Values.Where(queue => queue.Output == connection))
            Withdraw(queue);
    }

    private void Answer(RequestQueue queue, ClientRequest request)
    {
        request.Assert(request.State == RequestState.Blocked, "a waiter answers the request that has blocked");
        bool isKeptForRedirect = !request.Payload.IsEmpty;
        if (isKeptForRedirect && _loop.Router?.TryRedirect(queue, _reply.Head, request.Payload) == true)
            return; // its key has moved to another group

        _responder.Finish(queue, request, _reply);
        _loop.Add(Work.Advance(queue));
    }

    /// <summary>Proposes a blocking command again, after its waiter was interrupted.</summary>
    private void ProposeAgain(RequestQueue queue, ClientRequest request, BlockedClient waiter)
    {
        byte[] payload = ResumedPayload.Build(waiter, new RequestHeaders
        {
            User = UserPayload.WithoutPassword(queue.UserHeader),
            IsResp3 = queue.IsResp3Pop(request),
        });
        request.MarkProposed();
        queue.Blocking.ForgetProposed(request.Number);
        ProposeAfterBarrier(queue, request, payload);
    }

    /// <summary>
    /// This process may have been suspended, and the client may have disconnected meanwhile. This method therefore
    /// waits for a read barrier before it proposes the command. The wait gives the network thread time to notice the
    /// disconnect. Otherwise the command could pop an element that no client receives.
    /// </summary>
    private void ProposeAfterBarrier(RequestQueue queue, ClientRequest request, byte[] payload)
    {
        _readBarrier.BeginAcrossElections(OnBarrierEnded);

        void OnBarrierEnded(bool isCaughtUp)
        {
            if (isCaughtUp && !queue.Lifecycle.IsGone)
            {
                _submitter.ProposeAgain(queue, payload);
                return;
            }

            // A barrier fails after one timeout, but a blocked command waits longer in an outage, so try again. A
            // command that another node has relayed fails now, because that node can try another member.
            if (!queue.Client.IsRelayed && OutageRules.MayRepeatRead(queue, _group))
            {
                _readBarrier.BeginAcrossElections(OnBarrierEnded);
                return;
            }

            queue.Lifecycle.CloseIfGone();

            // A client that has left gets the reply of a timeout. For any other, Resolve takes the empty reply to mean
            // that the command has reached no leader.
            queue.Resolve(request.Number, queue.Lifecycle.IsGone ? queue.NullReply : []);
            _responder.Advance(queue, isInline: false);
        }
    }
}
