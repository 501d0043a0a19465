using System.Text;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Turns a connection's input into batches, so that pipelined requests are submitted together. It parses each request,
/// and the <see cref="Gate"/> checks it (arity, login, permissions, memory) and calls back to stage it, which adds it
/// to the batch. A batch ends early when the next request has to wait (<see cref="WaitReason"/>). Network thread only.
/// </summary>
internal sealed class RequestPipeline
{
    // If a client's requests in flight exceed this many bytes, its next request waits until they are answered.
    // Another client's write waits behind them in the log, and Raft by default sends no more in one round trip.
    private const long MaxInFlightBytes = 4 * 1024 * 1024;

    // Under backpressure, an incomplete request is read up to this length. Handshakes and health checks are shorter.
    private const int MaxInputUnderBackpressure = 16 * 1024;

    private readonly PipelineContext _node;
    private readonly ClientConnection _client;
    private readonly ClientSocket _socket;
    private readonly RequestQueue _requests;
    private readonly Gate _gate;
    private readonly UserHeaders _userHeaders;
    private readonly ArrivalPlaceKeeper _arrival;
    private readonly RequestParser _parser = new();
    private RequestWindow _window = new();

    // Decides which shard group serves each request; null without sharding.
    private IConnectionRoute? _route;
    private long _bytesParsed;
    private long _bytesParsedAtLastDrain;
    private bool _batchHasWrite;

    // The number of the latest request that changes subscriptions (see HoldBackAllButSubscriptions).
    private long _lastSubscription;

    // An earlier such request, and where it began. Once it is answered, the input before it is no longer in flight.
    private (long Number, long BytesParsed) _checkpoint;

    // Later writes must wait until the request with this number is answered (see HoldBackWrites).
    private long _writesWaitFor;

    // The numbers of the latest WATCH, and of the latest write other than a read that goes through the log.
    private long _lastWatch;
    private long _lastWrite;

    // The client's AsOf while a request without a token is being staged; otherwise null.
    private byte[]? _asOf;

    public RequestPipeline(PipelineContext node, ClientConnection client)
    {
        _node = node;
        _client = client;
        _socket = client.Socket;
        _requests = client.Requests;
        Transactions = new TransactionControl(node, client, this);
        _gate = new Gate(node, client, this);
        _userHeaders = new UserHeaders(node.Group, node.Status, node.Users);
        _arrival = new ArrivalPlaceKeeper(node.Clients.Order, node.Group, client, this);
        _parser.MaxBulkLength = node.Options.ProtoMaxBulkLength;
    }

    /// <summary>The minimum length of the incomplete request in the input.</summary>
    public int NeededBytes => _parser.MinRequestLength;

    public bool IsAuthenticated => _parser.IsAuthenticated;

    public TransactionControl Transactions { get; }

    /// <summary>The handshake that has turned the connection into a link from another node.</summary>
    public InboundPeer? Peer { get; set; }

    /// <summary>
    /// Whether backpressure stops reading from this connection, because it writes, has an open transaction, relays to
    /// another shard group or has much unparsed input. Other connections are still read: one may be a new link from
    /// another node, which the backlog of writes needs in order to commit.
    /// </summary>
    public bool AddsToBacklog => _batchHasWrite || IsRoutedToOtherGroup || _client.Transaction.IsOpen
        || _socket.Length > MaxInputUnderBackpressure;

    /// <summary>Whether the latest request goes to another shard group.</summary>
    public bool IsRoutedToOtherGroup => _route is { IsRemote: true };

    /// <summary>For the request that is staged next, whose slot revision depends on the requests before it.</summary>
    public HeaderRules NextHeaderRules => new(_node, _client,
        _route is not null && _client.Lifecycle.IsBehindProxy && _arrival.AwaitsRemoteReply ? _route.SlotRevision : 0);

    /// <summary>Whether the latest WATCH or EXEC goes to a different shard group than the watched keys.</summary>
    public bool IsCrossShard => _requests.Watches is not null && _route is { IsCrossShard: true };

