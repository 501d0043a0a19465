using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// A waiter is the record of a blocked command, such as BLPOP, in the replicated state. The reconciler proposes the
/// removal of this node's waiters whose clients no longer wait, and retries until they are gone. Apply thread only.
/// </summary>
internal interface IWaiterReconciler
{
    /// <summary>Proposes a waiter's removal, unless such a proposal is already in flight.</summary>
    void Remove(EntryPosition waiter, UnblockReason reason);

    /// <summary>
    /// Schedules a comparison of waiters and clients right after the queued work, instead of at the next periodic
    /// check.
    /// </summary>
    void ReconcileSoon();

    /// <summary>Schedules the claim or release of this node's reservations right after the queued work.</summary>
    void ClaimSoon();

    /// <summary>Whether a claim has been proposed, and its outcome is not known yet.</summary>
    bool IsClaiming { get; }

    /// <summary>Called when a command has blocked and no client of this node waits for it.</summary>
    /// <param name="session">Identifies the run of the node process that proposed the command.</param>
    void OnWaiterWithoutClient(long session);
}

/// <summary>
/// Connects this node's clients that are blocked in a command such as BLPOP with their waiters in the replicated state,
/// and delivers the reply when a waiter is served. A waiter is identified by the log entry of its command. A
/// <see cref="RequestStream"/> is one client's queue of unanswered requests. Apply thread only.
/// </summary>
internal sealed class BlockedRequests : IWaiterReplies
{
    private readonly Dictionary<EntryPosition, RequestStream> _streams = [];
    // The replies to the clients in _streams that have a reservation.
    private readonly Dictionary<EntryPosition, byte[]> _heldReplies = [];
    private readonly IApplyLoop _loop;
    private readonly CommandContext _context;
    private readonly Responder _responder;
    private readonly IRequestHost _host;
    private readonly WaiterRights _rights;

    // A waiter is served in the middle of another client's entry, so it cannot use the engine's reply writer, which
    // holds that client's reply.
    private readonly RespWriter _reply;

    // The client whose reply is being written, between Begin and End.
    private RequestStream? _served;

    public BlockedRequests(
        IApplyLoop loop, CommandContext context, Responder responder, UserDirectory users, IRequestHost host)
    {
        _loop = loop;
        _context = context;
        _responder = responder;
        _host = host;
        _rights = new WaiterRights(context, users, this, host);
        _reply = responder.CreateWriter(canBeDropped: true);
        _reply.MayGrowTo = length => _served?.Client.MayReceive(length) != false;
        context.State.Waiting.Replies = this;
    }

    /// <summary>INFO blocked_clients.</summary>
    public int Count => _streams.Count - _heldReplies.Count;

    /// <summary>The tick count before which nothing is claimed, because this node is about to be removed.</summary>
    public long ClaimsResumeAt { get; set; }

    /// <summary>The blocked clients, by the entries of their commands.</summary>
    public IReadOnlyCollection<KeyValuePair<EntryPosition, RequestStream>> Clients => _streams;

    /// <summary>Set once, before the first entry is applied.</summary>
    public IWaiterReconciler? Reconciler { get; set; }

    /// <summary>Registers a client's oldest unanswered request, which blocked when its entry was applied.</summary>
    public void Add(EntryPosition entry, RequestStream stream, ClientRequest request, ReadOnlyMemory<byte> payload)
    {
        // With sharding, keep the request, so that it can be redirected if its key moves to another shard group.
        request.MarkBlocked(_context.State.Slots is null ? default : payload.ToArray());
        _streams[entry] = stream;
        stream.BlockedEntry = entry;
        if (ReasonToRemove(entry) is { } reason)
            Reconciler?.Remove(entry, reason); // the client left, or was unblocked, before its entry was applied

        _rights.OnBlocked(entry, stream);
    }

    /// <summary>Why a waiter of this node has to be removed; null while its client waits for it.</summary>
    public UnblockReason? ReasonToRemove(EntryPosition waiter)
    {
        if (!_streams.TryGetValue(waiter, out RequestStream? stream))
            return UnblockReason.Disconnected;

        if (stream.IsWithdrawn)
            return UnblockReason.TimedOut;

        // A connected client keeps waiting, unless CLIENT UNBLOCK was called for its oldest unanswered request.
        if (!stream.IsGone)
            return stream.RequestedUnblock.Number == stream.LastAnswered + 1 ? stream.RequestedUnblock.Reason : null;

        stream.HasLeftWhileBlocked = true;
        return UnblockReason.Disconnected;
    }

