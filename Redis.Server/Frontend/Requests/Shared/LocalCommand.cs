using System.Text;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Identifies the local commands that the request path treats specially, so that it need not compare names.
/// </summary>
internal enum LocalRole
{
    None,
    Auth,
    Hello,
    SetUser,
    DeleteUser,
    Unblock,
    Wait,
    GetOptions,
    Ping,
    Reset,
    Time,

    /// <summary>CLUSTER SLOTS and the like, which may defer their replies after a restart.</summary>
    SlotQuery,

    /// <summary>MONITOR or CLIENT TRACKING, which change what a client is told about others' writes.</summary>
    Observe,
}

/// <summary>Executes a node-local command.</summary>
internal delegate LocalResult LocalHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>A <see cref="LocalHandler"/> that always replies immediately.</summary>
internal delegate void LocalReplyHandler(ClientConnection client, CommandArgs args, RespWriter reply);

/// <summary>A <see cref="LocalReplyHandler"/> whose reply does not depend on the client.</summary>
internal delegate void NodeReplyHandler(CommandArgs args, RespWriter reply);

/// <summary>Returns the position of an argument, or -1.</summary>
internal delegate int ArgumentFinder(CommandArgs args);

/// <summary>A command that the receiving node executes itself, without a log entry, such as INFO or CLIENT.</summary>
/// <remarks>
/// The node may lack a write that a client has seen acknowledged. Even the leader may, because a follower can commit
/// first. These properties decide where a call waits for a read index, so that it sees such writes:
/// <code>
/// property                              waits                                          example
/// NeedsAllWrites                        at a leader that a follower may be ahead of    the default
/// NeedsAllWrites and WaitsAtFollowers   there, and at followers                        SAVE
/// ReadsReplicatedState                  at every node                                  PUBSUB NUMSUB
/// </code>
/// </remarks>
internal abstract class LocalCommand(
    string name, int arity, CommandFlags flags, AclCategories categories, IReadOnlyList<KeySpec> keys)
    : Command(name, arity, flags | CommandFlags.Local, categories, handler: null, keys)
{
    public LocalRole Role { get; init; }

    /// <summary>Whether this call must see every acknowledged write when it runs at the leader.</summary>
    public bool NeedsAllWrites(CommandArgs args) =>
        !Has(CommandFlags.NoBarrier) && NeedsAllWritesIf?.Invoke(args) != false;

    /// <summary>Limits NeedsAllWrites to some calls; null if the arguments do not matter.</summary>
    public CallPredicate? NeedsAllWritesIf { get; init; }

    /// <summary>
    /// Whether NeedsAllWrites applies at followers too, because the command saves or shows the data. Other commands
    /// must stay prompt at a follower that lags, because operators use them to find out why.
    /// </summary>
    public bool WaitsAtFollowers { get; init; }

    /// <summary>Whether the reply comes from replicated state, so that any node waits for a read index first.</summary>
    public bool ReadsReplicatedState { get; init; }

    /// <summary>
    /// Finds the argument with the id of the client to unblock. The call waits while that client has sent a command
    /// that may yet block. Null if the command unblocks no client.
    /// </summary>
    public ArgumentFinder? AwaitedClientAt { get; init; }

    /// <summary>Selects the calls that run even during CLIENT PAUSE or an election; null if there are none.</summary>
    public CallPredicate? IgnoresPauseIf { get; init; }

    public abstract bool RunsInScripts { get; }

    /// <summary>
    /// Whether the requests pipelined after it are staged without waiting for its reply. Its handler must not defer
    /// that reply. It must neither change what staging reads, such as the user, the protocol or the options, nor use
    /// what staging changes, as CLIENT INFO and ACL LOG do.
    /// </summary>
    public bool AllowsPipelining { get; init; }

    /// <summary>
    /// Whether the handler may change replicated state although the command is not flagged as a write, like DEBUG. Such
    /// a command cannot have an idempotency token.
    /// </summary>
    public bool MayChangeCluster { get; init; }

    /// <summary>
    /// Whether MULTI refuses to queue it. The restriction comes from RedisRaft, not from Redis, so COMMAND INFO does
    /// not show it.
    /// </summary>
    public bool IsForbiddenInMulti { get; init; }

    /// <summary>Whether it runs immediately between MULTI and EXEC instead of being queued.</summary>
    public bool IsNeverQueued { get; init; }

    /// <summary>For SUBSCRIBE, UNSUBSCRIBE and their variants: what the command changes. Otherwise null.</summary>
    public (SubscriptionKind Kind, bool Subscribes)? Subscription { get; init; }

    public override bool ChangesSubscriptions => Subscription is not null;

    /// <summary>
    /// Whether it changes what its client is told about others' writes. Later writes must not overtake it.
    /// </summary>
    public bool ChangesObserver => Subscription is not null || Role is LocalRole.Observe or LocalRole.Reset;

    /// <summary>Whether a RESP2 client may call it in subscribed mode.</summary>
    public bool IsAllowedToSubscribers { get; init; }

    /// <summary>
    /// Resolves the handlers for one node. The families are that node's objects that implement commands.
    /// </summary>
    public abstract BoundCommand Bind(IEnumerable<object> families);
}

