using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// One client connection and its life cycle. Its loop alternates between reading from the <see cref="ClientSocket"/>
/// and submitting batches through the <see cref="RequestPipeline"/>, while the apply thread (which runs all commands)
/// sends the replies.
/// </summary>
internal sealed class ClientConnection
{
    // The approximate memory of an idle connection's objects.
    private const int BaseBytes = 2 * 1024;

    // How long a client that this node disconnects may take to read its last replies.
    private static readonly TimeSpan GraceForReplies = TimeSpan.FromSeconds(1);

    private readonly ConnectionContext _node;
    private readonly ClientSocket _socket;
    private volatile bool _hasLostUser;
    private volatile bool _closing;
    private bool _isOverLimit;
    private InboundPeer? _peer;
    private ReplicaHandler? _replica;

    // When SampleIdleTime first saw that the client's exemption from the timeout had ended; null while it lasts.
    private long? _exemptUntil = long.MinValue;

    public ClientConnection(ConnectionContext node, Transport transport, ClientSession session)
    {
        _node = node;
        _socket = new ClientSocket(transport, session, node.Options, () => LogOutOfMemory("reply"));
        Session = session;
        ApplySide = new LocalClient(node, this);
        Requests = new RequestQueue(ApplySide, Output);
        Transaction = new TransactionQueue(node.Clients.CountQueued);
        Pipeline = new RequestPipeline(node, this, _socket);
    }

    public ClientSession Session { get; }

    /// <summary>The client's unanswered requests.</summary>
    public RequestQueue Requests { get; }

    /// <summary>Parses, checks and submits the client's requests.</summary>
    public RequestPipeline Pipeline { get; }

    /// <summary>
    /// Whether no more requests are parsed, because the connection is closing or is becoming a link from another node.
    /// </summary>
    public bool IsEnding => _closing || _peer is not null;

    /// <summary>Whether the client's ACL user has been deleted.</summary>
    public bool HasLostUser => Session.User.IsDeleted || _hasLostUser;

    /// <summary>The side of the connection that the apply thread uses.</summary>
    public LocalClient ApplySide { get; }

    public ServerOptions Options => _node.Options;

    /// <summary>Whether an option such as enable-debug-command admits this client.</summary>
    public bool IsAllowedBy(CommandAccess access) => access == CommandAccess.Yes
        || (access == CommandAccess.Local && ProtectedMode.IsLocal(_socket.Transport.Remote));

    /// <summary>Whether the connection uses TLS, and whether the client presented a certificate.</summary>
    public (bool IsEncrypted, bool ShowedCertificate) TlsState =>
        (_socket.Transport.IsEncrypted, _socket.Transport.HasPeerCertificate);

    /// <summary>
    /// The database of the next request that is queued for execution. Network thread only.
    /// <see cref="RequestQueue.Database"/> takes the same value later, once the earlier requests have run.
    /// </summary>
    public int NextDatabase { get; set; }

    /// <summary>The database of the running request.</summary>
    public Keyspace Keyspace => _node.Engine.Databases[Requests.Database];

    /// <summary>Commands queued by MULTI.</summary>
    public TransactionQueue Transaction { get; }

    /// <summary>The commands that the client can call. A port opened by a server module has its own table.</summary>
    public CommandTable Commands => Session.ModulePort?.Commands ?? _node.Commands;

    /// <summary>Set by ASKING: another shard group has redirected the client's next request here.</summary>
    public bool IsAsking { get; set; }

    /// <summary>
    /// Whether the client is of the given type, as in CLIENT LIST TYPE and CLIENT KILL TYPE. The type must be in lower
    /// case. Monitors count as normal.
    /// </summary>
    public bool IsOfType(string type) =>
        (type == "slave" ? "replica" : type)
            == (IsReplica ? "replica" : ApplySide.Subscriptions.Total > 0 ? "pubsub" : "normal");

    /// <summary>
    /// Whether the client's next request waits for the end of CLIENT PAUSE, or for a leader. Thread-safe.
    /// </summary>
    public bool IsPaused => Pipeline.IsPaused;

    /// <summary>
    /// Whether the timeout option may disconnect the client for being idle. A client that waits for the server is
    /// exempt. The exemption does not cover a client whose requests are held back because it is not reading its
    /// replies.
    /// </summary>
    private bool MayTimeOut =>
        (Requests.InFlight == 0 || Requests.IsBackedUp) && !ApplySide.ReceivesPushes && !IsPaused && _peer is null
            && _replica is null && !Pipeline.IsHeldBack && !Requests.IsFlushPending;

    /// <summary>
    /// A RESP2 client with subscriptions may call only a few commands, because messages would be taken for replies.
    /// </summary>
    public bool IsInSubscribedMode => ApplySide.Subscriptions.Total > 0 && Requests.ProtocolVersion == 2;

    public SendQueue Output => _socket.Output;

    public long Handle => _socket.Transport.Handle;

    /// <summary>The connection's traffic counters.</summary>
    public Traffic Traffic =>
        new(_socket.BytesReceived, Output.BytesSent, _socket.Reads, Output.Sends, Requests.LastAnswered);

