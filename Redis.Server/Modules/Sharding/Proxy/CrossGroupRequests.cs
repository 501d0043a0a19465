namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Applies this node's memory limit to requests relayed from another group. The relaying node could only check its own
/// memory.
/// </summary>
internal sealed class CrossGroupRequests(CommandTable table, Func<bool> isOutOfMemory)
{
    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Returns false if the request needs memory and this node is out of memory. Otherwise sets the payload's
    /// out-of-memory flag, which scripts obey, to this node's state.
    /// </summary>
    public bool TryAdmit(ref ReadOnlyMemory<byte> payload)
    {
        bool isFull = isOutOfMemory();
        bool lacksMemory = isFull
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));

        // A request with an idempotency token (RAFT.ONCE) is admitted anyway. It may be a retry that only fetches its
        // stored reply, and that is known only when the request is applied.
        if (lacksMemory && !_commands.HasToken(payload.Span))
            return false;

        ReadOnlySpan<byte> rest = payload.Span;
        bool isAsking = AskingPayload.Take(ref rest);
        ScriptLimits limits = LimitsPayload.Take(ref rest);
        // Leave the payload unchanged if its flag is already right, or if no command in it depends on the flag.
        if (limits.IsOutOfMemory == isFull
            || (limits == ScriptLimits.Default && !lacksMemory
                && !_commands.Any(rest, static command => command is ScriptCommand)))
        {
            return true;
        }

        ReadOnlyMemory<byte> updated =
            LimitsPayload.Wrap(limits with { IsOutOfMemory = isFull }, Envelope.AsMemory(rest, payload));
        payload = isAsking ? AskingPayload.Wrap(updated.Span) : updated;
        return true;
    }
}
