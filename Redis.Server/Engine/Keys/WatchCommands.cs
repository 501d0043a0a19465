namespace Redis.Server.Engine;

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
        if (context.Watches is not { } watches)
        {
            context.Reply.Error("ERR WATCH needs a client that can end it"u8);
            return;
        }

        // If a key has expired only by the leader's clock, the command is rerun once cluster time has caught up.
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
