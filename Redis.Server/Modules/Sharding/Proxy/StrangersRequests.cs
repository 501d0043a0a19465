using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Requests of another group's clients: their node has judged them by its own memory, and this one's counts.
/// </summary>
internal sealed class StrangersRequests(CommandTable table, Func<bool> isOutOfMemory)
{
    private readonly PayloadCommands _commands = new(table);

    /// <summary>False if the request is refused for lack of memory. Otherwise the payload has this node's verdict.</summary>
    public bool TryAdmit(ref ReadOnlyMemory<byte> payload)
    {
        bool isFull = isOutOfMemory();
        bool lacksMemory = isFull
            && _commands.Any(payload.Span, static command => command.Has(CommandFlags.DenyOom));

        // A request with a token may have run before, which only the log knows.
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

        ReadOnlyMemory<byte> judged =
            LimitsPayload.Wrap(limits with { IsOutOfMemory = isFull }, Envelope.Keep(rest, payload));
        payload = isAsking ? AskingPayload.Wrap(judged.Span) : judged;
        return true;
    }
}
