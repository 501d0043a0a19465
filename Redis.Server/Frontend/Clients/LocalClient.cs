using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend;

/// <summary>
/// The apply thread's view of a client connection: it executes node-local commands, and delivers replies and push
/// messages. Apply thread only, except for members that are documented as thread-safe.
/// </summary>
internal sealed class LocalClient(ClientServices services, ClientConnection connection) : IRequester, ISubscriber
{
    private readonly OutputLimitTracker _outputLimitTracker = new();
    private bool _closesWhenIdle;

    public string Address => connection.Session.Address;

    public string Name => connection.Session.Name;

    public string UserName => connection.Session.User.Name;

    public ClientLogin? Login => connection.Session.Login;

    public bool IsProxied => false;

    public ISubscriber Subscriber => this;

    public int ProtocolVersion => Requests.ProtocolVersion;

    public bool UsesTls => connection.TlsState.IsEncrypted;

    public Subscriptions Subscriptions { get; } = new();

    /// <summary>
    /// The channels that the client can subscribe to. A module that listens on a separate port may have its own.
    /// </summary>
    public Channels Channels => connection.Session.ModulePort?.Channels ?? services.Channels;

    /// <summary>Whether the client has sent MONITOR.</summary>
    public bool IsMonitor { get; set; }

    /// <summary>
    /// Whether the client is a subscriber or a monitor, and so receives unsolicited messages. Thread-safe.
    /// </summary>
    public bool ReceivesPushes => Subscriptions.Total > 0 || IsMonitor;

    /// <summary>The length of the request being executed, or 0.</summary>
    public int RequestBytes { get; private set; }

    /// <summary>The total length of the arguments of the request being executed.</summary>
    public int ArgumentBytes { get; private set; }

    private RequestStream Requests => connection.Requests;

    private OutputBufferLimit OutputLimit => Subscriptions.Total > 0
        ? services.Options.OutputBufferLimits.PubSub : services.Options.OutputBufferLimits.Normal;

    public bool ExecuteLocal(ClientRequest request, RespWriter reply)
    {
        if (Requests.IsKilled)
            return true;

        RequestParser parser = services.LocalParser;
        ReadOnlySpan<byte> frame = request.Payload.Span;
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        bool followsClientCaching = Requests.Tracking is { HasCachingCommand: true };
        long started = services.Meter.Start();
        RequestBytes = frame.Length;
        ArgumentBytes = args.TotalLength;
        bool isAnswered = Run(request.Command!, args, reply);
        RequestBytes = 0;
        ArgumentBytes = 0;

        // An error that was written as raw bytes has not been counted yet.
        if (reply.ErrorCount == 0 && reply.Head is [(byte)'-', .. ReadOnlySpan<byte> error])
            services.Meter.Statistics.CountError(error);

        bool hasFailed = reply.ErrorCount > 0 || reply.Head is [(byte)'-', ..];
        services.Meter.RecordExecuted(request.Command!, args, started, hasFailed, Requests);
        if (followsClientCaching && request.Command!.Container?.Name != "client")
            Requests.Tracking?.HasCachingCommand = false; // CLIENT CACHING applies to one command

        return isAnswered;
    }

    /// <summary>
    /// Executes a node-local command, or a data command that bypasses the log (raft.ignored-commands). Returns false if
    /// the reply is deferred.
    /// </summary>
    public bool Run(Command command, CommandArgs args, RespWriter reply)
    {
        if (command is LocalCommand local)
            return local.Run(connection, args, reply);

        services.Host.ApplyLoop.RunLocally(command, args, Requests.Database);
        return true;
    }

    public void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply)
    {
        if (!((LocalCommand)command).InTransaction(connection, args, reply))
            reply.Error(Errors.NotInTransaction);
    }

    public void OnDenied(AclReason reason, AclContext context, string what) => services.AclLog.Add(
        new AclLogEntry(reason, context, what, UserName, ClientDescription.DescribeWithRunningCommand(connection)));

    /// <summary>
    /// Rewrites an error so that it quotes ACL rules as the client typed them. Passwords in rules are hashed before
    /// they enter the log, so the error would otherwise quote the hash.
    /// </summary>
    public string AsTyped(string error)
    {
        foreach ((string hashed, string typed) in connection.Session.OriginalAclRules)
            error = error.Replace($"'{hashed}'", $"'{typed}'", StringComparison.Ordinal);

        return error;
    }

    /// <summary>
    /// Called when this client's request was sent to a leader that can no longer be reached. The connection is closed
    /// once the earlier replies are sent, so the client sees the same as when a standalone Redis crashes. A subscriber
    /// stays connected and gets an error instead.
    /// </summary>
    public void OnGroupUnreachable()
    {
        if (Subscriptions.Total == 0)
        {
            Requests.DropsReplies = true;
            CloseAfterPending();
        }
    }

    public void Respond(RespWriter reply)
    {
        ReadOnlySpan<byte> head = reply.Head;
        bool isMoved = head is [(byte)'-', (byte)'M', ..] && head.StartsWith("-MOVED "u8);

        // A MOVED or ASK reply may need a different port for this client. The first letter is a cheap filter.
        bool mayRedirect = head is [(byte)'-', (byte)'M' or (byte)'A', ..];
        if (mayRedirect && ClientPorts.RewriteRedirect(head, connection) is { } corrected)
            connection.Output.Append(corrected);
        else
            reply.MoveTo(new ReplyQueue(connection.Output));

        if (isMoved)
            services.Hooks.Moved?.Invoke(connection);
    }

    public void OnAnswered()
    {
        connection.Pipeline.OnAnswered();
        CloseIfIdle();
        KillIfTooSlow();
    }

    public void Push(ReadOnlySpan<byte> message, bool beforeReply = false)
    {
        services.Host.ApplyLoop.Push(Requests, message, beforeReply);
        KillIfTooSlow();
    }

    /// <inheritdoc cref="ISubscriber.CloseAfterPending"/>
    /// <remarks>Thread-safe.</remarks>
    public void CloseAfterPending() => connection.Output.ShutdownWhenSent();

    /// <summary>
    /// Closes the connection once all its requests are answered, unless it is a subscriber or a monitor.
    /// </summary>
    public void CloseWhenIdle()
    {
        _closesWhenIdle = true;
        CloseIfIdle();
    }

    /// <summary>Ends the client's subscriptions, monitoring and tracking.</summary>
    public void EndPushes()
    {
        Channels.UnsubscribeAll(this);
        services.Meter.Monitors.Remove(this);
        IsMonitor = false;
        EndTracking();
    }

    /// <summary>CLIENT TRACKING OFF.</summary>
    public void EndTracking()
    {
        if (Requests.Tracking is { } session)
        {
            services.Invalidations.Disable(session);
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
        }
        else
        {
            services.Logger.LogWarning("Client {Id} at {Address} closed: its output exceeds client-output-buffer-limit",
                connection.Session.Id, Address);
            services.Clients.CountOutputLimitDisconnect();
        }

        connection.Kill();
    }

    private void CloseIfIdle()
    {
        if (_closesWhenIdle && Requests.InFlight == 0 && !connection.IsPaused && !ReceivesPushes)
            CloseAfterPending();
    }
}
