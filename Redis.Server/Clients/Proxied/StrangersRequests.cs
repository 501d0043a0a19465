using Redis.Server.Data;
using Redis.Server.Entries;
using Redis.Server.Member;
using Redis.Server.Scripting;

namespace Redis.Server.Clients;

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
        if (isFull && _commands.Any(request.Bytes.Span, static command => command.Has(CommandFlags.DenyOom)))
            return new StagedRequest(RequestKind.Reply, null, Gate.OutOfMemory, request.Watches);

        int limitsAt = request.Bytes.Span[0] == EntryPayload.Asking ? 1 : 0;
        ReadOnlyMemory<byte> limited = request.Bytes[limitsAt..];
        if (limited.Span[0] != EntryPayload.Limits
            && !(isFull && _commands.Any(limited.Span, static command => command is ScriptCommand)))
        {
            return request;
        }

        ReadOnlyMemory<byte> judged = LimitsPayload.Judge(limited, isFull);
        return request with { Bytes = limitsAt == 0 ? judged : (byte[])[EntryPayload.Asking, .. judged.Span] };
    }
}