    /// <summary>
    /// Ends a client's blocking command, because of CLIENT UNBLOCK or a disconnect. Returns false if there is no
    /// command to end. CLIENT UNBLOCK also ends a command whose entry is not applied yet. After a disconnect, such a
    /// command still runs, and its waiter is removed if the command blocks.
    /// </summary>
    public bool Unblock(RequestStream stream, UnblockReason reason)
    {
        if (_heldReplies.Count > 0)
            Reconciler?.ClaimSoon();

        if ((reason == UnblockReason.Disconnected ? stream.BlockedEntry : stream.UnblockableEntry) is not { } entry)
            return false;

        if (reason == UnblockReason.Disconnected)
            stream.HasLeftWhileBlocked = true;
        else
            stream.RequestedUnblock = (stream.LastPublished, reason);

        Reconciler?.Remove(entry, reason);
        return true;
    }

    /// <summary>Ends the client's present and future blocking commands without a result.</summary>
    public void Withdraw(RequestStream stream)
    {
        stream.IsWithdrawn = true;
        Reconciler?.ReconcileSoon();
    }

    /// <summary>Whether the reply to a reservation of this node would reach its client.</summary>
    public ClientPresence PresenceOf(EntryPosition waiter)
    {
        // The reply is missing if the reservation came in a snapshot. The command is then repeated after its release.
        if (!_streams.TryGetValue(waiter, out RequestStream? stream) || stream.IsGone || stream.IsWithdrawn
            || !_heldReplies.ContainsKey(waiter))
        {
            return ClientPresence.Gone;
        }

        ClientPresence presence =
            Platform.TickCount < ClaimsResumeAt ? ClientPresence.Pending : stream.Client.Probe(waiter);
        if (presence == ClientPresence.Gone)
            WithdrawAllOf(stream.Output);

        return presence;
    }

    /// <summary>Holds back the reply that was written since <see cref="Begin"/>.</summary>
    public void OnReserved(BlockedClient waiter)
    {
        if (_served is not { } stream)
        {
            Reconciler?.OnWaiterWithoutClient(waiter.IncarnationId);
            return;
        }

        Reconciler?.ClaimSoon();
        if (_reply.IsDropped)
        {
            End(waiter.Id); // disconnects the client
            return;
        }

        // For CLIENT LIST and CLIENT UNBLOCK, the command has been served.
        _heldReplies[waiter.Id] = _reply.Written.ToArray();
        stream.BlockedEntry = null;
        stream.ForgetEntry(stream.Head!.Number);
        _responder.Invalidations.FlushOwnChanges();
        OnStillBlocked();
    }

    public void OnClaimed(EntryPosition waiter)
    {
        if (_heldReplies.TryGetValue(waiter, out byte[]? reply))
        {
            Begin(waiter).Raw(reply);
            End(waiter);
        }
    }

    /// <summary>Tells a waiter's client, if it is connected here, that the outcome of its command is unknown.</summary>
    public void Abandon(EntryPosition waiter)
    {
        if (_streams.TryGetValue(waiter, out RequestStream? stream))
        {
            stream.HasLeftWhileBlocked |= stream.IsGone;
            Begin(waiter).Error(Errors.NotCommitted);
            End(waiter);
        }
    }

    /// <summary>Returns the writer for a waiter's reply. It is muted if the client is not connected here.</summary>
    public RespWriter Begin(EntryPosition waiter)
    {
        RequestStream? stream = _served = _streams.GetValueOrDefault(waiter);
        _responder.Invalidations.WokenClient = stream?.Client.Subscriber;
        _reply.Clear();
        _reply.IsMuted = stream is null || stream.WantsNoReply;
        _reply.Version = stream?.ProtocolVersion ?? 2;
        return _reply;
    }