/// <summary>
/// A local command whose handlers are methods of the class <typeparamref name="T"/>, which is called its family. All
/// nodes of a process share this row of the command table, but each node creates its own instance of the family. Each
/// handler is therefore given as a function from that instance to its method, which Bind calls. A command that needs
/// nothing from its node has the family <see cref="object"/>.
/// </summary>
internal sealed class LocalCommand<T>(string name, int arity, CommandFlags flags, AclCategories categories,
    Func<T, LocalHandler> run, params IReadOnlyList<KeySpec> keys) : LocalCommand(name, arity, flags, categories, keys)
{
    public LocalCommand(string name, int arity, CommandFlags flags, AclCategories categories,
        Func<T, LocalReplyHandler> run, params IReadOnlyList<KeySpec> keys)
        : this(name, arity, flags, categories, family => LocalReplies.Immediate(run(family)), keys)
    {
    }

    /// <summary>Creates a command that does not depend on the client, so that scripts can call it too.</summary>
    public LocalCommand(string name, int arity, CommandFlags flags, AclCategories categories,
        Func<T, NodeReplyHandler> run)
        : this(name, arity, flags, categories, family => ForClients(run(family))) => InScript = run;

    /// <summary>The handler for calls from scripts; null if they may not call it.</summary>
    public Func<T, NodeReplyHandler>? InScript { get; init; }

    /// <summary>The handler inside EXEC, where a reply cannot be deferred.</summary>
    public Func<T, LocalReplyHandler>? InTransaction { get; init; }

    /// <summary>
    /// Returns the error with which this node refuses the command regardless of its arguments, or null. The check runs
    /// when the command arrives. Inside MULTI, a refusal therefore aborts the transaction, as it does for Redis's
    /// protected commands.
    /// </summary>
    public Func<T, Func<ClientConnection, string?>>? Refusal { get; init; }

    /// <summary>Selects the calls that wait or are refused while <c>IsReplayingLog</c> is true. Thread-safe.</summary>
    public Func<T, CallPredicate>? NeedsReplayedLogIf { get; init; }

    /// <summary>Selects the calls that allow pipelining, if not all do. Thread-safe.</summary>
    public Func<T, CallPredicate>? AllowsPipeliningIf { get; init; }

    /// <summary>
    /// Runs as soon as the command arrives, for a command that changes how the requests pipelined after it are treated.
    /// Its handler is still called later, in request order.
    /// </summary>
    public Func<T, Action<ClientConnection, CommandArgs>>? OnArrival { get; init; }

    /// <summary>
    /// Produces the reply on the network thread, so that the command works while the apply thread is busy. Used only if
    /// the client has no other request pending.
    /// </summary>
    public Func<T, Func<ClientConnection, byte[]>>? InlineReply { get; init; }

    public override bool RunsOnReceipt => OnArrival is not null;

    public override bool RunsInScripts => InScript is not null;

    public override BoundCommand Bind(IEnumerable<object> families)
    {
        T family = families.OfType<T>().FirstOrDefault()
            ?? throw new InvalidOperationException($"The node has no {typeof(T).Name} to run {FullName}.");
        return new BoundCommand(run(family), InTransaction?.Invoke(family), InScript?.Invoke(family),
            Refusal?.Invoke(family), OnArrival?.Invoke(family), InlineReply?.Invoke(family),
            NeedsReplayedLogIf?.Invoke(family), AllowsPipeliningIf?.Invoke(family));
    }

    private static LocalReplyHandler ForClients(NodeReplyHandler handler) => (_, args, reply) => handler(args, reply);
}

