using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Requests of another group's clients: their node has judged them by its own memory, and this one's counts.
/// </summary>
internal sealed class StrangersRequests(CommandTable table, Func<bool> isOutOfMemory)
{
    private readonly PayloadCommands _commands = new(table);

    /// <summary>The request, or its refusal.</summary>
    public StagedRequest Judge(in StagedRequest request)
    {
        bool isFull = isOutOfMemory();
        bool lacksMemory = isFull
            && _commands.Any(request.Bytes.Span, static command => command.Has(CommandFlags.DenyOom));

        // A request with a token may have run before, which only the log knows.
        if (lacksMemory && !_commands.HasToken(request.Bytes.Span))
            return new StagedRequest(RequestKind.Reply, null, Gate.OutOfMemory, request.Watches);

        ReadOnlySpan<byte> rest = request.Bytes.Span;
        bool isAsking = AskingPayload.Take(ref rest);
        ScriptLimits limits = LimitsPayload.Take(ref rest);
        if (limits.IsOutOfMemory == isFull
            || (limits == ScriptLimits.Default && !lacksMemory
                && !_commands.Any(rest, static command => command is ScriptCommand)))
        {
            return request;
        }

        ReadOnlyMemory<byte> judged =
            LimitsPayload.Wrap(limits with { IsOutOfMemory = isFull }, Envelope.Keep(rest, request.Bytes));
        return request with { Bytes = isAsking ? AskingPayload.Wrap(judged.Span) : judged };
    }
}
