using System.Runtime.CompilerServices;
using System.Text;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Turns a connection's input into batches of requests: parses them, has the <see cref="Gate"/> check each (arity,
/// login, permissions, memory), and submits the batch with one call. A request is "staged" while it is in the batch
/// being built. Earlier batches may still be in flight; to "drain" is to wait for all their replies. Network thread
/// only, unless stated otherwise.
/// </summary>
/// <remarks>
/// A batch ends early when the next request has to wait (<see cref="WaitAsync"/>). There are four reasons. An earlier
/// request, such as AUTH, may change the meaning of the next request. Too many requests are in flight
/// (<see cref="RequestWindow"/>). This node must first apply the latest ACL changes (<see cref="UserBarrier"/>). Or
/// clients are paused, by CLIENT PAUSE or during an election.
/// </remarks>
internal sealed class RequestPipeline
{
    // If a client's requests in flight exceed this many bytes, its next request waits until they are answered.
    private const long MaxInFlightBytes = 64 * 1024 * 1024;

    // The limit of unparsed input that is buffered while earlier requests are still in progress.
    private const int MaxReadAhead = 1024 * 1024;

    // A client's disconnect is seen only after all its pipelined requests are read. A blocking command may wait
    // indefinitely, so a blocked client gets a higher limit, which lets the server read far enough to see a disconnect.
    private const int MaxReadAheadWhileBlocked = 64 * 1024 * 1024;

    // The input is one array that grows by doubling, so this caps a higher client-query-buffer-limit.
    private const int MaxReadAheadWhileBackedUp = 1 << 30;

    // A client that takes no replies for this long is presumed to send its whole pipeline first.
    private const int NotReadingMilliseconds = 100;

    // How long such a client may stay at the limit of its input before it is disconnected.
    private const int DeadlockMilliseconds = 5000;

    // Under backpressure, an incomplete request is read up to this length. Handshakes and health checks are shorter.
    private const int MaxInputUnderBackpressure = 16 * 1024;

    private readonly ConnectionContext _node;
    private readonly ClientConnection _client;
    private readonly ClientSocket _socket;
    private readonly RequestQueue _requests;
    private readonly Gate _gate;
    private readonly UserHeaders _userHeaders;
    private readonly RequestParser _parser = new();
    private RequestWindow _window = new();

    // Decides which shard group serves each request; null without sharding.
    private IConnectionRoute? _route;
    private long _bytesParsed;
    private long _bytesAnswered;
    private bool _mustDrain;
    private bool _batchHasWrite;
    private bool _waitsForOutput;
    private volatile bool _isHeldBack;

    // The number of the latest request that changes subscriptions (see HoldBackAllButSubscriptions).
    private long _lastSubscription;

    // Later writes must wait until the request with this number is answered (see HoldBackWrites).
    private long _writesWaitFor;
    private volatile bool _isPaused;
    private bool _disconnectedWhileWaiting;
    private volatile TaskCompletionSource? _drained;

    // The start time and the number of the request whose latency is being sampled. The number is 0 if there is none.
    private long _timedSince;
    private long _timedRequest;

    public RequestPipeline(ConnectionContext node, ClientConnection client, ClientSocket socket)
    {
        _node = node;
        _client = client;
        _socket = socket;
        _requests = client.Requests;
        _gate = new Gate(node, client, this);
        _userHeaders = new UserHeaders(node.Group, node.ApplyLoop, node.Status, node.Users);
        _parser.MaxBulkLength = node.Options.ProtoMaxBulkLength;
    }

    /// <summary>The minimum length of the incomplete request in the input.</summary>
    public int NeededBytes => _parser.MinRequestLength;

    /// <summary>Whether the next request waits for the end of CLIENT PAUSE, or for a leader. Thread-safe.</summary>
    public bool IsPaused => _isPaused;

    /// <summary>Whether the next request waits for a read barrier, or because of backpressure. Thread-safe.</summary>
    public bool IsHeldBack => _isHeldBack;

