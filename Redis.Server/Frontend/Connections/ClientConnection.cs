using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// One client: receives bytes, stages the requests in them, hands them to consensus in one go, and goes on while the
/// replies come back in their order.
/// </summary>
internal sealed class ClientConnection
{
    // The objects of an idle connection, roughly.
    private const int BaseBytes = 2 * 1024;

    // A client with more bytes of requests under way waits for replies.
    private const long MaxInFlightBytes = 64 * 1024 * 1024;

    // How long a client whose user was deleted may take to read its last replies.
    private static readonly TimeSpan GraceForReplies = TimeSpan.FromSeconds(1);

    private readonly ClientServices _services;
    private readonly Gate _gate;
    private readonly UserHeaders _userHeaders;
    private readonly RequestParser _parser = new();
    private readonly List<StagedRequest> _staged = [];
    private readonly ClientSocket _socket;
    private long _bytesTaken;
    private long _bytesAnswered;
    private volatile TaskCompletionSource? _drained;
    private RequestWindow _window = new();
    private bool _waitForTurn;
    private long _writesWaitFor;
    private volatile bool _isHeldBack;
    private volatile bool _hasLostUser;
    private bool _closing;
    private bool _hasLeftWhileHeld;
    private bool _hasNoPlace;
    private PeerIntroduction? _peer;
    private ReplicaHandler? _replica;
    private IConnectionRoute? _route;
    private long _timedSince;
    private long _timedRequest;

    public ClientConnection(ClientServices services, Transport transport, ClientSession session)
    {
        _services = services;
        _socket = new ClientSocket(transport, session, () => LackMemory("reply"));
        Session = session;
        Local = new LocalClient(services, this);
        Requests = new RequestStream(Local, Output);
        Transaction = new TransactionQueue(services.Clients.CountQueued);
        _gate = new Gate(services, this);
        _userHeaders = new UserHeaders(services);
        _parser.MaxBulkLength = services.Options.ProtoMaxBulkLength;
    }

    public ClientSession Session { get; }

    /// <summary>Its requests that are not answered yet, and how it wants replies.</summary>
    public RequestStream Requests { get; }

    /// <summary>The client as the application sees it.</summary>
    public LocalClient Local { get; }

    public ClientServices Services => _services;

    /// <summary>Whether the client is among those that an option such as enable-debug-command names.</summary>
    public bool Has(CommandAccess access) => access == CommandAccess.Yes
        || (access == CommandAccess.Local && ProtectedMode.IsLocal(_socket.Transport.Remote));

    /// <summary>What the connection itself proves about the other side.</summary>
    public (bool IsEncrypted, bool ShowedCertificate) Proof =>
        (_socket.Transport.IsEncrypted, _socket.Transport.HasPeerCertificate);

    /// <summary>
    /// The database of the next request to be staged. Network thread; <see cref="RequestStream.Database"/> follows when
    /// the requests before it have run.
    /// </summary>
    public int NextDatabase { get; set; }

    /// <summary>The database of the request that runs now.</summary>
    public Keyspace Keyspace => _services.Databases[Requests.Database];

    /// <summary>Commands queued by MULTI.</summary>
    public TransactionQueue Transaction { get; }

    /// <summary>The commands that it can call.</summary>
    public CommandTable Commands => Session.ModulePort?.Commands ?? _services.Commands;

    /// <summary>Whether its latest request goes to another group.</summary>
    public bool IsElsewhere => _route is { IsRemote: true };

    /// <summary>Whether its latest request, WATCH or EXEC, is about another group than what it watches.</summary>
    public bool IsCrossing => Requests.Watches is not null && _route is { IsCrossing: true };

    /// <summary>Set by ASKING: another group has sent the client here with its next request.</summary>
    public bool IsAsking { get; set; }

    /// <summary>
    /// Whether it belongs to a class of CLIENT LIST TYPE and KILL TYPE, in lower case: monitors count as normal.
    /// </summary>
    public bool IsOfType(string type) =>
        (type == "slave" ? "replica" : type)
            == (IsReplica ? "replica" : Local.Subscriptions.Total > 0 ? "pubsub" : "normal");

    /// <summary>Whether its next request waits for the end of CLIENT PAUSE, or for a leader. Any thread.</summary>
    public bool IsHeldBack => _isHeldBack;

