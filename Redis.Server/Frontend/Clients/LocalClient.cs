using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// The apply thread's view of a client connection: it executes node-local commands, and delivers replies and push
/// messages. Apply thread only, except for members that are documented as thread-safe.
/// </summary>
internal sealed class LocalClient(ConnectionContext node, ClientConnection connection) : IRequester, ISubscriber
{
    private readonly OutputLimitTracker _outputLimitTracker = new();

    public string Address => connection.Info.Address;

    public string Name => connection.Info.Name;

    public string UserName => connection.Info.User.Name;

    public ClientLogin? Login => connection.Info.Logins.Current;

    public bool IsRelayed => false;

    public ISubscriber Subscriber => this;

    public int ProtocolVersion => Requests.ProtocolVersion;

    public bool UsesTls => connection.TlsState.IsEncrypted;

    public Subscriptions Subscriptions { get; } = new(connection.Counted.SetSubscribed);

    /// <summary>
    /// The channels that the client can subscribe to. A module that listens on a separate port may have its own.
    /// </summary>
    public Channels Channels => connection.Info.ModulePort?.Channels ?? node.ApplyLoop.Observers.Channels;

    /// <summary>Whether the client has sent MONITOR.</summary>
    public bool IsMonitor { get; set; }

    /// <summary>The database of the running request.</summary>
    public Keyspace Keyspace => node.Engine.Databases[Requests.Database];

    /// <summary>The length of the request being executed, or 0.</summary>
    public int RequestBytes { get; private set; }

    /// <summary>The total length of the arguments of the request being executed.</summary>
    public int ArgumentBytes { get; private set; }

    private RequestQueue Requests => connection.Requests;

    // Whether the client relies on this node to apply entries, which produce its messages or invalidations.
    private bool ObservesLog => Subscriptions.Total > 0 || Requests.Tracking is not null;

    // Whether the connection closes after an outage has made its oldest request fail. It does after a subscription,
    // because client libraries repeat that only on a new connection. It stays open after other local commands, because
    // operators must stay connected. After a data command, it closes once the outage has expired.
    private bool ClosesAfterOutageError => Requests.Head?.Command is LocalCommand local
        ? local.Subscription is { Subscribes: true }
        : node.Group.Is(NodeCondition.Expired);

    private OutputBufferLimit OutputLimit => Subscriptions.Total > 0
        ? node.Options.OutputBufferLimits.PubSub : node.Options.OutputBufferLimits.Normal;

    public static LocalClient Of(ClientConnection connection) => (LocalClient)connection.Requests.Client;

    public LocalResult ExecuteLocal(ClientRequest request, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);
        if (Requests.Lifecycle.State == ConnectionState.Killed)
            return LocalResult.Replied;

        RequestParser parser = node.Handlers.Parser;
        ReadOnlySpan<byte> frame = request.Payload.Span;
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        if (request.Barrier != BarrierInFlight.None && RecheckAccess(request.Command!, args) is { } refusal)
        {
            node.Meter.RecordAnswered(request.Command, refusal, request.IsFailedCall, Requests);
            return reply.Refuse(refusal);
        }

        bool followsClientCaching = Requests.Tracking is { HasCachingCommand: true };
        long started = node.Meter.Start();
        RequestBytes = frame.Length;
        ArgumentBytes = args.TotalLength;
        LocalResult result = Run(request.Command!, args, reply);
        UnblockLaterWrites(request);
        RequestBytes = 0;
        ArgumentBytes = 0;
        RecordStatistics(request.Command!, args, reply, started);
        if (followsClientCaching)
            EndClientCaching(request.Command!);

