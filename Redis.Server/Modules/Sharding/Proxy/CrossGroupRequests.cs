using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Applies this node's memory limit to requests relayed from another group. The relaying node could only check its own
/// memory.
/// </summary>
internal sealed class CrossGroupRequests(CommandTable table, Func<bool> isOutOfMemory)
{
    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Returns false if the request needs memory and this node is out of memory. Otherwise the out-of-memory flag in
    /// the payload is updated to this node's state.
    /// </summary>
    public bool TryAdmit(ref ReadOnlyMemory<byte> payload)
    {
        bool isFull = isOutOfMemory();
        bool lacksMemory = isFull
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));

        // A RAFT.ONCE request is admitted anyway: it may be a retry whose reply is stored, which is known only when the
        // request is applied.
        if (lacksMemory && !_commands.HasToken(payload.Span))
            return false;

        ReadOnlySpan<byte> rest = payload.Span;
        bool isAsking = AskingPayload.Take(ref rest);
        ScriptLimits limits = LimitsPayload.Take(ref rest);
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
