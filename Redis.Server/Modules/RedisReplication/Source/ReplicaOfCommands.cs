namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// REPLICAOF and its old name: the cluster becomes a replica of a running Redis, or its own master again.
/// </summary>
internal static class ReplicaOfCommands
{
    private const CommandFlags Flags =
        CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Stale | CommandFlags.NoAsyncLoading
        | CommandFlags.Logged;

    public static IReadOnlyList<Command> Rows { get; } = [Row("replicaof"), Row("slaveof")];

    private static Command Row(string name) =>
        new(name, 3, Flags, AclCategories.None, Run) { Since = GroupVersion.Replication };

    private static void Run(CommandContext context, CommandArgs args)
    {
        Following following = context.Following;
        if (args.Is(1, "no"u8) && args.Is(2, "one"u8))
        {
            following.End();
            context.Reply.Ok();
            return;
        }

        if (context.Slots is not null)
        {
            context.Reply.Error(
                "ERR this group has only a part of the slots: run REPLICAOF first, then share the slots"u8);
            return;
        }

        if (!context.TryInteger(args[2], 0, 65535, out long port, "ERR Invalid master port"u8))
            return;

        string host = ByteText.Of(args[1]);
        if (following.Source is { Refusal: "" } source && source.Port == port
            && string.Equals(source.Host, host, StringComparison.OrdinalIgnoreCase))
        {
            context.Reply.SimpleString("OK Already connected to specified master"u8);
            return;
        }

        following.Follow(host, (int)port);
        context.Reply.Ok();
    }
}
