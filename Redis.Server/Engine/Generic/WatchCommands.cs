using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// WATCH, a linearizable read that registers its keys for the client. The connection handles UNWATCH, EXEC and DISCARD.
/// </summary>
internal static class WatchCommands
{
    private const CommandFlags Flags = CommandFlags.NoScript | CommandFlags.Loading | CommandFlags.Stale |
        CommandFlags.Fast | CommandFlags.AllowBusy;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("watch", -2, Flags, AclCategories.Transaction, Watch, Keys.Range(1, -1, KeyFlags.ReadOnly))
        { Traits = CommandTraits.Watches },
    ];

    private static void Watch(CommandContext context, CommandArgs args)
    {
        // There is no watch set if the caller is not a connection that could later send EXEC, DISCARD or UNWATCH.
        if (context.Request.Watches is not { } watches)
        {
            context.Reply.Error("ERR WATCH needs a client that can end it"u8);
            return;
        }

        // Keys expire by cluster time, the timestamp of the last applied log entry, which can lag behind the leader's
        // clock. If a key has expired by that clock but not yet by cluster time, Peek sets SawExpiredKey. Watch nothing
        // in that case: the caller runs WATCH again after a new entry has advanced cluster time.
        for (int i = 1; i < args.Count; i++)
            context.Keyspace.Peek(args[i]);
        if (context.Databases.SawExpiredKey)
            return;
        for (int i = 1; i < args.Count; i++)
            context.Databases.Watch(context.Keyspace, args[i], watches);
        watches.OnWatchConfirmed();
        context.Reply.Ok();
    }
}
