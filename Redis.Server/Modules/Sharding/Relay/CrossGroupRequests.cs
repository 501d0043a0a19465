namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Checks the requests that a node of another group relays here. Two things are known only here: whether this node has
/// memory, and whether this group still shares its metadata with the sender's group.
/// </summary>
/// <param name="table">The commands.</param>
/// <param name="shards">This group's state.</param>
/// <param name="address">From the sender's handshake; see <see cref="AddressOf"/>.</param>
/// <param name="isOutOfMemory">Returns whether this node is out of memory.</param>
internal sealed class CrossGroupRequests(
    CommandTable table, ShardState shards, string address, Func<bool> isOutOfMemory)
{
    /// <summary>The reply to a change of metadata whose sender's group was removed while the change ran.</summary>
    public const string RemovedError = "ERR done only in the coordinator's shard group, which has removed this one";

    private const char Separator = '@';

    private readonly PayloadCommands _commands = new(table);
    private readonly string? _group = address.Split(Separator) is [var group, _] ? group : null;

    /// <summary>
    /// Whether the sender's group is in this group's table. If not, that group receives no more metadata changes,
    /// although it may still regard this group as its coordinator. Releases before 0.5.0 do not name their group.
    /// Thread-safe.
    /// </summary>
    public bool IsSenderMember => _group is null ? shards.HasOthers : shards.Table?.Find(_group) is not null;

    /// <summary>The address in a relaying node's handshake: "group-id@host:port". Earlier releases ignore it.</summary>
    public static string AddressOf(PeerIdentity node) => $"{node.ClusterId}{Separator}{node.Address}";

    public bool ChangesMetadata(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, static command => command.IsForAllGroups);

    /// <summary>
    /// Returns false if the request needs memory and this node is out of memory. Otherwise sets the payload's
    /// out-of-memory flag, which scripts and requests with a token obey, to this node's state. The flag travels in the
    /// log entry, so that all nodes decide alike when they apply it, whatever their own memory use.
    /// </summary>
    public bool TryAdmit(ref ReadOnlyMemory<byte> payload)
    {
        bool isNodeOutOfMemory = isOutOfMemory();
        bool hasDeniedCommand = isNodeOutOfMemory
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));

        // A request with an idempotency token (RAFT.ONCE) is admitted anyway. It may be a retry that only fetches its
        // stored reply, and that is known only when the request is applied.
        if (hasDeniedCommand && !_commands.HasToken(payload.Span))
            return false;

        // The payload is [ASKING header] [limits header] request, and the flag is in the limits header. Take strips a
        // header if it is present, and Wrap puts one in front.
        ReadOnlySpan<byte> rest = payload.Span;
        bool isAsking = AskingPayload.Take(ref rest);
        ScriptLimits limits = LimitsPayload.Take(ref rest);
        if (limits.IsOutOfMemory == isNodeOutOfMemory)
            return true;

        // An existing header holds the sender's flag, and is corrected. One is added only if a command obeys the flag.
        bool hasLimitsHeader = limits != ScriptLimits.Default;
        bool needsFlag = hasLimitsHeader || hasDeniedCommand
            || _commands.Any(rest, static command => command is ScriptCommand);
        if (!needsFlag)
            return true;

        ReadOnlyMemory<byte> updated =
            LimitsPayload.Wrap(limits with { IsOutOfMemory = isNodeOutOfMemory }, Envelope.AsMemory(rest, payload));
        payload = isAsking ? AskingPayload.Wrap(updated.Span) : updated;
        return true;
    }
}
