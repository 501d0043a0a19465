using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>The pause for whose end a request waits.</summary>
internal enum PauseReason : byte
{
    None,

    /// <summary>CLIENT PAUSE, or the drain of a node that stops or leaves.</summary>
    Clients,

    /// <summary>The node waits for a leader, or catches up (<see cref="ElectionPause"/>).</summary>
    Election,

    /// <summary>The node asks whether it has missed a CLIENT PAUSE.</summary>
    Doubt,
}

/// <summary>Why a connection does not begin its next request.</summary>
internal enum WaitReason : byte
{
    None,

    /// <summary>An earlier request, such as AUTH, may change the meaning of the next one.</summary>
    Replies,

    /// <summary>This node must first catch up (RequestBarrier), or a client must block (UnblockBarrier).</summary>
    Barrier,

    /// <summary>CLIENT PAUSE, or an election.</summary>
    Pause,

    /// <summary>Requests of other connections have arrived earlier (<see cref="ArrivalOrder"/>).</summary>
    Turn,

    /// <summary>The client has to read its replies.</summary>
    Output,

    /// <summary>Too many bytes wait to be committed or relayed.</summary>
    Capacity,
}

/// <summary>
/// One client connection, as commands see it. The <see cref="RequestPipeline"/> feeds it from the socket, while the
/// apply thread sends the replies.
/// </summary>
internal sealed class ClientConnection
{
    // The approximate memory of an idle connection's objects.
    private const int BaseBytes = 2 * 1024;

    // How long a client that this node disconnects may take to read its last replies.
    private static readonly TimeSpan GraceForReplies = TimeSpan.FromSeconds(1);

    private readonly ConnectionContext _node;
    private readonly LocalClient _applySide;
    private volatile WaitReason _waitsFor;
    private volatile TaskCompletionSource? _drained;

    // Since when SampleIdleTime has found MayTimeOut true; null while it is false. The initial value lets a new
    // client's idle time count from its last activity.
    private long? _mayTimeOutSince = long.MinValue;

    // The start time and the number of the request whose latency is being sampled. The number is 0 if there is none.
    private long _timedSince;
    private long _timedRequest;

    public ClientConnection(ConnectionContext node, Transport transport, ClientInfo info)
    {
        _node = node;
        Counted = new ClientCounters.Contribution(node.Clients.Counters);
        Socket = new ClientSocket(transport, info, Counted, node.Options, () => Lifecycle.ReadsAfterEnd,
            () => LogOutOfMemory("reply"));
        Info = info;
        _applySide = new LocalClient(node, this);
        Requests = new RequestQueue(_applySide, Output);
        Place = new ArrivalOrder.Place(Requests);
        Transaction = new TransactionQueue(node.Clients.CountQueued);
    }

    public ClientInfo Info { get; }

    /// <summary>The client's unanswered requests.</summary>
    public RequestQueue Requests { get; }

    public ClientSocket Socket { get; }

    public ClientCounters.Contribution Counted { get; }

    /// <summary>The connection's state in the queue that orders requests across this node's connections.</summary>
    public ArrivalOrder.Place Place { get; }

    public ConnectionLifecycle Lifecycle => Requests.Lifecycle;

    /// <summary>
    /// Set once invalidations are redirected to this client. The returned task completes when the other nodes have sent
    /// the client the invalidations of all acknowledged writes. Thread-safe.
    /// </summary>
    public Func<Task>? FetchInvalidationsAsync { get; set; }

    /// <summary>Set on the network thread; any thread may read it.</summary>
    public WaitReason WaitsFor { get => _waitsFor; set => _waitsFor = value; }

