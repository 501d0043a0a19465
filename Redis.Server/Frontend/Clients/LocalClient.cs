using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend;

/// <summary>
/// A client of this node as the application knows it: what concerns this node or the connection runs here, and replies
/// and messages leave. Application's turn, where nothing else is said.
/// </summary>
internal sealed class LocalClient(ClientServices services, ClientConnection connection) : IRequester, ISubscriber
{
    private readonly OutputSlowness _slowness = new();
    private bool _leavesWhenIdle;

    public string Address => connection.Session.Address;

    public string Name => connection.Session.Name;

    public string UserName => connection.Session.User.Name;

    public ClientLogin? Login => connection.Session.Login;

    public bool IsProxied => false;

    public ISubscriber Subscriber => this;

    public int ProtocolVersion => Requests.ProtocolVersion;

    public bool UsesTls => connection.Proof.IsEncrypted;

    public Subscriptions Subscriptions { get; } = new();

    /// <summary>Where it subscribes.</summary>
    public Channels Channels => connection.Session.ModulePort?.Channels ?? services.Channels;

    /// <summary>Whether it sees what others ask (MONITOR).</summary>
    public bool IsMonitor { get; set; }

    /// <summary>Whether it gets messages that are no replies: a subscriber or a monitor. Any thread.</summary>
    public bool Listens => Subscriptions.Total > 0 || IsMonitor;

    /// <summary>Bytes of the request that runs at the moment; 0 when there is none.</summary>
    public int RequestBytes { get; private set; }

    /// <summary>Bytes of its arguments.</summary>
    public int ArgumentBytes { get; private set; }

    private RequestStream Requests => connection.Requests;

    private OutputBufferLimit OutputLimit => Subscriptions.Total > 0
        ? services.Options.OutputBufferLimits.PubSub : services.Options.OutputBufferLimits.Normal;

    public bool ExecuteLocal(ClientRequest request, RespWriter reply)
    {
        RequestParser parser = services.LocalParser;
        ReadOnlySpan<byte> frame = request.Payload.Span;
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        bool wasCachingGiven = Requests.Tracking is { IsCachingGiven: true };
        long started = services.Meter.Start();
        RequestBytes = frame.Length;
        ArgumentBytes = args.TotalLength;
        bool isAnswered = Run(request.Command!, args, reply);
        RequestBytes = 0;
        ArgumentBytes = 0;
        if (reply.ErrorCount == 0 && reply.Head is [(byte)'-', .. ReadOnlySpan<byte> ready])
            services.Meter.Statistics.CountError(ready);

        bool hasFailed = reply.ErrorCount > 0 || reply.Head is [(byte)'-', ..];
        services.Meter.Ran(request.Command!, args, started, hasFailed, Requests);
        if (wasCachingGiven && request.Command!.Container?.Name != "client")
            Requests.Tracking?.IsCachingGiven = false; // CLIENT CACHING counts for one command

        return isAnswered;
    }

    /// <summary>
    /// Runs a command on this node alone: one that concerns it, or a data command past the log (raft.ignored-commands).
    /// </summary>
    public bool Run(Command command, CommandArgs args, RespWriter reply)
    {
        if (command is LocalCommand local)
            return local.Run(connection, args, reply);

        services.Host.Application.RunLocally(command, args, Requests.Database);
        return true;
    }

    public void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply)
    {
        if (!((LocalCommand)command).InTransaction(connection, args, reply))
            reply.Error(Errors.NotInTransaction);
    }

    public void Denied(AclReason reason, AclContext context, string what) => services.AclLog.Add(
        new AclLogEntry(reason, context, what, UserName, ClientDescription.AtItsTurn(connection)));

    public string AsTyped(string error)
    {
        foreach ((string hidden, string typed) in connection.Session.HiddenRules)
            error = error.Replace($"'{hidden}'", $"'{typed}'", StringComparison.Ordinal);

        return error;
    }

    /// <summary>
    /// The leader that answered for this client is lost. Its connection ends after the replies that it has, as if a
    /// single Redis had died. A subscriber stays, and gets an error.
    /// </summary>
    public void LoseLeader()
    {
        if (Subscriptions.Total == 0)
        {
            Requests.IsMuted = true;
            Dismiss();
        }
    }

    public void Respond(RespWriter reply)
    {
        ReadOnlySpan<byte> head = reply.Head;
        bool isMoved = head is [(byte)'-', (byte)'M', ..] && head.StartsWith("-MOVED "u8);
        bool mayRedirect = head is [(byte)'-', (byte)'M' or (byte)'A', ..];
        if (mayRedirect && ClientPorts.Correct(head, connection) is { } corrected)
            connection.Output.Append(corrected);
        else
            reply.MoveTo(new ReplyQueue(connection.Output));

        if (isMoved)
            services.Hooks.Moved?.Invoke(connection);
    }

    public void Answered()
    {
        connection.Pipeline.OnAnswered();
        LeaveIfIdle();
        KillIfTooSlow();
    }

    public void Push(ReadOnlySpan<byte> message, bool isAhead = false)
    {
        services.Host.Application.Push(Requests, message, isAhead);
        KillIfTooSlow();
    }

    /// <inheritdoc cref="ISubscriber.Dismiss"/>
    /// <remarks>Any thread.</remarks>
    public void Dismiss() => connection.Output.ShutdownWhenSent();

    /// <summary>
    /// Ends the connection once all requests are answered. Subscribers and monitors stay.
    /// </summary>
    public void DismissWhenIdle()
    {
        _leavesWhenIdle = true;
        LeaveIfIdle();
    }

    /// <summary>Nothing will be pushed to this client any more.</summary>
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

    public bool MayReceive(long bytes) => connection.Output.Waiting + bytes <= OutputLimit.MostAtOnce;

    /// <summary>Ends a connection whose output waits for the client beyond client-output-buffer-limit.</summary>
    /// <remarks>Any thread.</remarks>
    public void KillIfTooSlow()
    {
        if (_slowness.Exceeds(OutputLimit, connection.Output.Waiting) && !connection.Output.IsClosed)
            CutOff(lacksMemory: false);
    }

    public void CutOff(bool lacksMemory)
    {
        if (lacksMemory)
        {
            connection.LackMemory("reply");
        }
        else
        {
            services.Logger.LogWarning("Client {Id} at {Address} closed: its output exceeds client-output-buffer-limit",
                connection.Session.Id, Address);
            services.Clients.CountCutOffForOutput();
        }

        connection.Kill();
    }

    private void LeaveIfIdle()
    {
        if (_leavesWhenIdle && Requests.InFlight == 0 && !connection.IsHeldBack && !Listens)
            Dismiss();
    }
}