        return result;
    }

    /// <summary>The error for a command whose barrier has brought a change of its user; otherwise null.</summary>
    private byte[]? RecheckAccess(Command command, CommandArgs args)
    {
        if (connection.Info.Logins.Refuses(LoginUse.Subscription))
            return [.. "-NOAUTH Authentication required.\r\n"u8];

        AclDenial denial = connection.Info.CheckRights(command, args);
        if (!denial.IsDenied)
            return null;

        OnDenied(denial.Reason, AclContext.TopLevel, denial.Object(command, args));
        return AclText.Bytes($"-{denial.Reply(UserName, command)}\r\n");
    }

    /// <summary>
    /// Writes that arrived after a command such as CLIENT TRACKING have waited, so that it observes them. They continue
    /// once it has run, even if its reply still waits for other nodes.
    /// </summary>
    private void UnblockLaterWrites(ClientRequest request)
    {
        if (request.Command is LocalCommand { Role: LocalRole.Observe })
            node.Clients.Order.UnblockWrites(connection.Place, request.Number);
    }

    /// <summary>CLIENT CACHING applies only to the next command other than CLIENT.</summary>
    private void EndClientCaching(Command executed)
    {
        if (executed.Container?.Name != "client")
            Requests.Tracking?.HasCachingCommand = false;
    }

    private void RecordStatistics(Command command, CommandArgs args, RespWriter reply, long started)
    {
        // reply.Head is the reply's first bytes. An error that was written as raw bytes has not been counted yet.
        if (reply.ErrorCount == 0 && reply.Head is [(byte)'-', .. ReadOnlySpan<byte> error])
            node.Meter.Statistics.CountError(error);

        bool hasFailed = reply.ErrorCount > 0 || reply.Head is [(byte)'-', ..];
        node.Meter.RecordExecuted(command, args, started, hasFailed, Requests);
    }

    /// <summary>
    /// Executes a node-local command, or a data command that bypasses the log (raft.ignored-commands).
    /// </summary>
    public LocalResult Run(Command command, CommandArgs args, RespWriter reply)
    {
        if (node.Group.IsReplayingLog && node.Handlers.NeedsReplayedLog(command, args))
            return reply.Refuse(Refusal.LogNotReplayed.Reply);

        if (node.Handlers.Find(command) is { } local)
            return local.Run(connection, args, reply);

        node.ApplyLoop.RunLocally(command, args, Requests.Database);
        return LocalResult.Replied;
    }

    public void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);
        BoundCommand local = node.Handlers.Find(command)!;
        if (local.InTransaction is { } run)
            run(connection, args, reply);
        else if (local.Run(connection, args, reply) == LocalResult.Deferred)
            reply.Error(Errors.NotInTransaction);
    }

    public void OnDenied(AclReason reason, AclContext context, string what) => node.Users.Log.Add(
        new AclLogEntry(reason, context, what, UserName, ClientDescription.DescribeWithRunningCommand(connection)));

    /// <summary>
    /// Rewrites an error so that it quotes ACL rules as the client typed them. Passwords in rules are hashed before
    /// they enter the log, so the error would otherwise quote the hash.
    /// </summary>
    public string AsTyped(string error)
    {
        foreach ((string hashed, string typed) in connection.Info.OriginalAclRules)
            error = error.Replace($"'{hashed}'", $"'{typed}'", StringComparison.Ordinal);

        return error;
    }

    /// <summary>
    /// Disconnects the client if it has subscriptions, uses tracking or is blocked, so that it tries another node.
    /// Called repeatedly in <see cref="NodeCondition.Expired"/>.
    /// </summary>
    public void OnOutageExpired()
    {
        bool waits = WaitsAndCannotTakeError() && !HasPopThatMayCommit();

        // A client of a module's port, such as Sentinel's, subscribes to that module's own channels.
        if (waits || (ObservesLog && connection.Info.ModulePort is null))
        {
            Requests.Lifecycle.GiveUp();
            CloseAfterPending();
        }
    }

    /// <summary>After a freeze, disconnects the client if a request with a token is still in flight.</summary>
    public void OnResumed()
    {
        if (!Requests.MayBeRetried(Requests.LastAnswered + 1, (int)(Requests.LastBeforeFreeze - Requests.LastAnswered)))
            return;

        Requests.Lifecycle.GiveUp();
        CloseAfterPending();
    }

    // A request has the policy Plain if its client expects errors. The client of a BLPOP or SUBSCRIBE would exit at an
    // error or ignore it, so it is disconnected instead.
    private bool WaitsAndCannotTakeError() =>
        Requests.Head is { State: RequestState.Blocked or RequestState.Deferred } head
        && head.Policy != OutagePolicy.Plain;

    // A pop that may still commit is the only request that the rules keep waiting after an outage has expired.
    private bool HasPopThatMayCommit() => OutageRules.AnyWaits(OutageEvent.Expiry, Requests);

    /// <summary>
    /// A long script pauses until the leader's next entry tells it to continue or to end, and holds up the apply loop
    /// meanwhile. This is called for each client when that entry is overdue: with Timeout at first, and later with
    /// Expiry.
    /// </summary>
    public void OnScriptOverdue(OutageEvent what)
    {
        // BUSY goes only to clients that have work in the apply loop's queue. A read that still waits for its read
        // index has none, so add some.
        if (Requests.Head is { State: RequestState.Confirming })
            node.ApplyLoop.Add(Work.Advance(Requests));

        // Losing the leader invalidates all client-side caches, but that work is queued after the script. Do it now.
        if (Requests.Tracking is { } tracking)
            node.ApplyLoop.Observers.Invalidations.InvalidateAllNow(tracking);

        AbandonIfStuckBehindScript(what);
    }

    /// <summary>
    /// Closes the connection in two cases, unless the outage rules keep one of its requests waiting:
    /// <para>Its oldest request may still take effect, so BUSY would be untrue. A client that expects errors first gets
    /// TIMEOUT (InDoubt), which says that the outcome is unknown.</para>
    /// <para>The client depends on messages or invalidations, and the event is Expiry.</para>
    /// </summary>
    private void AbandonIfStuckBehindScript(OutageEvent what)
    {
        // A request has had no effect if it waits for its read index (Confirming) or has yet to run (Ready), and a
        // Resolved one has its reply. Any other is treated as if it may still take effect, and so is one that was
        // relayed to another shard group.
        bool isTooLateForBusy = Requests.Head is { WasRelayed: true }
            or { State: not (RequestState.Confirming or RequestState.Ready or RequestState.Resolved) };
        if (!Requests.Lifecycle.SendsReplies || OutageRules.AnyWaits(what, Requests))
            return;

        bool isAffected = isTooLateForBusy || (ObservesLog && what == OutageEvent.Expiry);
        if (!isAffected)
            return;

        // The request cannot wait any longer, so it expires whatever the event was. A request's GiveUp, unlike the
        // connection's, records and returns what the outage rules decide for it.
        // A proxy would take the error for the script's own, whereas it resends the request after a close.
        bool needsReply = isTooLateForBusy && !Requests.WantsNoReply && !Requests.Lifecycle.IsBehindProxy;
        if (needsReply && Requests.Head!.GiveUp(OutageEvent.Expiry) == OutageAction.Error)
            connection.Output.Append(Refusal.InDoubt.Reply);

        connection.Output.Flush();
        Requests.Lifecycle.Abandon();
    }

    /// <summary>
    /// Queues the reply to the oldest request. If it is an error that an outage has caused, the connection may be
    /// closed after the error or in place of it.
    /// </summary>
    public void Respond(RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!Requests.Lifecycle.SendsReplies)
            return; // a paused script may still finish its reply after OnScriptOverdue has abandoned the connection

        bool isError = reply.Head is [(byte)'-', ..];

        // The request has a Refusal if the node has refused it or does not know its outcome. An ordinary error of the
        // command, such as WRONGTYPE, leaves the action null.
        OutageAction? action = null;
        if (isError && Requests.Head?.Refusal is { } refusal)
        {
            action = OutageRules.Conclude(
                Requests, refusal, node.Group, node.Options.Raft.Forwards, ClosesAfterOutageError);
        }

        if (action == OutageAction.Close || (isError && Requests.Head is { EndsProxyLink: true }))
        {
            Requests.Lifecycle.Abandon();
            return;
        }

        Refusal? redirect = isError ? Refusal.Parse(reply.Head) : null;
        QueueReply(reply, redirect);
        if (redirect?.Is(Refusal.Moved) == true)
            node.Hooks.Moved?.Invoke(connection);
        else if (action == OutageAction.ErrorThenClose)
            Requests.Lifecycle.GiveUp();
    }

    /// <summary>Queues a reply. A MOVED or ASK may need a different port for this client.</summary>
    private void QueueReply(RespWriter reply, Refusal? redirect)
    {
        if (redirect is not null && ClientPorts.RewriteRedirect(redirect, connection) is { } corrected)
            connection.Output.Append(corrected);
        else
            reply.MoveTo(new ReplyQueue(connection.Output));
    }

    public void OnAnswered()
    {
        node.Clients.Counters.CountRequest();
        connection.OnAnswered();
        connection.EndIfIdle();
        KillIfTooSlow();
    }

    public void Push(ReadOnlySpan<byte> message, bool beforeReply = false)
    {
        Affinity.Require(ThreadRole.Apply);
        if (connection.Info.Logins.Refuses(LoginUse.Push))
        {
            node.ApplyLoop.Responder.Positions.End(Requests);
            return;
        }

        node.ApplyLoop.Responder.Push(Requests, message, beforeReply);
        KillIfTooSlow();
    }

    /// <inheritdoc cref="ISubscriber.CloseAfterPending"/>
    public void CloseAfterPending()
    {
        node.ApplyLoop.Responder.Positions.End(Requests);
        connection.End(ConnectionState.Dismissed);
    }

    /// <summary>
    /// Called before a subscription is made. Limits how far back it may be resumed, or else writes the position from
    /// which a proxy can continue it.
    /// </summary>
    public void OnSubscribing(RespWriter reply)
    {
        if (Subscriptions.Resumption is { } resumption)
            resumption.HideThrough(node.Users.RightsSince(UserName, node.Group));
        else if (Requests.Lifecycle.IsBehindProxy && connection.Info.ModulePort is null)
            node.ApplyLoop.Responder.Positions.Begin(Requests, reply);
    }

    /// <summary>Ends the client's subscriptions, monitoring and tracking.</summary>
    public void EndPushes()
    {
        Affinity.Require(ThreadRole.Apply);
        Channels.UnsubscribeAll(this);
        Subscriptions.Resumption = null;
        node.ApplyLoop.Responder.Positions.End(Requests);
        node.Meter.Monitors.Remove(this);
        IsMonitor = false;
        EndTracking();
    }

    /// <summary>CLIENT TRACKING OFF.</summary>
    public void EndTracking()
    {
        Affinity.Require(ThreadRole.Apply);
        if (Requests.Tracking is { } session)
        {
            node.ApplyLoop.Observers.Invalidations.Disable(session);
            Requests.Tracking = null;
        }
    }

    public bool MayReceive(long bytes) => connection.Output.QueuedBytes + bytes <= OutputLimit.EffectiveHardLimit;

    /// <summary>Closes the connection if its unsent output exceeds client-output-buffer-limit.</summary>
    /// <remarks>Thread-safe.</remarks>
    public void KillIfTooSlow()
    {
        if (_outputLimitTracker.Exceeds(OutputLimit, connection.Output.QueuedBytes) && !connection.Output.IsClosed)
            CutOff(lacksMemory: false);
    }

    /// <summary>
    /// Closes the connection, because its output exceeds the limit or there is no memory for its reply.
    /// </summary>
    public void CutOff(bool lacksMemory)
    {
        if (lacksMemory)
        {
            connection.LogOutOfMemory("reply");
            connection.End(ConnectionState.Killed);
        }
        else
        {
            connection.KillAtLimit(isOutput: true, "its output exceeds client-output-buffer-limit");
        }
    }
}