    public PipeliningRules Rules => new(_node, _client);

    public bool HoldsBackWrites => _writesWaitFor > _requests.LastAnswered;

    public bool HasUnansweredWrite => _lastWrite > _requests.LastAnswered;

    public bool MustWait => _client.WaitsFor != WaitReason.None || IsWindowFull;

    /// <summary>Which pause it is, while the connection waits for one.</summary>
    public PauseReason PausedBy { get; private set; }

    /// <summary>Whether so much is in flight that the next batch must wait for the replies.</summary>
    public bool IsWindowFull => _requests.InFlight > (AwaitsSubscription ? RequestWindow.MaxSize : _window.Size)
        || _bytesParsed - _bytesParsedAtLastDrain > MaxInFlightBytes;

    /// <summary>Where the unread input begins, in bytes from the connection's start.</summary>
    public long BytesParsed => _bytesParsed;

    /// <summary>Where the input ends, in bytes from the connection's start.</summary>
    public long BytesReceived => _bytesParsed + _socket.Length;

    /// <summary>
    /// Whether a change of subscriptions is unanswered. Only more of them can follow it. They get the largest window,
    /// because a connection that waits for its replies loses its place in the ArrivalOrder.
    /// </summary>
    private bool AwaitsSubscription => _lastSubscription > _requests.LastAnswered;

    /// <summary>Whether the next request may have been sent before a freeze (<see cref="FreezeDetector"/>).</summary>
    public bool MayPrecedeFreeze => _node.Group.Is(NodeCondition.Waking) || _bytesParsed < _client.OutdatedInputEnd;