    /// <summary>
    /// Whether backpressure applies to the connection, because it writes, relays or sends a long request. Others are
    /// still read: the backlog may be waiting for a link that another node has just opened.
    /// </summary>
    public bool AddsToBacklog => _batchHasWrite || IsRoutedToOtherGroup || _client.Transaction.IsOpen
        || _socket.Length > MaxInputUnderBackpressure;

    /// <summary>Whether the latest request goes to another shard group.</summary>
    public bool IsRoutedToOtherGroup => _route is { IsRemote: true };

    /// <summary>Whether the latest WATCH or EXEC goes to a different shard group than the watched keys.</summary>
    public bool IsCrossShard => _requests.Watches is not null && _route is { IsCrossShard: true };

    /// <summary>Whether no request is staged or in flight.</summary>
    public bool IsEmpty => _requests.LastStaged == _requests.LastAnswered;

    /// <summary>Whether <see cref="WaitAsync"/> has to be called before the next batch.</summary>
    public bool MustWait => MustDrain || _gate.Barrier.IsRequested || _isPaused;

    private bool MustDrain =>
        _mustDrain || _requests.InFlight > _window.Size || _bytesParsed - _bytesAnswered > MaxInFlightBytes;

    /// <summary>Submits the next batch. Returns true if no complete request is left in the input.</summary>
    public bool SubmitBatch()
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Network);
        _batchHasWrite = false;
        bool needsInput = StageBatch();
        if (_requests.StagedCount == 0)
            return needsInput;

        if (_node.Meter.ReplyLatency.IsDue)
            BeginTiming(_requests[_requests.LastStaged]);

        _requests.LoginRefusal = _node.Logins.RefusalOf(_client.Session);
        if (_route is { IsRemote: true })
            _route.Submit();
        else
            _node.Submitter.Submit(_requests);

        return needsInput;
    }

    /// <summary>Adds a request, or its error reply, to the batch after the <see cref="Gate"/> has checked it.</summary>
    public ClientRequest Stage(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        Affinity.Require(ThreadRole.Network);
        if (kind is RequestKind.Local or RequestKind.Reply)
            return _requests.Stage(kind, command, bytes);

        _batchHasWrite |= kind == RequestKind.Write;
        if (_client.IsAsking)
        {
            _client.IsAsking = false; // ASKING counts for one request or transaction
            bytes = _node.Hooks.Topology is null ? bytes : AskingPayload.Wrap(bytes.Span);
        }

        return _requests.Stage(kind, command, bytes, _client.NextDatabase);
    }

    /// <summary>Stages a command that may block. No later request is staged until it is answered.</summary>
    public void StageBlocking(Command command, ReadOnlyMemory<byte> bytes)
    {
        if (_disconnectedWhileWaiting)
        {
            _client.StageClose(default); // the command could pop an element that no client would receive
            return;
        }

        Stage(RequestKind.Write, command, bytes).MayBlock = true;
        DrainAfterThis();
    }

    /// <summary>Stages EXEC, DISCARD or UNWATCH, and moves the client's watched keys to that request.</summary>
    public ClientRequest StageEndOfWatch(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        ClientRequest request = Stage(kind, command, bytes);
        (request.Watches, _requests.Watches) = (_requests.Watches, null);
        return request;
    }

    /// <summary>
    /// Makes later requests wait for the reply to the latest staged request, because that request may change their
    /// meaning.
    /// </summary>
    public void DrainAfterThis() => _mustDrain = true;

    /// <summary>
    /// Holds back later writes until the latest staged request is answered. That request is an FCALL that starts as a
    /// read, but may turn out to write. Later reads can still be staged.
    /// </summary>
    public void HoldBackWrites() => _writesWaitFor = _requests.LastStaged;

    /// <summary>
    /// Like <see cref="DrainAfterThis"/>, for a request that changes subscriptions. More such requests can still be
    /// staged, so that they share a log entry.
    /// </summary>
    public void HoldBackAllButSubscriptions() => _lastSubscription = _requests.LastStaged;

    /// <summary>Waits until the next batch may be staged.</summary>
    public async ValueTask WaitAsync()
    {
        if (MustDrain)
        {
            await ReceiveUntilAsync(DrainAsync(continuesInline: true)).ConfigureAwait(false);
            _mustDrain = false;
            _client.NextDatabase = _requests.Database; // SELECT in a transaction, or RESET, may have changed it
            _bytesAnswered = _bytesParsed;
            _window.OnDrained(_requests.LastAnswered, _requests.RunningNanoseconds, _socket.Output.BytesAppended);
            if (_requests.HasLeftWhileBlocked)
                _socket.Clear();
        }

        if (_gate.Barrier.IsRequested)
        {
            _isHeldBack = true;
            await ReceiveUntilAsync(_gate.Barrier.WaitAsync(_bytesParsed + _socket.Length)).ConfigureAwait(false);
            _isHeldBack = false;
        }

        if (_isPaused)
            await WaitForEndOfPauseAsync().ConfigureAwait(false);
    }

    /// <summary>Waits until the client has read its replies.</summary>
    public async ValueTask WaitForOutputAsync()
    {
        _waitsForOutput = true;
        await ReceiveUntilAsync(_socket.Output.WaitUntilEmptyAsync()).ConfigureAwait(false);
        _waitsForOutput = false;
    }

    /// <summary>Waits for the end of backpressure, without reading.</summary>
    public async ValueTask WaitForCapacityAsync(Task capacity)
    {
        _isHeldBack = true;
        await capacity.ConfigureAwait(false);
        _isHeldBack = false;
    }

    /// <summary>Completes when all requests in flight are answered.</summary>
    /// <param name="continuesInline">Whether the caller may continue on the apply thread.</param>
    public Task DrainAsync(bool continuesInline)
    {
        if (_requests.InFlight == 0)
            return Task.CompletedTask;

        TaskCompletionSource drained = continuesInline ? new TaskCompletionSource() : new Completion();
        _drained = drained;
        Interlocked.MemoryBarrier(); // pairs with the one in RequestQueue.Remove
        if (_requests.InFlight == 0)
            drained.TrySetResult();

        return drained is Completion completion ? completion.Task : drained.Task;
    }

    /// <summary>Called on the apply thread after each reply.</summary>
    public void OnAnswered()
    {
        Affinity.Require(ThreadRole.Apply);
        if (Volatile.Read(ref _timedRequest) is > 0 and long timed && _requests.LastAnswered >= timed)
        {
            _node.Meter.ReplyLatency.End(_timedSince);
            Volatile.Write(ref _timedRequest, 0);
        }

        // Read the waiter first. It was set after its requests were published, so InFlight then covers them. In the
        // other order, it could be the waiter of a request that the network thread has submitted in between.
        TaskCompletionSource? drained = _drained;
        if (_requests.InFlight > 0)
            return;

        // A count of -1 means that no EXEC was in flight.
        if (_client.Transaction.InFlight.Count >= 0)
            _client.Transaction.OnExecAnswered(); // nothing is staged after an EXEC in flight

        if (drained is null)
            return;

        // If no input is buffered, resume the connection inline. The connection is then already reading when the reply
        // goes out, so the client's next request is not overtaken by later requests of other clients. If input is
        // buffered, resume the connection on another thread, so that the apply thread does not parse requests.
        if (_socket.Length == 0)
            drained.TrySetResult();
        else if (!drained.Task.IsCompleted)
            Platform.Queue(static waiting => waiting.TrySetResult(), drained);
    }

    private bool StageBatch()
    {
        if (_client.IgnoresInput)
        {
            _socket.Clear();
            return true;
        }

        IdentifyUser();
        _parser.IsAuthenticated = _client.Session.IsAuthenticated || _node.Users.AllowsAnonymous;
        _route = _node.Hooks.Router?.RouteOf(_client);
        _gate.ForgetVerdict();
        bool mayHold = MayHoldRequests();
        while (_requests.StagedCount < _window.BatchSize)
        {
            // If the client's user was deleted, close the connection. The client's remaining requests would otherwise
            // run with the deleted user's rights, or as the default user. Nor do they run after CLIENT KILL.
            if (_client.HasLostUser || _requests.DropsReplies)
            {
                _client.CloseAfterReply();
                return true;
            }

            ReadOnlyMemory<byte> input = _socket.Unread;
            ReadOnlySpan<byte> bytes = input.Span;
            ParseStatus status = _parser.Parse(bytes, out int length);
            if (status != ParseStatus.Complete)
            {
                if (status == ParseStatus.Error)
                    _client.StageClose(Encoding.Latin1.GetBytes($"-{_parser.Error}\r\n"));
                else if (input.Length > _node.Options.ClientQueryBufferLimit)
                    _client.CloseForQueryBufferLimit();

                return true;
            }

            bool endsBatch = false;
            if (_parser.Count > 0)
            {
                // An inline command is converted to a RESP array, which is the form that the log stores.
                CommandArgs args = _parser.Args(_parser.Frame(bytes, length));
                ReadOnlyMemory<byte> frame = _parser.WasInline ? args.Frame.ToArray() : input[..length];
                Command? command = _client.Commands.Lookup(args);

                // A node's login ends the batch, because it changes the user. For other requests, try the fast path for
                // simple commands such as GET and SET, unless requests may have to wait.
                if (_bytesParsed == 0 && _node.Peers.TryAnswerLogin(_client, command, args, bytes[length..]))
                {
                    endsBatch = true;
                }
                else if (mayHold || !_gate.TryStagePlain(command, args, frame))
                {
                    if (!TryStage(command, args, frame, _bytesParsed + length))
                        return false;

                    mayHold = MayHoldRequests();
                    endsBatch = _mustDrain || _client.IsEnding;
                }
            }

            _socket.Consume(length);
            _bytesParsed += length;
            if (endsBatch)
                return false;
        }

        return false;
    }

    /// <summary>Whether a request may have to wait: for routing, for an earlier request, or for a pause.</summary>
    private bool MayHoldRequests() =>
        _route is not null || Math.Max(_writesWaitFor, _lastSubscription) > _requests.LastAnswered || IsAnyPauseActive;

    private bool IsAnyPauseActive =>
        _node.Clients.Pause.Kind != PauseKind.None || _node.Submitter.ElectionPause.IsActive;

    /// <summary>
    /// Stages a request with all checks. Returns false if the request has to wait; it then stays in the input and is
    /// parsed again later.
    /// </summary>
    private bool TryStage(Command? command, CommandArgs args, ReadOnlyMemory<byte> frame, long endInInput)
    {
        if (_lastSubscription > _requests.LastAnswered && command is not LocalCommand { Subscription: not null })
        {
            _mustDrain = true;
            return false;
        }

        if (_route is not null && !_route.TryEnter(args, IsEmpty))
        {
            _mustDrain = true;
            return false;
        }

        if (IsAnyPauseActive && _gate.MustWaitForPause(args))
        {
            _isPaused = true;
            return false;
        }

        if (_writesWaitFor > _requests.LastAnswered
            && !RequestClassifier.IsRead(_client, Scripts.Of(_node.Engine), command, args))
        {
            _mustDrain = true;
            return false;
        }

        _gate.Barrier.SetRequestEnd(endInInput);
        _gate.Stage(command, args, frame);
        if (_gate.Barrier.IsRequested)
            return false;

        _mustDrain |= _route is { MustDrainAfter: true };
        return true;
    }

    /// <summary>
    /// Sets the header that names the ACL user of the next requests. Also logs out a client that got in by mistake: the
    /// cluster already required a password when the client connected, but this node had not applied that change yet.
    /// </summary>
    private void IdentifyUser()
    {
        // Build the header before checking any permissions. The header records the ACL revision (a count of the changes
        // to users), and the checks must see at least that revision.
        ClientSession session = _client.Session;
        // The header also records when the client was let in without a password (AdmittedAt). For a client that is not
        // logged in, the header records the latest possible time, so that its requests are rejected as soon as a
        // password is required.
        _requests.UserHeader = session.PeerUser is not null ? null
            : _userHeaders.ForClient(session.User.Name, session.IsAuthenticated ? session.AdmittedAt : long.MaxValue);
        if (_node.Users.Replicated.LocksOut(session.AdmittedAt))
            (session.IsAuthenticated, session.AdmittedAt) = (false, 0);
    }

    /// <summary>
    /// Samples the latency of a request, unless it may block, in which case its latency depends on other clients.
    /// </summary>
    private void BeginTiming(ClientRequest last)
    {
        if (last.Kind is RequestKind.Read or RequestKind.Write && !last.MayBlock
            && Volatile.Read(ref _timedRequest) == 0)
        {
            _timedSince = _node.Meter.ReplyLatency.Begin();
            Volatile.Write(ref _timedRequest, last.Number);
        }
    }

    private async ValueTask WaitForEndOfPauseAsync()
    {
        _node.Clients.Pause.AddPausedClients(1);
        try
        {
            // As in Redis, the requests of a client that leaves during CLIENT PAUSE never run.
            Task unpaused = _node.Clients.Pause.WaitForEndAsync();
            while (!unpaused.IsCompleted && !_requests.HasInputEnded)
                await ReadAheadAsync(unpaused).ConfigureAwait(false);

            if (unpaused.IsCompleted)
                await ReceiveUntilAsync(_node.Submitter.ElectionPause.WaitForEndAsync()).ConfigureAwait(false);
            else
                _socket.Clear();
        }
        finally
        {
            _node.Clients.Pause.AddPausedClients(-1);
            _isPaused = false;
            _disconnectedWhileWaiting = _requests.IsGone;
        }
    }

    /// <summary>Keeps receiving during a wait, because a blocked client's disconnect must be noticed.</summary>
    private async ValueTask ReceiveUntilAsync(Task ended)
    {
        long began = Platform.TickCount;
        while (!ended.IsCompleted)
            await ReadAheadAsync(ended).ConfigureAwait(false);

        // If the client's input has ended, treat the client as gone only if the wait was long. After a short wait, the
        // client may merely have closed its sending side and still expect its replies.
        _disconnectedWhileWaiting |= _requests.IsGone
            && Platform.TickCount - began >= _node.Options.Raft.ElectionTimeout.TotalMilliseconds;
    }

    /// <summary>One step of a wait: returns when it has ended, input has arrived, or some time has passed.</summary>
    /// <exception cref="IOException">The client was killed, so there is nothing to wait for.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadAheadAsync(Task ended)
    {
        long limit = _requests.Newest is { MayBlock: true } ? MaxReadAheadWhileBlocked : MaxReadAhead;
        if ((_waitsForOutput || _requests.IsBackedUp) && _socket.OutputStalledFor >= NotReadingMilliseconds)
        {
            // The server waits for the client to read, and the client may wait for the server to read. Buffer its
            // requests, which are usually smaller than their replies.
            if (_parser.IsAuthenticated)
                limit = Math.Min(_node.Options.ClientQueryBufferLimit, MaxReadAheadWhileBackedUp);

            if (_socket.Length >= limit && _socket.OutputStalledFor >= DeadlockMilliseconds)
                KillForUnreadReplies();

            await _socket.YieldIfBusyAsync().ConfigureAwait(false);
        }

        if (_requests.IsKilled)
            throw new IOException("the client was killed");

        if (!await _socket.ReadAheadUntilAsync(ended, _parser.MinRequestLength, limit).ConfigureAwait(false))
            _client.OnInputEnded();
    }

    private void KillForUnreadReplies()
    {
        _node.Logger.LogWarning(
            "Client {Id} at {Address} closed: it reads no replies, and its waiting requests have reached client-query-buffer-limit. Send shorter pipelines",
            _client.Session.Id, _client.Session.Address);
        _node.Clients.CountInputLimitDisconnect();
        _client.Kill();
    }
}