    /// <summary>Sends the reply that was written since <see cref="Begin"/>.</summary>
    public void End(EntryPosition waiter)
    {
        if (_streams.Remove(waiter, out RequestStream? stream))
        {
            _heldReplies.Remove(waiter);
            stream.BlockedEntry = null;
            Answer(stream, stream.Head!);
            _responder.Invalidations.FlushOwnChanges();
        }

        OnStillBlocked();
    }

    /// <summary>Ends an attempt to serve a waiter without sending a reply.</summary>
    public void OnStillBlocked()
    {
        _served = null;
        _responder.Invalidations.WokenClient = null;
    }

    /// <summary>Logs that a waiter was rejected because its user has lost the permission.</summary>
    public void OnRefused(BlockedClient waiter)
    {
        if (_streams.TryGetValue(waiter.Id, out RequestStream? stream))
            _rights.LogDenial(stream, waiter);
    }

    /// <summary>
    /// Called when the leader has removed a waiter because it presumed the client's node dead. If the client is still
    /// waiting here, its command is proposed again.
    /// </summary>
    public void OnInterrupted(BlockedClient waiter)
    {
        if (!_streams.TryGetValue(waiter.Id, out RequestStream? stream))
            return;

        if (ReasonToRemove(waiter.Id) is not { } reason)
        {
            _streams.Remove(waiter.Id);
            _heldReplies.Remove(waiter.Id);
            stream.BlockedEntry = null;
            Resume(stream, stream.Head!, waiter);
            return;
        }

        if (reason == UnblockReason.Error)
            Begin(waiter.Id).Error(Errors.Unblocked);
        else
            Begin(waiter.Id).NullArray();

        End(waiter.Id);
    }

    /// <summary>
    /// Called after a snapshot was installed. A waiter that the snapshot lacks was served meanwhile, and its reply is
    /// lost.
    /// </summary>
    public void OnStateReplaced()
    {
        BlockedClients waiters = _context.Databases.Blocked;
        foreach (EntryPosition waiter in _streams.Keys.Where(waiter => waiters.Find(waiter) is null).ToArray())
        {
            if (waiters.Reservations.Find(waiter) is null)
                Abandon(waiter);
        }

        if (waiters.Count > 0 || waiters.Reservations.Count > 0)
            Reconciler?.ReconcileSoon();
    }

    /// <summary>
    /// Called after an election: no waiter is served until its node confirms that the client still waits.
    /// </summary>
    public void OnSuspended() => Reconciler?.ReconcileSoon();

    /// <summary>Withdraws all commands that a silent node has relayed. Each would hold up an element in turn.</summary>
    private void WithdrawAllOf(SendQueue connection)
    {
        foreach (RequestStream stream in _streams.Values.Where(stream => stream.Output == connection))
            Withdraw(stream);
    }

    private void Answer(RequestStream stream, ClientRequest request)
    {
        request.Assert(request.State == RequestState.Blocked, "a waiter answers the request that has blocked");
        if (!request.Payload.IsEmpty && _host.Router?.TryRedirect(stream, _reply.Head, request.Payload) == true)
            return; // its key has moved to another group

        _responder.Finish(stream, request, _reply);
        _loop.Add(Work.Advance(stream));
    }

    /// <summary>
    /// Proposes a blocking command again, after the leader presumed this node dead and removed its waiter.
    /// </summary>
    /// <remarks>
    /// This process may have been suspended, and the client may have disconnected meanwhile. This method therefore
    /// waits for a read barrier before it proposes the command. The wait gives the network thread time to notice the
    /// disconnect. Otherwise the command could pop an element that no client receives.
    /// </remarks>
    private void Resume(RequestStream stream, ClientRequest request, BlockedClient waiter)
    {
        byte[] payload = [.. stream.UserHeader ?? [], .. ResumedPayload.Build(waiter, _context.Version)];
        request.MarkProposed();
        stream.ForgetEntry(request.Number);
        _host.Consensus.ReadBarrierAcrossElections(isCaughtUp =>
        {
            if (isCaughtUp && !stream.IsGone)
            {
                _host.Consensus.ProposeAgain(stream, payload);
                return;
            }

            stream.HasLeftWhileBlocked |= stream.IsGone;
            request.Resolve(stream.IsGone ? stream.NullReply : Admission.NoLeader);
            _responder.Advance(stream, isInline: false);
        });
    }
}