    /// <summary>Whether it may be disconnected for being idle (timeout).</summary>
    public bool MayTimeOut =>
        (Requests.InFlight == 0 || Requests.IsUnread) && !Local.Listens && !IsHeldBack && _peer is null
            && _replica is null;

    /// <summary>
    /// A RESP2 client with subscriptions may call only a few commands, because messages would be taken for replies.
    /// </summary>
    public bool IsInSubscribedMode => Local.Subscriptions.Total > 0 && Requests.ProtocolVersion == 2;

    public SendQueue Output => _socket.Output;

    public long Handle => _socket.Transport.Handle;

    /// <summary>What went over this connection.</summary>
    public Traffic Traffic =>
        new(_socket.Bytes, Output.BytesSent, _socket.Reads, Output.Sends, Requests.Taken);

    /// <summary>Bytes received and not yet run, and the free bytes behind them.</summary>
    public (int Used, int Free) QueryBuffer =>
        (_socket.Length + Local.RequestBytes, Math.Max(0, _socket.Capacity - _socket.Length - Local.RequestBytes));

    /// <summary>Memory that it uses on this node (CLIENT LIST tot-mem, maxmemory-clients).</summary>
    public long MemoryBytes => BaseBytes + _socket.Capacity + Output.Capacity + Transaction.Bytes + Local.ArgumentBytes +
        Local.Subscriptions.Bytes + (Requests.Tracking?.PrefixBytes ?? 0);

