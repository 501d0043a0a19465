namespace Redis.Server.Frontend;

/// <summary>
/// Executes a node-local command. Returns true if it has replied, and false if it will reply later through
/// <see cref="IApplyLoop.Complete"/>.
/// </summary>
internal delegate bool LocalHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>A <see cref="LocalHandler"/> that always replies immediately.</summary>
internal delegate void LocalReplyHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>A <see cref="LocalReplyHandler"/> whose reply does not depend on the client.</summary>
internal delegate void NodeReplyHandler(ClientServices services, CommandArgs args, RespWriter reply);

/// <summary>A command that never enters the log. The node that receives it executes it.</summary>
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

    /// <summary>Creates a command that does not depend on the client, so that scripts can call it too.</summary>
    public static LocalCommand ClientIndependent(string name, int arity, CommandFlags flags, AclCategories categories,
        NodeReplyHandler run, bool allowsPipelining = false) =>
        new(name, arity, flags, categories, (client, args, reply) => run(client.Services, args, reply))
        {
            InScript = run,
            AllowsPipelining = allowsPipelining,
        };

    public LocalHandler Run { get; }

    /// <summary>The handler for calls from scripts; null if they may not call it.</summary>
    public NodeReplyHandler? InScript { get; init; }

    /// <summary>The handler inside EXEC, where a reply cannot be deferred.</summary>
    public LocalHandler InTransaction
    {
        get => field ?? Run;
        init;
    }

    /// <summary>
    /// Returns the error with which this node refuses the command regardless of its arguments, or null. The check runs
    /// when the command arrives. Inside MULTI, a refusal therefore aborts the transaction, as it does for Redis's
    /// protected commands.
    /// </summary>
    public Func<ClientConnection, string?> Refusal { get; init; } = static _ => null;

    /// <summary>
    /// Whether the command leaves the user, the protocol and the options unchanged. If so, the requests pipelined after
    /// it can be checked without waiting for its reply.
    /// </summary>
    public bool AllowsPipelining { get; init; }

    /// <summary>
    /// Runs as soon as the command arrives, for a command that changes how the requests pipelined after it are treated.
    /// <see cref="Run"/> is still called later, in request order.
    /// </summary>
    public Action<ClientConnection, CommandArgs>? OnArrival { get; init; }

    /// <summary>
    /// Produces the reply on the network thread, so that the command works while the apply thread is busy. Used only if
    /// the client has no other request pending.
    /// </summary>
    public Func<ClientServices, byte[]>? InlineReply { get; init; }

    public override bool RunsOnReceipt => OnArrival is not null;

    /// <summary>Whether the command may change replicated state although it is not flagged as a write.</summary>
    public bool MayChangeCluster { get; init; }

    /// <summary>Whether the argument at an index may be a password, which logs must redact.</summary>
    public Func<CommandArgs, int, bool>? IsSecret { get; init; }

    /// <summary>
    /// Whether MULTI refuses to queue it. The restriction comes from RedisRaft, not from Redis, so COMMAND INFO does
    /// not show it.
    /// </summary>
    public bool IsForbiddenInMulti { get; init; }

    /// <summary>Whether it runs immediately between MULTI and EXEC instead of being queued.</summary>
    public bool IsNeverQueued { get; init; }

    /// <summary>For SUBSCRIBE, UNSUBSCRIBE and their variants: what the command changes. Otherwise null.</summary>
    public (SubscriptionKind Kind, bool Subscribes)? Subscription { get; init; }

    /// <summary>Whether a RESP2 client may call it in subscribed mode.</summary>
    public bool IsAllowedToSubscribers { get; init; }
}