    /// <summary>
    /// Stages and submits the next batch. Returns true if it has run out of complete requests, and false if the batch
    /// has ended for another reason, so that the input may have more.
    /// </summary>
    public bool SubmitBatch()
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Network);
        _batchHasWrite = false;
        _arrival.OnBatchStarting();
        bool needsInput = StageBatch();
        if (Peer is null)
            _gate.LoginGuard.OnBatchStaged(_batchHasWrite);

        if (_requests.StagedCount > 0)
            Submit();

        _arrival.OnBatchSubmitted();
        return needsInput;
    }

    /// <summary>Called when more input arrives while the connection waits.</summary>
    public void OnReadAhead() => _arrival.OnReadAhead();

    /// <summary>Adds a request, or its error reply, to the batch after the <see cref="Gate"/> has checked it.</summary>
    public ClientRequest Stage(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        Affinity.Require(ThreadRole.Network);
        if (kind is RequestKind.Local or RequestKind.Reply)
            return _requests.Stage(kind, command, bytes);

        // Even a write is only a read of an earlier state, which the engine refuses.
        if (_asOf is not null)
            kind = RequestKind.Read;

        if (kind == RequestKind.Write)
        {
            _batchHasWrite = true;
            _lastWrite = _requests.LastStaged + 1;
        }

        // From now on, this connection's unread writes hold no place in the ArrivalOrder.
        _arrival.LastRemoteRequest = _requests.LastStaged + 1;
        ClientRequest request = _requests.Stage(kind, command, bytes);
        ref RequestHeaders headers = ref request.Headers;
        headers.Database = _client.NextDatabase;
        if (_asOf is not null)
            headers.AsOf = _asOf;

        if (_client.IsAsking)
        {
            _client.IsAsking = false; // ASKING counts for one request or transaction
            headers.IsAsking = _node.Hooks.Topology is not null;
        }

        // The nodes' own writes need no permission of the ACL user.
        if (kind == RequestKind.Write && command is not null
            && _client.Info.PeerUser?.Rights.Selectors[0].Commands.Has(command) == true)
        {
            headers.User = null;
        }

        return request;
    }

    /// <summary>Stages a command that may block. No later request is staged until it is answered.</summary>
    public void StageBlocking(Command command, ReadOnlyMemory<byte> bytes)
    {
        // If the client is presumed gone, a popped element could be lost. An empty reply, which sends no bytes, takes
        // the command's place, and the connection closes.
        if (!_client.Lifecycle.MayBeginBlocking)
        {
            Stage(RequestKind.Reply, command: null, bytes: default);
            _client.End(ConnectionState.Closing);
            return;
        }

        Stage(RequestKind.Write, command, bytes).MayBlock = true;
        DrainAfterThis();
    }

    /// <summary>Makes the latest staged request, a local command, wait for the read index of its batch.</summary>
    public void RequestReadIndex()
    {
        _requests[_requests.LastStaged].Barrier = BarrierInFlight.Requested;
        _arrival.LastRemoteRequest = _requests.LastStaged;
    }

    /// <summary>Stages a read as a write, which does not count for <see cref="HasUnansweredWrite"/>.</summary>
    public void StageLoggedRead(Command command, ReadOnlyMemory<byte> bytes)
    {
        long lastWrite = _lastWrite;
        Stage(RequestKind.Write, command, bytes);
        _lastWrite = lastWrite;
    }

    public void StageWatch(Command watch, ReadOnlyMemory<byte> bytes)
    {
        WatchSet watches = _requests.Watches ??= new WatchSet();
        watches.OnWatchSent(); // the WATCH counts as failed until its read has succeeded
        ClientRequest request = Stage(RequestKind.Read, watch, bytes);
        request.WatchesToExtend = watches;
        if (_client.Lifecycle.IsBehindProxy)
            request.Headers.AsOf ??= AsOfPayload.Present;

        _lastWatch = _requests.LastStaged;
    }

    /// <summary>Stages EXEC, DISCARD or UNWATCH, and moves the client's watched keys to that request.</summary>
    public ClientRequest StageEndOfWatch(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        ClientRequest request = Stage(kind, command, bytes);
        request.Watches = _requests.Watches;
        _requests.Watches = null;
        return request;
    }

    /// <summary>
    /// Makes later requests wait for the reply to the latest staged request, because that request may change their
    /// meaning, as AUTH does.
    /// </summary>
    public void DrainAfterThis()
    {
        _client.WaitsFor = WaitReason.Replies;
        if (_requests.StagedCount > 0)
            _requests[_requests.LastStaged].IsFollowedByDrain = true;
    }

    /// <summary>
    /// Holds back later writes until the latest staged request is answered, because it may yet need an entry, which
    /// they must not overtake. Later reads can still be staged.
    /// </summary>
    public void HoldBackWrites() => _writesWaitFor = _requests.LastStaged;

    /// <summary>
    /// Like <see cref="DrainAfterThis"/>, for a request that changes subscriptions. More such requests can still be
    /// staged.
    /// </summary>
    public void HoldBackAllButSubscriptions()
    {
        _lastSubscription = _requests.LastStaged;
        if (_checkpoint.Number <= _requests.LastAnswered)
        {
            _bytesParsedAtLastDrain = Math.Max(_bytesParsedAtLastDrain, _checkpoint.BytesParsed);
            _checkpoint = (_lastSubscription, _bytesParsed);
        }
    }

    /// <summary>Called when all requests are answered, after a wait for them.</summary>
    public void OnDrained()
    {
        _client.NextDatabase = _requests.Database; // SELECT in a transaction, or RESET, may have changed it
        _bytesParsedAtLastDrain = _bytesParsed;
        _arrival.AwaitsSlowReply = false;
        Transactions.OnDrained();
        _window.OnDrained(_requests.LastAnswered, _requests.RunningNanoseconds, _socket.Output.BytesAppended);
    }

    /// <summary>Waits for the barrier at which the Gate has stopped the next request.</summary>
    public Task WaitForBarrierAsync()
    {
        if (_gate.UnblockBarrier.HasTarget)
            return _gate.UnblockBarrier.WaitAsync();

        // A client gets invalidations if others redirect theirs to it, or if it tracks keys without REDIRECT.
        bool getsInvalidations = _client.FetchInvalidationsAsync is not null || _requests.Tracking is { Redirect: 0 };
        if (getsInvalidations)
            return WaitForInvalidationsAsync();

        return _gate.Barrier.WaitAsync(BytesReceived);
    }

    /// <summary>
    /// Waits for the barrier and for other nodes' invalidations. If the barrier fails, the client may have missed an
    /// invalidation, and is told to flush its cache.
    /// </summary>
    private async Task WaitForInvalidationsAsync()
    {
        Task fetched = _client.FetchInvalidationsAsync?.Invoke() ?? Task.CompletedTask;
        if (!await _gate.Barrier.WaitAsync(BytesReceived).ConfigureAwait(false))
            _client.InvalidateCacheSoon();

        await fetched.ConfigureAwait(false);
    }

    private void Submit()
    {
        if (_node.Meter.ReplyLatency.IsDue)
            _client.BeginTiming(_requests[_requests.LastStaged]);

        // Reads and writes get this error if the leader would not accept the client's credentials; normally null.
        _requests.LoginRefusal = _node.Logins.CheckLeaderPassword(_client.Info);
        bool pipelinesSubscription = _lastSubscription > _requests.LastPublished && _requests.InFlight > 0;
        if (_route is { IsRemote: true })
            _route.Submit();
        else
            _node.Submitter.Submit(_requests);

        // Later writes wait for its report, so that must not wait for the replies before it.
        if (pipelinesSubscription && _client.Info.ModulePort is null)
            _node.Subscriptions.AddPipelinedSoon(_client);

        IGroupView group = _node.Group;
        if (_client.Place.BlocksWrites && group.Is(NodeCondition.NoLeader) && !group.Is(NodeCondition.NotUp))
            _node.Subscriptions.AwaitReportAttempt();
    }

    private void RefreshUserAndRoute()
    {
        _gate.LoginGuard.OnBatchStarting(_bytesParsed);
        SetUserHeader();
        _client.Info.Logins.LogOutIfLockedOut();
        _parser.IsAuthenticated = _gate.IsLoggedIn;
        _route = _node.Hooks.Router?.RouteOf(_client);
        _gate.ForgetCachedChecks();
    }

    /// <summary>
    /// Stages requests until the batch must end. Returns true if it has run out of complete requests.
    /// </summary>
    private bool StageBatch()
    {
        RefreshUserAndRoute();
        bool mayHaveToWait = MayHaveToWait();
        while (_requests.StagedCount < (AwaitsSubscription ? RequestWindow.MaxBatch : _window.BatchSize))
        {
            CloseIfUserIsDeleted();
            if (!_client.Lifecycle.MayBeginRequest)
            {
                _socket.Clear();
                return true;
            }

            ReadOnlyMemory<byte> input = _socket.Unread;
            ReadOnlySpan<byte> bytes = input.Span;
            ParseStatus status = _parser.Parse(bytes, out int length);
            if (status != ParseStatus.Complete)
            {
                EndIfInputIsInvalid(status, input.Length);
                return true;
            }

            bool endsBatch = false;
            if (_parser.Count > 0)
            {
                // An inline command is converted to a RESP array, which is the form that the log stores.
                CommandArgs args = _parser.Args(_parser.Frame(bytes, length));
                ReadOnlyMemory<byte> frame = _parser.WasInline ? args.Frame.ToArray() : input[..length];
                UnwrappedRequest request = new(_client.Commands, args, frame);

                // Another node's login, as the connection's first request, ends the batch because it changes the user.
                // Otherwise try the fast path for commands such as GET and SET, unless requests may have to wait.
                if (_bytesParsed == 0 && _node.Peers.TryAnswerLogin(_client, request.Outermost, args, bytes[length..]))
                {
                    endsBatch = true;
                }
                else if (mayHaveToWait || !_gate.TryStagePlain(request))
                {
                    // A request that must wait is not consumed, so the next batch parses it again.
                    if (!TryStageWithAllChecks(request, _bytesParsed + length))
                        return false;

                    mayHaveToWait = MayHaveToWait();
                    endsBatch = _client.WaitsFor != WaitReason.None || Peer is not null;
                }
            }

            _socket.Consume(length);
            _bytesParsed += length;

            // Here the request is consumed, so the next batch begins after it.
            if (endsBatch)
                return false;
        }

        return false;
    }

    /// <summary>Later requests would otherwise run with the deleted user's rights, or as the default user.</summary>
    private void CloseIfUserIsDeleted()
    {
        if (_client.Info.User.IsDeleted)
            _client.Lifecycle.TryBecome(ConnectionState.Closing);
    }

    /// <summary>Ends the connection after a protocol error, or if its incomplete request is too long.</summary>
    private void EndIfInputIsInvalid(ParseStatus status, int inputLength)
    {
        if (status == ParseStatus.Error)
        {
            Stage(RequestKind.Reply, command: null, Encoding.Latin1.GetBytes($"-{_parser.Error}\r\n"));
            _client.End(ConnectionState.Closing);
        }
        else if (inputLength > _node.Options.ClientQueryBufferLimit)
        {
            _client.KillAtLimit(isOutput: false);
        }
    }

    /// <summary>
    /// Whether a request may have to wait: for routing, for an earlier request, or for a pause. RAFT.ASOF needs the
    /// slow path too.
    /// </summary>
    private bool MayHaveToWait() =>
        _route is not null || Math.Max(_writesWaitFor, _lastSubscription) > _requests.LastAnswered
        || _node.Clients.Order.IsAnyPauseActive || _node.Clients.Order.IsBusy || _client.AsOf is not null;

    /// <summary>
    /// Stages a request with all checks. Returns false if the request has to wait; it then stays in the input and is
    /// parsed again later.
    /// </summary>
    private bool TryStageWithAllChecks(in UnwrappedRequest request, long endInInput)
    {
        bool hasToken = OnceRules.HasToken(_client, request);
        if (hasToken && MayPrecedeFreeze)
        {
            _client.End(ConnectionState.Closing);
            return true;
        }

        Command? command = request.Command;
        Ordering ordering = _gate.Waits.OrderingOf(command);
        _gate.Barrier.RequestEnd = endInInput; // shows the gate whether an earlier barrier covers this request
        WaitReason reason = NeedsEarlierReply(command, request.Args) ? WaitReason.Replies : Admit(request, endInInput);
        if (reason == WaitReason.None)
            reason = TakeTurn(command, request.Args, ordering, endInInput);
        if (reason == WaitReason.None)
        {
            _asOf = hasToken ? null : _client.AsOf;
            reason = _gate.Stage(request);
            _asOf = null;
        }

        if (reason != WaitReason.None)
        {
            _client.WaitsFor = reason;
            return false;
        }

        // While the connection waits for a reply that is not prompt, such as BLPOP's, its unread requests hold no place
        // in the ArrivalOrder. Other clients would otherwise wait for that reply too.
        _arrival.AwaitsSlowReply = _client.WaitsFor == WaitReason.Replies && command is not null
            && !Lookahead.IsPrompt(command, request.Args);

        // Later writes of all connections wait for a request such as SUBSCRIBE, so that its client sees them.
        if ((ordering & Ordering.Observer) != 0)
            BlockLaterWrites(command!);

        // Later requests must not overtake one that may be redirected.
        if (_route is { MustDrainAfter: true })
            DrainAfterThis();

        return true;
    }

    private bool NeedsEarlierReply(Command? command, CommandArgs args)
    {
        bool isWatchUnanswered = _requests.Watches is not null && _lastWatch > _requests.LastAnswered;
        if (isWatchUnanswered && command is not null && TransactionControl.IsExec(command))
            return true;

        return HoldsBackWrites && !Rules.IsKnownNotToWrite(command, args);
    }

    /// <summary>Chooses a request's shard group, and obeys pauses. Returns why it must wait, or None.</summary>
    private WaitReason Admit(in UnwrappedRequest request, long endInInput)
    {
        // While a change of subscriptions is unanswered, only more such changes may follow it.
        if (AwaitsSubscription && request.Outermost is not LocalCommand { Subscription: not null })
            return WaitReason.Replies;

        // TryEnter chooses the shard group. It fails if the earlier requests must be answered first.
        if (_route?.TryEnter(request, _requests.IsEmpty) == false)
            return WaitReason.Replies;

        if (!_node.Clients.Order.IsAnyPauseActive)
            return WaitReason.None;

        PausedBy = _gate.Waits.FindPause(request.Command, request.Args);
        if (PausedBy != PauseReason.None)
        {
            _arrival.QueueForPause(endInInput);
            return WaitReason.Pause;
        }

        return WaitReason.None;
    }

    /// <summary>Takes a request through the ArrivalOrder. Returns why it must wait, or None.</summary>
    private WaitReason TakeTurn(Command? command, CommandArgs args, Ordering ordering, long endInInput)
    {
        // After its turn, a request such as SUBSCRIBE blocks all writes until it has run. If others are queued, it
        // therefore ends its own round trips first. In an outage, that would delay the errors of those others.
        // A change of subscriptions need not await earlier ones, because it is reported while they wait.
        bool delaysOthers = (ordering & Ordering.Observer) != 0 && _node.Clients.Order.HasQueue;
        if (delaysOthers && !_node.Group.Is(NodeCondition.CannotCommit))
        {
            if (_arrival.AwaitsRemoteReply && !AwaitsSubscription)
                return WaitReason.Replies;
            if (command is LocalCommand { Role: LocalRole.Observe } && _gate.NeedsBarrier(command, args))
                return WaitReason.Barrier;
        }

        // A subscription needs a barrier only if this node would refuse it, perhaps because it lags after an outage.
        bool isSubscription = ordering == Ordering.Observer && command is LocalCommand { Subscription: not null };
        if (isSubscription && _gate.NeedsBarrier(command!, args))
        {
            _arrival.OnSubscriptionNeedsBarrier();
            return WaitReason.Barrier;
        }

        return _arrival.TryTakeTurn(ordering, endInInput) ? WaitReason.None : WaitReason.Turn;
    }

    private void BlockLaterWrites(Command command)
    {
        if (TransactionControl.IsExec(command))
        {
            _node.Clients.Order.BlockWritesForRoundTrip(_client.Place, _requests.LastStaged);
            return;
        }

        _node.Clients.Order.BlockWrites(_client.Place, _requests.LastStaged);

        // A subscription, or a RESET that ends one, is answered after its entry.
        if (command is not LocalCommand { Role: LocalRole.Observe })
            _arrival.LastRemoteRequest = _requests.LastStaged;
    }

    /// <summary>
    /// Sets the header that names the ACL user of the next requests. This must precede all checks of permissions: the
    /// header records how many changes to users there have been, and the checks must see at least those.
    /// </summary>
    private void SetUserHeader()
    {
        ClientInfo info = _client.Info;
        if (info.User == info.PeerUser) // the nodes' credentials, which match no ACL user
        {
            _requests.UserHeader = null;
            return;
        }

        // A lagging node may not yet have applied an entry that sets a password, and so may accept a connection without
        // one. To detect this, the header carries admittedAt, which is compared with that entry's timestamp. The header
        // can omit admittedAt once the last applied entry's timestamp (ClusterTime) has reached it. Timestamps never
        // decrease, so any password change that is still unapplied is then newer than the connection.
        long admittedAt = info.Logins.AdmissionTime;
        if (admittedAt <= _node.Engine.ClusterTime)
            admittedAt = 0;

        _requests.UserHeader = _userHeaders.ForClient(info.User.Name, admittedAt,
            _gate.LoginGuard.PasswordForHeader, info.Logins.Current.Needs);
    }
}