    /// <summary>Serves the client until either side ends the connection.</summary>
    /// <param name="isOverLimit">Whether maxclients was reached, so that it may stay only if it is a node.</param>
    public async Task RunAsync(bool isOverLimit)
    {
        _hasNoPlace = isOverLimit;
        try
        {
            await ServeAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            // The client is gone; there is nobody to tell.
        }
        catch (OutOfMemoryException)
        {
            LackMemory("request");
        }
        catch (Exception exception)
        {
            _services.Logger.LogError(exception, "Closing client {Id} at {Address}", Session.Id, Session.Address);
        }
        finally
        {
            Requests.IsMuted |= !_closing;
            End();
            Unwatch();
            Transaction.Close();
            await CloseAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Ends the connection behind the last replies, where there are to be any. Until they are sent the client counts for
    /// maxclients, and its output limit holds; when it sees the end it is not among the clients any more.
    /// </summary>
    private async ValueTask CloseAsync()
    {
        if (_closing)
            await _socket.FlushAsync().ConfigureAwait(false);

        _services.Clients.Remove(this);
        _socket.Close(isGraceful: _closing);
    }

    /// <summary>Whether it has asked nothing that is not answered yet, and is told nothing of its own accord.</summary>
    public bool IsIdle => _staged.Count == 0 && Requests.InFlight == 0 && !Requests.WantsNoReply && !Local.Listens
        && !Transaction.IsOpen && Requests.Tracking is null;

    /// <summary>Answers an idle client past the application.</summary>
    public void AnswerAtOnce(ReadOnlySpan<byte> reply)
    {
        Output.Append(reply);
        Output.Flush();
    }

    /// <summary>Ends the connection at once (CLIENT KILL, output limits, time-out).</summary>
    public void Kill()
    {
        Requests.IsMuted = true;
        _services.Clients.Remove(this);
        _socket.Abort();
    }

    /// <summary>
    /// The client's user was deleted: it has no rights any more, and its connection ends after the replies that are
    /// ready. Application's turn.
    /// </summary>
    public void LoseUser()
    {
        _hasLostUser = true;
        Session.Login = _services.Users.Anonymous;
        Session.IsAuthenticated = false;
        _services.Clients.Remove(this);
        Output.ShutdownWhenSent();
        Platform.Delay(GraceForReplies).ConfigureAwait(false).GetAwaiter().OnCompleted(Kill);
    }

    /// <summary>
    /// Answers all earlier requests, then sends this and ends the connection (QUIT, protocol errors).
    /// </summary>
    public void StageClose(ReadOnlyMemory<byte> reply)
    {
        _staged.Add(new StagedRequest(RequestKind.Reply, null, reply));
        _closing = true;
    }

    /// <summary>Ends the connection without further replies.</summary>
    public void Abandon()
    {
        StageClose(default);
        Kill();
    }

    /// <summary>Ends the connection after the reply to the command that runs now.</summary>
    public void CloseAfterReply() => _closing = true;

    /// <summary>The requests behind this one wait until it is answered, because it may change what they mean.</summary>
    public void WaitForTurn() => _waitForTurn = true;

    /// <summary>Only reads are staged until the latest request is answered: it may turn out to be a write.</summary>
    public void HoldBackWrites() => _writesWaitFor = Requests.Added + _staged.Count;

    /// <summary>Whether it is a plain replica. Any thread.</summary>
    public bool IsReplica => _replica is not null;

    /// <summary>The other side is a node: from here on this is a link between nodes, not a client.</summary>
    public void BecomePeer(PeerIntroduction introduction) => _peer = introduction;

    /// <summary>From SYNC or PSYNC on this client is a plain replica.</summary>
    public void BecomeReplica(ReplicaHandler handler) => _replica = handler;

    public void Stage(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes, WatchSet? watches = null) =>
        _staged.Add(new StagedRequest(kind, command, Asked(kind, bytes),
            watches)
        { Database = kind is RequestKind.Read or RequestKind.Write ? NextDatabase : 0 });

    /// <summary>
    /// Like <see cref="Stage"/>, for a command that may block: nothing behind it runs before it is answered.
    /// </summary>
    public void StageWaiting(Command command, ReadOnlyMemory<byte> bytes)
    {
        if (_hasLeftWhileHeld)
        {
            StageClose(default); // it would take an element that was pushed after its client had left
            return;
        }

        _staged.Add(new StagedRequest(RequestKind.Write, command,
            Asked(RequestKind.Write, bytes))
        { Database = NextDatabase, MayWait = true });
        WaitForTurn();
    }

    /// <summary>Like <see cref="Stage"/>, for a request that ends WATCH.</summary>
    public void StageEndOfWatch(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        Stage(kind, command, bytes, Requests.Watches);
        Requests.Watches = null;
    }

    /// <summary>ASKING counts for the next request about data, or the next transaction.</summary>
    private ReadOnlyMemory<byte> Asked(RequestKind kind, ReadOnlyMemory<byte> bytes)
    {
        if (!IsAsking || kind is not (RequestKind.Read or RequestKind.Write))
            return bytes;

        IsAsking = false;
        return _services.Topology is null ? bytes : AskingPayload.Wrap(bytes.Span);
    }

    /// <summary>A request was answered. Application's turn.</summary>
    public void Answered()
    {
        if (Volatile.Read(ref _timedRequest) is > 0 and long timed && Requests.Taken >= timed)
        {
            _services.ReplyTimes.End(_timedSince);
            Volatile.Write(ref _timedRequest, 0);
        }

        if (Transaction.UnderWay.Count >= 0 && Requests.InFlight == 0)
            Transaction.Arrive(); // nothing is staged behind an EXEC that is under way

        // It listens again before its reply leaves: what the client asks next has its place among what others ask.
        if (_drained is not { } drained || Requests.InFlight > 0)
            return;

        if (_socket.Length == 0)
            drained.TrySetResult();
        else
            Platform.Queue(static waiting => waiting.TrySetResult(), drained);
    }

    /// <summary>Says that the connection ends because this process has no memory for something. Any thread.</summary>
    public void LackMemory(string something) => _services.Logger.LogWarning(
        "Client {Id} at {Address} closed: this node has no memory left for its {Something}. INFO memory shows what it may use as total_system_memory",
        Session.Id, Session.Address, something);

    /// <summary>Its request exceeds client-query-buffer-limit.</summary>
    public void EndForInput()
    {
        _services.Logger.LogWarning("Client {Id} at {Address} closed: its request exceeds client-query-buffer-limit",
            Session.Id, Session.Address);
        _services.Clients.CountCutOffForInput();
        Abandon();
    }

    /// <summary>
    /// The client sends no more. It may still read its replies, but its blocked command stops waiting.
    /// </summary>
    private void End()
    {
        Requests.HasEnded = true;
        if (Requests.InFlight > 0 || Local.Listens || Requests.Tracking is not null)
        {
            _services.Host.Application.Post(() =>
            {
                Local.EndPushes();
                _services.Host.Application.Unblock(Requests, UnblockReason.Disconnected);
            });
        }

        _services.Host.Router?.Unblock(Requests, UnblockReason.Disconnected);
    }

    private void Unwatch()
    {
        if (Requests.Watches is { } watches)
            _services.Host.Application.Post(() => _services.Host.Application.Unwatch(watches));
    }

    private async Task ServeAsync()
    {
        while (true)
        {
            await _socket.GoOnAsync().ConfigureAwait(false);
            bool stagedAll = StageRequests();
            _closing |= stagedAll && _hasNoPlace && _peer is null;
            if (_staged.Count > 0)
                Submit();

            if (_closing || _peer is not null)
            {
                await DrainedAsync(continuesInline: false).ConfigureAwait(false);
            }
            else if (_waitForTurn || Requests.InFlight > _window.Size
                || _bytesTaken - _bytesAnswered > MaxInFlightBytes)
            {
                await ReceiveUntilAsync(DrainedAsync()).ConfigureAwait(false);
                _waitForTurn = false;
                NextDatabase = Requests.Database; // SELECT in a transaction, or RESET, may have changed it
                _bytesAnswered = _bytesTaken;
                _window.Answered(Requests.Taken, Requests.TimeTaken, Output.BytesAppended);
                stagedAll = false; // what has arrived meanwhile may be complete, and nothing more may come
                if (Requests.HasLeftWaiting)
                    _socket.Clear();
            }

            if (_gate.Barrier.IsRequested)
                await ReceiveUntilAsync(_gate.Barrier.PassAsync(_bytesTaken + _socket.Length)).ConfigureAwait(false);

            if (_isHeldBack)
                await PausedAsync().ConfigureAwait(false);

            if (_closing)
                return;

            if (_peer is { } peer)
            {
                _services.Clients.Remove(this);
                await peer.RunAsync(_socket.Transport).ConfigureAwait(false);
                return;
            }

            if (_replica is { } replica)
            {
                await replica(_socket.Transport).ConfigureAwait(false);
                return;
            }

            if (Output.Waiting > UnreadReplies.Most)
                await Output.EmptiedAsync().ConfigureAwait(false);

            if (_services.Host.RoomAsync() is { IsCompleted: false } room)
                await room.ConfigureAwait(false);

            if (stagedAll
                && (Requests.HasEnded || !_socket.Add(await _socket.ReceiveAsync(_parser.Needed).ConfigureAwait(false))))
            {
                End();
                _closing = true;
            }
        }
    }

    /// <summary>Names the user of the next requests, and ends a login that a stale view of the users allowed.</summary>
    private void IdentifyUser()
    {
        // The header comes first: a change that it counts as applied must be seen below.
        Requests.UserHeader = Session.Node is not null ? null
            : _userHeaders.Of(Session.User.Name, Session.IsAuthenticated ? Session.AdmittedAt : long.MaxValue);
        if (_services.Users.Shared.LocksOut(Session.AdmittedAt))
            (Session.IsAuthenticated, Session.AdmittedAt) = (false, 0);
    }

    /// <summary>Parses what is in the buffer; false if a complete request may be left in it.</summary>
    private bool StageRequests()
    {
        IdentifyUser();
        _parser.IsAuthenticated = Session.IsAuthenticated || _services.Users.LetsAnyoneIn;
        _route = _services.Host.Router?.RouteOf(this);
        while (_staged.Count < _window.Batch)
        {
            // The rest of its pipeline would run with the deleted user's rights, and after LoseUser as the default user.
            if (Session.User.IsDeleted || _hasLostUser)
            {
                _closing = true;
                return true;
            }

            ReadOnlyMemory<byte> input = _socket.Unread;
            ParseStatus status = _parser.Parse(input.Span, out int consumed);
            if (status == ParseStatus.Incomplete)
            {
                if (input.Length > _services.Options.ClientQueryBufferLimit)
                    EndForInput();

                return true;
            }

            if (status == ParseStatus.Error)
            {
                StageClose(Encoding.Latin1.GetBytes($"-{_parser.Error}\r\n"));
                return true;
            }

            if (_route is not null && _parser.Count > 0 && !_route.TryEnter(
                _parser.Args(_parser.Frame(input.Span, consumed)), isIdle: _staged.Count == 0 && Requests.InFlight == 0))
            {
                _waitForTurn = true;
                return false;
            }

            bool isPaused = _services.Pause.Kind != PauseKind.None;
            if ((isPaused || _services.Host.Pause.IsOn) && _parser.Count > 0
                && _gate.IsHeldBack(_parser.Args(_parser.Frame(input.Span, consumed))))
            {
                _isHeldBack = true;
                return false;
            }

            if (_writesWaitFor > Requests.Taken && _parser.Count > 0
                && !_gate.IsRead(_parser.Args(_parser.Frame(input.Span, consumed))))
            {
                _waitForTurn = true;
                return false;
            }

            if (_parser.Count > 0)
            {
                // An inline command is not an array: the log gets the array it stands for.
                ReadOnlyMemory<byte> frame = _parser.WasInline
                    ? _parser.Frame(input.Span, consumed).ToArray() : input[..consumed];
                _gate.Barrier.Offer(_bytesTaken + consumed);
                _gate.Stage(_parser.Args(frame.Span), frame);
                if (_gate.Barrier.IsRequested)
                    return false;

                _waitForTurn |= _route is { GoesAlone: true };
            }

            _socket.Take(consumed);
            _bytesTaken += consumed;
            if (_closing || _waitForTurn || _peer is not null)
                return false;
        }

        return false;
    }

    private void Submit()
    {
        Span<StagedRequest> staged = CollectionsMarshal.AsSpan(_staged);
        if (_services.ReplyTimes.IsDue)
            Time(staged[^1]);

        Requests.LoginRefusal = Session.Node is null ? _services.Access.RefusalOf(Session.Login) : null;
        if (_route is { IsRemote: true })
            _route.Submit(staged);
        else
            _services.Host.Consensus.Submit(Requests, staged);

        _staged.Clear();
    }

    /// <summary>Measures how long the last staged request takes, unless that depends on other clients.</summary>
    private void Time(in StagedRequest last)
    {
        if (last.Kind is RequestKind.Read or RequestKind.Write && !last.MayWait && Volatile.Read(ref _timedRequest) == 0)
        {
            _timedSince = _services.ReplyTimes.Begin();
            Volatile.Write(ref _timedRequest, Requests.Added + _staged.Count);
        }
    }

    /// <summary>
    /// Waits for the end of CLIENT PAUSE, or for a leader. A client that leaves meanwhile is not answered.
    /// </summary>
    private async ValueTask PausedAsync()
    {
        _services.Pause.Count(1);
        try
        {
            await ReceiveUntilAsync(_services.Pause.EndAsync()).ConfigureAwait(false);
            await ReceiveUntilAsync(_services.Host.Pause.EndAsync()).ConfigureAwait(false);
        }
        finally
        {
            _services.Pause.Count(-1);
            _isHeldBack = false;
            _hasLeftWhileHeld = Requests.IsGone;
        }
    }

    /// <summary>
    /// Waits until everything is answered, or a pause ends. It goes on receiving meanwhile, because a blocked command
    /// may wait for ever and the client's end must be noticed.
    /// </summary>
    private async ValueTask ReceiveUntilAsync(Task ended)
    {
        long began = Platform.TickCount;
        while (!ended.IsCompleted)
        {
            bool isBlocked = Requests.LastUnderWay.MayWait;
            if (!await _socket.ReceiveBesideAsync(ended, _parser.Needed, isBlocked).ConfigureAwait(false))
                End();
        }

        // After a short wait it may be a client that has only closed its sending side, and wants its replies.
        _hasLeftWhileHeld |= Requests.IsGone
            && Platform.TickCount - began >= _services.Options.Raft.ElectionTimeout.TotalMilliseconds;
    }

    private Task DrainedAsync(bool continuesInline = true)
    {
        if (Requests.InFlight == 0)
            return Task.CompletedTask;

        TaskCompletionSource drained = continuesInline ? new TaskCompletionSource() : new Completion();
        _drained = drained;
        Interlocked.MemoryBarrier(); // the application reads the field after it has counted its last reply
        if (Requests.InFlight == 0)
            drained.TrySetResult();

        return drained is Completion completion ? completion.Task : drained.Task;
    }
}
