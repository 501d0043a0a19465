using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The rules for requests without keys, which no slot leads to a group. Such a request normally runs in the group that
/// receives it, as in Redis Cluster. That would be wrong in two cases:
/// <list type="bullet">
/// <item>A plain client takes all groups for one server, so KEYS or FLUSHALL would miss keys. It gets an error.</item>
/// <item>A retry with a token may reach another group. So the group of <see cref="TokenSlot"/> runs it.</item>
/// </list>
/// </summary>
internal static class KeylessRequests
{
    public const int TokenSlot = OnceCommand.KeylessSlot;

    /// <summary>Whether the client uses the keys of all groups, and another group may have some.</summary>
    /// <remarks>
    /// A cluster client that knows all groups asks each of them. Its keys are relayed too: those of a slot that has
    /// moved, and the tie-breaker that StackExchange.Redis reads at every node.
    /// </remarks>
    public static bool SpansGroups(RequestQueue queue, ShardTable? table)
    {
        if (table is not { Groups.Count: > 1 })
            return false;

        bool hasRelayedKeys = queue.RouterState is RoutingState { HasRelayedKeys: true };
        bool seesOneServer = hasRelayedKeys && queue.KnownGroups < table.Groups.Count;
        return (queue.Lifecycle.IsBehindProxy || seesOneServer) && table.HasSlotsElsewhere;
    }

    /// <inheritdoc cref="IShardRouter.RefusalOf"/>
    public static byte[]? RefusalOf(ClientConnection client, Command command, CommandArgs args, bool hasToken,
        ShardTable table, bool relays)
    {
        if (SpansGroups(client.Requests, table) && FindPartial(client, command) is { } partial)
            return Encoding.ASCII.GetBytes($"-{ErrorFor(partial)}\r\n");

        if (!hasToken || relays || table.Serves(TokenSlot))
            return null;

        return BelongsToTokenSlot(client, command, args) && table.Serving(TokenSlot) is { Address: { } address }
            ? Refusal.Moved.To(TokenSlot, HostPort.WithoutBrackets(address)).Reply
            : null;
    }

    public static string ErrorFor(Command command) => $"ERR '{command.FullName}' would cover only one of several "
        + "shard groups. Send it to a node of each group, on a connection of its own";

    /// <summary>Whether a request with a token may write, and has no keys. The command may be EXEC.</summary>
    public static bool BelongsToTokenSlot(ClientConnection client, Command command, CommandArgs args)
    {
        // The proxy itself resends such a request only within one group.
        if (client.Lifecycle.IsBehindProxy || command is LocalCommand)
            return false;
        if (!TransactionControl.IsExec(command))
            return !client.Transaction.IsOpen && command.MayWrite && MayRunAnywhere(command, args);

        IReadOnlyList<(Command Command, byte[] Frame)> queued = client.Transaction.Frames;
        bool hasConditions = args.Count > 1;
        return !hasConditions && queued.All(static one => MayRunAnywhere(one.Command, RequestParser.ArgsOf(one.Frame)))
            && queued.Any(static one => one.Command.MayWrite && one.Command != OnceCommand.Row);
    }

    /// <summary>
    /// The only slot whose keys KEYS or SCAN can return, because its pattern begins with plain text and a hash tag.
    /// </summary>
    public static int? SlotOfPattern(Command command, CommandArgs args)
    {
        ReadOnlySpan<byte> pattern = command.Name == "keys" ? args[1] : default;
        for (int i = 2; command.Name == "scan" && i + 1 < args.Count; i += 2)
        {
            if (args.Is(i, "match"u8))
                pattern = args[i + 1];
        }

        ReadOnlySpan<byte> prefix = pattern.IndexOfAny("*?[\\"u8) is >= 0 and int end ? pattern[..end] : pattern;
        return HasHashTag(prefix) ? KeySlot.Of(prefix) : null;
    }

    /// <summary>Whether all keys that begin with these bytes are in one slot.</summary>
    public static bool HasHashTag(ReadOnlySpan<byte> prefix) =>
        prefix.IndexOf((byte)'{') is >= 0 and int open && prefix[open..].IndexOf((byte)'}') > 1;

    // A flush is meant for the group that receives it, and a change of users or functions goes to the coordinator.
    private static bool MayRunAnywhere(Command command, CommandArgs args)
    {
        if (command.SingleKeyPosition > 0 || command.IsForAllGroups || command.Has(CommandTraits.CoversOneGroup))
            return false;

        List<KeyPosition> keys = [];
        return command == OnceCommand.Row || !KeyFinder.TryFind(command, args, keys) || keys.Count == 0;
    }

    private static Command? FindPartial(ClientConnection client, Command command)
    {
        if (!TransactionControl.IsExec(command))
            return command.Has(CommandTraits.CoversOneGroup) ? command : null;

        // The transaction itself may be the first request that is relayed.
        return client.Transaction.Frames
            .FirstOrDefault(static queued => queued.Command.Has(CommandTraits.CoversOneGroup)).Command;
    }
}