/// <summary>The handlers of a <see cref="LocalCommand{T}"/> on one node.</summary>
internal sealed record BoundCommand(
    LocalHandler Run, LocalReplyHandler? InTransaction, NodeReplyHandler? InScript,
    Func<ClientConnection, string?>? Refusal, Action<ClientConnection, CommandArgs>? OnArrival,
    Func<ClientConnection, byte[]>? InlineReply, CallPredicate? NeedsReplayedLogIf,
    CallPredicate? AllowsPipeliningIf);

/// <summary>The handlers of all local commands on one node.</summary>
internal sealed class LocalHandlers(IEnumerable<Command> commands, IReadOnlyList<object> families)
{
    private readonly Dictionary<int, BoundCommand> _byOrdinal = commands
        .SelectMany(command => command.Subcommands.Prepend(command)).OfType<LocalCommand>()
        .ToDictionary(command => command.Ordinal, command => command.Bind(families));

    /// <summary>Parses node-local commands. Apply thread only.</summary>
    public RequestParser Parser { get; } = new() { MaxBulkLength = int.MaxValue };

    /// <summary>The handlers of a local command; null for any other command.</summary>
    public BoundCommand? Find(Command command) => command is LocalCommand ? _byOrdinal[command.Ordinal] : null;

    public bool NeedsReplayedLog(Command command, CommandArgs args) =>
        Find(command)?.NeedsReplayedLogIf?.Invoke(args) == true;

    public bool AllowsPipelining(Command command, CommandArgs args) =>
        Find(command)?.AllowsPipeliningIf?.Invoke(args) == true;
}

/// <summary>The usual ways in which a <see cref="LocalHandler"/> ends.</summary>
internal static class LocalReplies
{
    public static LocalHandler Immediate(LocalReplyHandler handler) => (client, args, reply) =>
    {
        handler(client, args, reply);
        return LocalResult.Replied;
    };

    public static LocalResult Fail(this RespWriter reply, string error) => reply.Fail(Encoding.Latin1.GetBytes(error));

    public static LocalResult Fail(this RespWriter reply, ReadOnlySpan<byte> error)
    {
        reply.Error(error);
        return LocalResult.Replied;
    }

    /// <summary>Writes an error that is already in RESP form.</summary>
    public static LocalResult Refuse(this RespWriter reply, byte[] refusal)
    {
        reply.Raw(refusal);
        return LocalResult.Replied;
    }

    /// <summary>Replies when an operation has ended: OK if its result is null, or else ERR with that text.</summary>
    public static LocalResult ReplyWhenDone(this ClientConnection client, Task<string?> operation)
    {
        _ = CompleteAsync();
        return LocalResult.Deferred;

        async Task CompleteAsync()
        {
            if (await operation.ConfigureAwait(false) is { } failure)
                client.Complete(reply => reply.Error($"ERR {failure}"));
            else
                client.Complete(reply => reply.Ok());
        }
    }
}
