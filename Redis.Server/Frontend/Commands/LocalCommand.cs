namespace Redis.Server.Frontend;

/// <summary>
/// Runs a command that concerns this node or connection. False: the reply comes later
/// (<see cref="Redis.Server.Application.Complete"/>).
/// </summary>
internal delegate bool LocalHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>As <see cref="LocalHandler"/>, for handlers that always reply at once.</summary>
internal delegate void LocalReplyHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>As <see cref="LocalReplyHandler"/>, for what is the same to all clients of the node.</summary>
internal delegate void NodeReplyHandler(ClientServices services, CommandArgs args, RespWriter reply);

/// <summary>A row of the command table that never enters the log: answered by the node that got it.</summary>
internal sealed class LocalCommand : Command
{
    public LocalCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, LocalReplyHandler run,
        params IReadOnlyList<KeySpec> keys)
        : base(name, arity, flags | CommandFlags.Local, categories, handler: null, keys)
    {
        Run = (client, args, reply) =>
        {
            run(client, args, reply);
            return true;
        };
    }

    public LocalCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, LocalHandler run,
        params IReadOnlyList<KeySpec> keys)
        : base(name, arity, flags | CommandFlags.Local, categories, handler: null, keys) => Run = run;

    /// <summary>A command about the node, which scripts may call, too.</summary>
    public static LocalCommand OfNode(string name, int arity, CommandFlags flags, AclCategories categories,
        NodeReplyHandler run, bool isTransparent = false) =>
        new(name, arity, flags, categories, (client, args, reply) => run(client.Services, args, reply))
        {
            InScript = run,
            IsTransparent = isTransparent,
        };

    public LocalHandler Run { get; }

    /// <summary>What runs it for scripts; null: they may not call it.</summary>
    public NodeReplyHandler? InScript { get; init; }

    /// <summary>What runs it inside EXEC, where a reply cannot come later.</summary>
    public LocalHandler InTransaction
    {
        get => field ?? Run;
        init;
    }

    /// <summary>
    /// The error with which this node refuses it, whatever its arguments; null if it does not. The gate asks early, so
    /// that such a command aborts a transaction when it is queued, as Redis's protected commands do.
    /// </summary>
    public Func<ClientConnection, string?> Refusal { get; init; } = static _ => null;

    /// <summary>
    /// It changes nothing that the gate checks (user, protocol, options), so later requests in a pipeline need not wait
    /// for it.
    /// </summary>
    public bool IsTransparent { get; init; }

    /// <summary>
    /// Tells what a request means for those behind it, which do not wait until it has run; or returns the error with
    /// which it is refused. The command itself still runs in its turn.
    /// </summary>
    public Func<ClientConnection, CommandArgs, byte[]?>? Ahead { get; init; }

    /// <summary>
    /// The reply for a client that waits for nothing else: it gets it past the application, however busy that is.
    /// </summary>
    public Func<ClientServices, byte[]>? AtOnce { get; init; }

    public override bool ActsAhead => Ahead is not null;

    /// <summary>Whether it may change replicated state although it is not flagged as a write.</summary>
    public bool MayChangeCluster { get; init; }

    /// <summary>Whether the argument at an index may be a password, which logs must redact.</summary>
    public Func<CommandArgs, int, bool>? IsSecret { get; init; }

    /// <summary>It may not be queued by MULTI (a rule of RedisRaft's, which COMMAND INFO does not show).</summary>
    public bool IsBarredFromMulti { get; init; }

    /// <summary>Between MULTI and EXEC it runs at once instead of being queued.</summary>
    public bool IsNeverQueued { get; init; }

    /// <summary>
    /// A RESP2 client with subscriptions may call it: where its reply is a message, or takes it out of that state.
    /// </summary>
    public bool IsAllowedToSubscribers { get; init; }
}