    /// <summary>The input up to this offset may have been sent before a freeze (FreezeDetector). Thread-safe.</summary>
    public long OutdatedInputEnd { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Set by SYNC or PSYNC: serves the connection from then on. Thread-safe.</summary>
    public ReplicaHandler? Replica { get; set; }

    public bool IsReplica => Replica is not null;

    // Of its apply side (LocalClient), the connection shows only the next four facts, which any thread may read.
    public bool HasSubscriptions => _applySide.Subscriptions.Total > 0;

    public bool IsMonitor => _applySide.IsMonitor;

    /// <summary>Whether the client is a subscriber or a monitor, and so receives unsolicited messages.</summary>
    public bool ReceivesPushes => HasSubscriptions || IsMonitor;

    /// <summary>Whether a proxy is moving subscriptions here (RAFT.RESUME).</summary>
    public bool IsResuming => _applySide.Subscriptions.Resumption is not null;

    public ServerOptions Options => _node.Options;

    /// <summary>Whether an option such as enable-debug-command admits this client.</summary>
    public bool IsAllowedBy(CommandAccess access) => access == CommandAccess.Yes
        || (access == CommandAccess.Local && ProtectedMode.IsLocal(Socket.Transport.Remote));

    /// <summary>Whether the connection uses TLS, and whether the client presented a certificate.</summary>
    public (bool IsEncrypted, bool ShowedCertificate) TlsState =>
        (Socket.Transport.IsEncrypted, Socket.Transport.HasPeerCertificate);

    /// <summary>
    /// The database of the next request that is queued for execution. Network thread only.
    /// <see cref="RequestQueue.Database"/> takes the same value later, once the earlier requests have run.
    /// </summary>
    public int NextDatabase { get; set; }

    /// <summary>Commands queued by MULTI.</summary>
    public TransactionQueue Transaction { get; }

    /// <summary>The commands that the client can call. A port opened by a server module has its own table.</summary>
    public CommandTable Commands => Info.ModulePort?.Commands ?? _node.Commands;

    /// <summary>Set by ASKING: another shard group has redirected the client's next request here.</summary>
    public bool IsAsking { get; set; }

    /// <summary>Set by RAFT.ASOF: the point of an <see cref="AsOfPayload"/> for the following requests.</summary>
    public byte[]? AsOf { get; set; }

    /// <summary>
    /// Whether the client is of the given type, as in CLIENT LIST TYPE and CLIENT KILL TYPE. The type must be in lower
    /// case. Monitors count as normal.
    /// </summary>
    public bool IsOfType(string type)
    {
        if (IsReplica)
            return type is "replica" or "slave";
        return type == (HasSubscriptions ? "pubsub" : "normal");
    }

    public bool IsPaused => WaitsFor == WaitReason.Pause;

    /// <summary>Whether the timeout option may disconnect the client for being idle.</summary>
    private bool MayTimeOut =>
        !AwaitsReply && !ReceivesPushes && !IsReplica && !IsHeldBackByServer && !Requests.IsFlushPending;

    // A client that is backed up with unread replies causes its own wait.
    private bool AwaitsReply => Requests.InFlight != 0 && !Requests.IsBackedUp;

    private bool IsHeldBackByServer =>
        WaitsFor is WaitReason.Barrier or WaitReason.Pause or WaitReason.Turn or WaitReason.Capacity;

    /// <summary>
    /// A RESP2 client with subscriptions may call only a few commands, because messages would be taken for replies.
    /// </summary>
    public bool IsInSubscribedMode => HasSubscriptions && Requests.ProtocolVersion == 2;

    public SendQueue Output => Socket.Output;

    public long Handle => Socket.Transport.Handle;

    /// <summary>The connection's traffic counters.</summary>
    public Traffic Traffic =>
        new(Socket.BytesReceived, Output.BytesSent, Socket.Reads, Output.Sends, Requests.LastAnswered);

    /// <summary>The bytes received and not yet run, and the free space after them.</summary>
    public (int Used, int Free) QueryBuffer =>
        (Socket.Length + _applySide.RequestBytes,
            Math.Max(0, Socket.Capacity - Socket.Length - _applySide.RequestBytes));

    /// <summary>The memory that the client uses on this node (CLIENT LIST tot-mem, maxmemory-clients).</summary>
    public long MemoryBytes => BaseBytes + Socket.Capacity + Output.Capacity + Transaction.Bytes +
        _applySide.ArgumentBytes + _applySide.Subscriptions.Bytes + (Requests.Tracking?.PrefixBytes ?? 0) +
        (Requests.Watches?.Bytes ?? 0);

    /// <summary>
    /// Whether the client has no unanswered request and gets no push messages, so that a reply can bypass the apply
    /// loop.
    /// </summary>
    public bool IsIdle => Requests.IsEmpty && !Requests.WantsNoReply && !ReceivesPushes
        && !Transaction.IsOpen && Requests.Tracking is null;

    /// <summary>
    /// Finishes a command that has deferred its reply: runs <paramref name="write"/> on the apply thread.
    /// </summary>
    public void Complete(Action<RespWriter> write) => _node.ApplyLoop.Complete(Requests, write);

    /// <summary>Answers an idle client from the network thread.</summary>
    public void AnswerAtOnce(ReadOnlySpan<byte> reply)
    {
        Output.Append(reply);
        Output.Flush();
    }

    /// <summary>
    /// Returns the milliseconds since the client last sent, received or waited for the server. Called periodically, by
    /// one thread.
    /// </summary>
    public long SampleIdleTime(long now)
    {
        if (MayTimeOut)
            _mayTimeOutSince ??= now;
        else
            _mayTimeOutSince = null;
        long idleSince = Math.Max(_mayTimeOutSince ?? now, Info.LastActiveAt);
        return now - idleSince;
    }

    /// <summary>Completes when all requests in flight are answered.</summary>
    /// <param name="continuesInline">Whether the caller may continue on the apply thread.</param>
    public Task DrainAsync(bool continuesInline)
    {
        if (Requests.InFlight == 0)
            return Task.CompletedTask;

        if (continuesInline)
        {
            TaskCompletionSource inline = new();
            BeginDrain(inline);
            return inline.Task;
        }

        Completion asynchronous = new();
        BeginDrain(asynchronous);
        return asynchronous.Task;
    }

    private void BeginDrain(TaskCompletionSource drained)
    {
        _drained = drained;
        Interlocked.MemoryBarrier(); // pairs with the one in RequestQueue.Remove
        if (Requests.InFlight == 0)
            drained.TrySetResult();
    }

    /// <summary>Called on the apply thread after each reply.</summary>
    public void OnAnswered()
    {
        Affinity.Require(ThreadRole.Apply);

        // Other clients' writes wait for a request such as SUBSCRIBE, so that no PUBLISH overtakes it.
        bool isWriteBlockerAnswered = Place.BlocksWrites && Place.LastWriteBlocker <= Requests.LastAnswered;
        if (isWriteBlockerAnswered)
            UnblockWritesSoon(Requests.LastAnswered);

        EndTimingIfAnswered();

        // Read _drained before InFlight. It was set after its requests were published, so InFlight then covers them. In
        // the other order, it could belong to a request that the network thread has submitted in between.
        TaskCompletionSource? drained = _drained;
        if (Requests.InFlight == 0 && drained is not null)
            EndDrain(drained);
    }

    private void EndTimingIfAnswered()
    {
        long timed = Volatile.Read(ref _timedRequest);
        if (timed > 0 && Requests.LastAnswered >= timed)
        {
            _node.Meter.ReplyLatency.End(_timedSince);
            Volatile.Write(ref _timedRequest, 0);
        }
    }

    private void EndDrain(TaskCompletionSource drained)
    {
        // If no input is buffered, resume the connection inline. The connection is then already reading when the reply
        // goes out, so the client's next request is not overtaken by later requests of other clients. If input is
        // buffered, resume the connection on another thread, so that the apply thread does not parse requests.
        if (Socket.Length == 0)
            drained.TrySetResult();
        else if (!drained.Task.IsCompleted)
            Platform.Queue(static waiting => waiting.TrySetResult(), drained);
    }

    /// <summary>
    /// Samples the latency of a request, unless it may block, in which case its latency depends on other clients.
    /// </summary>
    public void BeginTiming(ClientRequest last)
    {
        if (last.Kind is RequestKind.Read or RequestKind.Write && !last.MayBlock
            && Volatile.Read(ref _timedRequest) == 0)
        {
            _timedSince = _node.Meter.ReplyLatency.Begin();
            Volatile.Write(ref _timedRequest, last.Number);
        }
    }

    /// <summary>
    /// Moves the connection to a state on the way to its end. Only the apply thread may request those before Lingering.
    /// </summary>
    /// <remarks>
    /// The states before Lingering wait for replies, so EndIfIdle is tried now and again later. Once none is owed, the
    /// stream ends after the queued replies.
    /// </remarks>
    public void End(ConnectionState next)
    {
        Lifecycle.TryBecome(next);
        if (next == ConnectionState.Dismissed)
            _node.ApplyLoop.Blocked.Withdraw(Requests); // ends its blocked command

        if (next < ConnectionState.Lingering)
        {
            EndIfIdle();
        }
        else if (next == ConnectionState.Killed)
        {
            _node.Clients.Remove(this);
            Socket.Abort();
        }
    }

    /// <summary>Kills the client on purpose. A proxy is told so, or it would reconnect. Apply thread only.</summary>
    public void Kill()
    {
        if (Lifecycle.IsBehindProxy)
        {
            Output.Append(ProxyProtocol.KillNotice);
            Output.Flush();
        }

        End(ConnectionState.Killed);
    }

    /// <summary>Thread-safe. Only the apply thread can add the notice for a proxy between two replies.</summary>
    public void KillForIdleness()
    {
        if (Lifecycle.IsBehindProxy)
            _node.ApplyLoop.Post(Kill);
        else
            End(ConnectionState.Killed);
    }

    /// <summary>Kills a client that has exceeded a buffer limit, which is logged and counted. Thread-safe.</summary>
    public void KillAtLimit(bool isOutput, string cause = "its request exceeds client-query-buffer-limit")
    {
        if (Lifecycle.TryBecome(ConnectionState.Killed))
        {
            _node.Logger.LogWarning("Client {Id} at {Address} closed: {Cause}", Info.Id, Info.Address, cause);
            _node.Clients.CountLimitDisconnect(isOutput);
        }

        End(ConnectionState.Killed);
    }

    /// <summary>Logs the client out and disconnects it, because its ACL user no longer exists.</summary>
    public void OnUserDeleted()
    {
        Affinity.Require(ThreadRole.Apply);
        Lifecycle.TryBecome(ConnectionState.Closing); // first, or a request could begin as the default user
        Info.Logins.Silence();
        Info.Logins.LogOut();
        _ = KillAfterGraceAsync(Task.CompletedTask);
        Lifecycle.EndStream(ConnectionState.Closing);
    }

    /// <summary>
    /// Completes an End with a state from Retiring to Dismissed, unless a reply is still owed. The connection ends only
    /// between two requests, because a pop that ran without a reply would lose its element. Apply thread only.
    /// </summary>
    public void EndIfIdle()
    {
        ConnectionState state = Lifecycle.State;
        bool waitsUntilIdle = state is > ConnectionState.Open and <= ConnectionState.Dismissed;
        if (!waitsUntilIdle || OwesReply(state))
            return;

        bool sparesWaitingClients = state is ConnectionState.Retiring or ConnectionState.Stopping;
        if (sparesWaitingClients && (IsPaused || ReceivesPushes))
            return;

        // A stopping node has already paused new requests.
        if (state == ConnectionState.Stopping || TryBeginLingering(state))
            Lifecycle.EndStream(state); // shuts the output down after the queued replies
    }

    /// <summary>Posts <see cref="EndIfIdle"/>. Thread-safe.</summary>
    public void EndIfIdleSoon() => _node.ApplyLoop.Post(EndIfIdle);

    /// <summary>Tells a client with CLIENT TRACKING to flush its cache. Thread-safe.</summary>
    public void InvalidateCacheSoon() =>
        _node.ApplyLoop.Post(() => _node.ApplyLoop.Observers.Invalidations.InvalidateAllOf(_applySide));

    /// <summary>Ends the watches, subscriptions and tracking of a closed connection. Thread-safe.</summary>
    public void UnregisterSoon()
    {
        if (Requests.Watches is { } watches)
            _node.ApplyLoop.Post(() => _node.ApplyLoop.Unwatch(watches));

        if (ReceivesPushes || Requests.Tracking is not null || Lifecycle.IsBehindProxy)
            _node.ApplyLoop.Post(_applySide.EndPushes);
    }

    /// <summary>Stops further requests, and gives the client a limited time to read its replies.</summary>
    private bool TryBeginLingering(ConnectionState state)
    {
        if (!TryQuiesce(state) || !Lifecycle.TryBecome(ConnectionState.Lingering))
            return false;

        _ = KillAfterGraceAsync(Output.WaitUntilEmptyAsync());
        return true;
    }

    /// <summary>Lets no further request begin. Returns false if one may have begun just before.</summary>
    private bool TryQuiesce(ConnectionState state)
    {
        // After the memory barrier, either the network thread sees the new state, or this thread sees IsSubmitting.
        // In the second case, the network thread posts EndIfIdle again after its batch.
        Lifecycle.TryBecome(ConnectionState.Quiescing);
        Interlocked.MemoryBarrierProcessWide();
        return !Requests.IsSubmitting && !OwesReply(state);
    }

    /// <summary>
    /// Whether the connection must stay for a reply. A dismissed client is owed those of pops and scripts that may take
    /// effect (AnyWaits), but not every reply, because a request such as WAIT could keep it forever.
    /// </summary>
    private bool OwesReply(ConnectionState state) => state != ConnectionState.Dismissed
        ? Requests.InFlight > 0
        : OutageRules.AnyWaits(OutageEvent.Dismissal, Requests) || AwaitsProposalsInOutage();

    /// <summary>
    /// Whether this node has given up on the client in an outage (MayPropose is false), but requests have yet to end.
    /// Raft must first drop a Proposed one, or it could resend it after the connection has ended. A Resolved one still
    /// gets its reply, because the connection ends only at the request that has expired. Neither is awaited behind a
    /// Deferred request, such as WAIT.
    /// </summary>
    private bool AwaitsProposalsInOutage() => !Lifecycle.MayPropose
        && Requests.Head?.State != RequestState.Deferred
        && Requests.Any(static state => state is RequestState.Proposed or RequestState.Resolved);

    /// <summary>Logs that the connection is closed for lack of memory. Thread-safe.</summary>
    public void LogOutOfMemory(string purpose) => _node.Logger.LogWarning(
        "Client {Id} at {Address} closed: this node has no memory left for its {Purpose}. INFO memory shows what it may use as total_system_memory",
        Info.Id, Info.Address, purpose);

    public void LogReplayOverLimit() => _node.Logger.LogWarning(
        "Client {Id} at {Address} cannot resume: its missed messages exceed client-output-buffer-limit",
        Info.Id, Info.Address);

    /// <summary>Reports a bug in a deferred command that is not completed yet. Thread-safe.</summary>
    public void ReportInternalError(Exception exception) => _node.ApplyLoop.Post(() =>
        _node.Engine.Observers.OnInternalError(exception, Requests.Head?.Command?.FullName ?? Info.LastCommand));

    /// <summary>
    /// Called when the client has closed its sending side. The client may still read its replies, but its blocked
    /// command stops waiting. Its subscriptions end only after its last request, whose reply may depend on them.
    /// </summary>
    public void OnInputEnded()
    {
        Lifecycle.OnInputEnded();
        if (Requests.InFlight > 0)
            _node.ApplyLoop.Post(() => _node.ApplyLoop.Blocked.Unblock(Requests, UnblockReason.Disconnected));

        _node.Hooks.Router?.Unblock(Requests, UnblockReason.Disconnected);
    }

    /// <summary>
    /// Releases other clients' writes that waited for a request like SUBSCRIBE. The release is posted, so that they
    /// follow any report of subscribers that the request has queued.
    /// </summary>
    private void UnblockWritesSoon(long lastAnswered) =>
        _node.ApplyLoop.Post(() => _node.Clients.Order.UnblockWrites(Place, lastAnswered));

    private async Task KillAfterGraceAsync(Task repliesSent)
    {
        await repliesSent.ConfigureAwait(false);
        _node.Clients.Remove(this);
        await Platform.Delay(GraceForReplies).ConfigureAwait(false);
        End(ConnectionState.Killed);
    }
}
