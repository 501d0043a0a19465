namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Checks the requests that a node of another group relays here. Two things are known only here: whether this node has
/// capacity, and whether this group still shares its metadata with the sender's group.
/// </summary>
/// <param name="context">The engine.</param>
/// <param name="shards">This group's state.</param>
/// <param name="address">From the sender's handshake; see <see cref="AddressOf"/>.</param>
/// <param name="lacksHeap">Returns whether this node is out of memory.</param>
/// <param name="replicas">Enforces min-replicas-to-write.</param>
internal sealed class CrossGroupRequests(
    CommandContext context, ShardState shards, string address, Func<bool> lacksHeap, ReplicaMinimum replicas)
{
    /// <summary>The reply to a change of metadata whose sender's group was removed while the change ran.</summary>
    public const string RemovedError = "ERR done only in the coordinator's shard group, which has removed this one";

    private const char Separator = '@';

    private readonly PayloadCommands _commands = new(context.Table);
    private readonly string _group = address.Split(Separator)[0];

    /// <summary>
    /// Whether the sender's group is in this group's table. If not, that group receives no more metadata changes,
    /// although it may still regard this group as its coordinator. Thread-safe.
    /// </summary>
    public bool IsSenderMember => shards.Table?.Find(_group) is not null;

    public long SlotRevision => shards.Revision;

    /// <summary>The address in a relaying node's handshake: "group-id@host:port".</summary>
    public static string AddressOf(PeerIdentity node) => $"{node.ClusterId}{Separator}{node.Address}";

    public bool MayBeRedirected(ReadOnlySpan<byte> payload) =>
        shards.Table is { } table && _commands.FirstSlot(payload) is { } slot && table.PlaceOf(slot) != SlotPlace.Here;

    public bool ChangesMetadata(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, static command => command.IsForAllGroups);

    /// <summary>
    /// Returns the error if this group lacks the memory or the replicas for the request. Otherwise sets the payload's
    /// flags, which scripts and requests with a token obey, to this node's state. The flags travel in the log entry, so
    /// that all nodes decide alike when they apply it.
    /// </summary>
    public byte[]? Admit(ref ReadOnlyMemory<byte> payload, bool releasesToken = false, long slotRevision = 0)
    {
        bool isOutOfMemory = lacksHeap();
        bool lacksMemory = isOutOfMemory
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));
        bool isShortOfReplicas = replicas.IsMissed;
        bool lacksReplicas = isShortOfReplicas && _commands.Any(payload.Span, static command => command.ChangesKeys);

        // A request with an idempotency token (RAFT.ONCE) is admitted anyway. It may be a retry that only fetches its
        // stored reply, and that is known only when the request is applied.
        if ((lacksMemory || lacksReplicas) && !_commands.HasToken(payload.Span))
            return lacksMemory ? Gate.OutOfMemory : ReplicaMinimum.Error;

        // An existing header holds the sender's flags, and is corrected. One is added only if a command obeys a flag.
        bool needsFlags = new Envelope(payload.Span).Limits is not null || lacksMemory || lacksReplicas || releasesToken
            || slotRevision != 0 || _commands.Any(payload.Span, static command => command is ScriptCommand);
        if (!needsFlags)
            return null;

        ReadOnlySpan<byte> request = payload.Span;
        RequestHeaders headers = RequestHeaders.Take(ref request);
        headers.Flags = new RequestFlags
        {
            IsOutOfMemory = isOutOfMemory,
            SpansGroups = true,
            LacksReplicas = isShortOfReplicas,
            ReleasesToken = releasesToken,
            SlotRevision = slotRevision,
        };
        payload = headers.Wrap(request);
        return null;
    }
}