    /// <summary>The bytes received and not yet run, and the free space after them.</summary>
    public (int Used, int Free) QueryBuffer =>
        (_socket.Length + ApplySide.RequestBytes,
            Math.Max(0, _socket.Capacity - _socket.Length - ApplySide.RequestBytes));

    /// <summary>The memory that the client uses on this node (CLIENT LIST tot-mem, maxmemory-clients).</summary>
    public long MemoryBytes => BaseBytes + _socket.Capacity + Output.Capacity + Transaction.Bytes +
        ApplySide.ArgumentBytes + ApplySide.Subscriptions.Bytes + (Requests.Tracking?.PrefixBytes ?? 0);

    /// <summary>Serves the client until either side ends the connection.</summary>
    /// <param name="isOverLimit">
    /// Whether the connection exceeds maxclients. If so, it is closed unless it turns out to come from another node.
    /// </param>
    public async Task RunAsync(bool isOverLimit)
    {
        _isOverLimit = isOverLimit;
        try
        {
            await ServeAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            // The client has disconnected.
        }
        catch (OutOfMemoryException)
        {
            LogOutOfMemory("request");
        }
        catch (Exception exception)
        {
            _node.Logger.LogError(exception, "Closing client {Id} at {Address}", Session.Id, Session.Address);
        }
        finally
        {
            // Only an orderly close (_closing) still sends the outstanding replies.
            if (!_closing)
                Requests.DropsReplies = true;

            OnInputEnded();
            _ = ReleaseAsync();
            await CloseAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Closes the connection after its last replies. Until they are sent, the client counts toward maxclients and its
    /// output limit applies. The client is removed from CLIENT LIST before it can see the end of the stream.
    /// </summary>
    private async ValueTask CloseAsync()
    {
        if (_closing)
            await _socket.FlushAsync().ConfigureAwait(false);

        _node.Clients.Remove(this);
        _socket.Close(isGraceful: _closing);
    }

    /// <summary>
    /// Whether the client has no unanswered request and gets no push messages, so that a reply can bypass the apply
    /// loop.
    /// </summary>
    public bool IsIdle => Pipeline.IsEmpty && !Requests.WantsNoReply && !ApplySide.ReceivesPushes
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
        _exemptUntil = MayTimeOut ? _exemptUntil ?? now : null;
        return now - Math.Max(_exemptUntil ?? now, Session.LastActiveAt);
    }

    /// <summary>Ends the connection at once (CLIENT KILL, output limits, time-out).</summary>
    public void Kill()
    {
        Requests.IsKilled = true;
        Requests.DropsReplies = true;
        _node.Clients.Remove(this);
        _socket.Abort();
    }

    /// <summary>
    /// Revokes all permissions because the client's user was deleted, and closes the connection after the queued
    /// replies. Apply thread only.
    /// </summary>
    public void OnUserDeleted()
    {
        Affinity.Require(ThreadRole.Apply);
        _hasLostUser = true;
        Session.Login = _node.Users.Anonymous;
        Session.IsAuthenticated = false;
        _node.Clients.Remove(this);
        Output.ShutdownWhenSent();
        Platform.Delay(GraceForReplies).ConfigureAwait(false).GetAwaiter().OnCompleted(Kill);
    }

    /// <summary>
    /// Answers all earlier requests, then sends <paramref name="reply"/> and ends the connection (QUIT, protocol
    /// errors).
    /// </summary>
    public void StageClose(ReadOnlyMemory<byte> reply)
    {
        Pipeline.Stage(RequestKind.Reply, null, reply);
        _closing = true;
    }

    /// <summary>
    /// Ends the stream after the last reply, but keeps reading, because a request in transit would otherwise reset the
    /// connection and could discard that reply. Only for a node that stops, and so holds all new requests back.
    /// </summary>
    public void LingerWhenIdle()
    {
        _socket.Lingers = true;
        ApplySide.CloseWhenIdle();
    }

    /// <summary>Whether the connection is about to end, so that no further request may run. Thread-safe.</summary>
    public bool IgnoresInput { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>
    /// Ends a connection that has no request in flight. Every request either gets its reply or does not run, because a
    /// pop without a reply would lose its element.
    /// </summary>
    public void EndBetweenRequests()
    {
        if (!_socket.Lingers)
        {
            // The network thread either sees the flag, or is seen as submitting and then asks for another attempt.
            IgnoresInput = true;
            Interlocked.MemoryBarrierProcessWide();
            if (Requests.IsSubmitting || Requests.InFlight > 0)
                return;

            _socket.Lingers = true;
            _ = KillAfterGraceAsync();
        }

        Output.ShutdownWhenSent();
    }

    /// <summary>Ends the connection without further replies.</summary>
    public void Abandon()
    {
        StageClose(default);
        Kill();
    }

    /// <summary>Ends the connection after the reply to the command that runs now.</summary>
    public void CloseAfterReply() => _closing = true;

    /// <summary>Whether the client is a Redis replica that has sent SYNC or PSYNC. Thread-safe.</summary>
    public bool IsReplica => _replica is not null;

    /// <summary>Turns the connection into a link from another node.</summary>
    public void BecomePeer(InboundPeer handshake) => _peer = handshake;

    /// <summary>Turns the connection into a replication stream, after SYNC or PSYNC.</summary>
    public void BecomeReplica(ReplicaHandler handler) => _replica = handler;

    /// <summary>Logs that the connection is closed for lack of memory. Thread-safe.</summary>
    public void LogOutOfMemory(string purpose) => _node.Logger.LogWarning(
        "Client {Id} at {Address} closed: this node has no memory left for its {Purpose}. INFO memory shows what it may use as total_system_memory",
        Session.Id, Session.Address, purpose);

    /// <summary>Closes the connection because a request exceeds client-query-buffer-limit.</summary>
    public void CloseForQueryBufferLimit()
    {
        _node.Logger.LogWarning("Client {Id} at {Address} closed: its request exceeds client-query-buffer-limit",
            Session.Id, Session.Address);
        _node.Clients.CountInputLimitDisconnect();
        Abandon();
    }

    /// <summary>
    /// Called when the client has closed its sending side. The client may still read its replies, but its blocked
    /// command stops waiting.
    /// </summary>
    public void OnInputEnded()
    {
        Requests.HasInputEnded = true;
        if (Requests.InFlight > 0 || ApplySide.ReceivesPushes || Requests.Tracking is not null)
        {
            _node.ApplyLoop.Post(() =>
            {
                ApplySide.EndPushes();
                _node.ApplyLoop.Unblock(Requests, UnblockReason.Disconnected);
            });
        }

        _node.Hooks.Router?.Unblock(Requests, UnblockReason.Disconnected);
    }

    /// <summary>
    /// Releases what a closed connection has registered. This waits for its last request, because a request in flight,
    /// such as WATCH or CLIENT TRACKING, may still register more.
    /// </summary>
    private async Task ReleaseAsync()
    {
        await Pipeline.DrainAsync(continuesInline: false).ConfigureAwait(false);
        Transaction.Close();
        if (Requests.Watches is { } watches)
            _node.ApplyLoop.Post(() => _node.ApplyLoop.Unwatch(watches));

        if (ApplySide.ReceivesPushes || Requests.Tracking is not null)
            _node.ApplyLoop.Post(ApplySide.EndPushes);
    }

    private async Task KillAfterGraceAsync()
    {
        await Output.WaitUntilEmptyAsync().ConfigureAwait(false);
        _node.Clients.Remove(this);
        await Platform.Delay(GraceForReplies).ConfigureAwait(false);
        Kill();
    }

    /// <summary>Backpressure: waits until Raft, or else the shard router, has capacity for more writes.</summary>
    private Task WaitForCapacityAsync()
    {
        Task capacity = _node.Submitter.WaitForCapacityAsync();
        return capacity.IsCompleted && _node.Hooks.Router is { } router ? router.WaitForCapacityAsync() : capacity;
    }

    private async Task ServeAsync()
    {
        while (true)
        {
            await _socket.YieldIfBusyAsync().ConfigureAwait(false);
            Requests.IsSubmitting = true;
            bool needsInput = Pipeline.SubmitBatch();
            Requests.IsSubmitting = false;
            if (IgnoresInput && !_socket.Lingers)
                _node.ApplyLoop.Post(ApplySide.CloseWhenIdle);

            // A connection beyond maxclients is closed unless its first input was the handshake of another node.
            // The apply thread may be setting _closing for QUIT, so false must never be written back.
            if (needsInput && _isOverLimit && _peer is null)
                _closing = true;

            if (IsEnding)
            {
                await Pipeline.DrainAsync(continuesInline: false).ConfigureAwait(false);
            }
            else if (Pipeline.MustWait)
            {
                await Pipeline.WaitAsync().ConfigureAwait(false);
                needsInput = false; // the wait may have buffered a request; parse it before reading again
            }

            if (_closing)
                return;

            if (_peer is { } peer)
            {
                _node.Clients.Remove(this);
                await _node.Peers.RunAsync(peer, _socket.Transport).ConfigureAwait(false);
                return;
            }

            if (_replica is { } replica)
            {
                await replica(_socket.Transport).ConfigureAwait(false);
                return;
            }

            if (Output.QueuedBytes > Responder.MaxUnsentBytes)
            {
                await Pipeline.WaitForOutputAsync().ConfigureAwait(false);
                needsInput = false;
            }

            if (Pipeline.AddsToBacklog && WaitForCapacityAsync() is { IsCompleted: false } capacity)
                await Pipeline.WaitForCapacityAsync(capacity).ConfigureAwait(false);

            if (needsInput
                && (Requests.HasInputEnded
                    || !_socket.TryAppendReceived(
                        await _socket.ReceiveAsync(Pipeline.NeededBytes).ConfigureAwait(false))))
            {
                OnInputEnded();
                _closing = true;
            }
        }
    }
}
