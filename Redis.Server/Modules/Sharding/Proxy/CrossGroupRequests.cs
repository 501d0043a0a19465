using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Applies this node's memory limit to requests from another group, whose node could only check its own.
/// </summary>
internal sealed class CrossGroupRequests(CommandTable table, Func<bool> isOutOfMemory)
{
    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Returns false if memory is too short. Otherwise the payload is updated to carry this node's memory state.
    /// </summary>
    public bool TryAdmit(ref ReadOnlyMemory<byte> payload)
    {
        bool isFull = isOutOfMemory();
        bool lacksMemory = isFull
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));

        // A request with a token may have a stored reply, which is known only when it is applied.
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
