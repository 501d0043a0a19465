namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// REPLICAOF and SLAVEOF, which make the whole cluster a replica of an upstream Redis (the source), or a master again.
/// They go through the Raft log, so all nodes agree on the source.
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
        SourceState state = SourceState.Of(context);
        if (args.Is(1, "no"u8) && args.Is(2, "one"u8))
        {
            state.End();
            context.Reply.Ok();
            return;
        }

        if (context.State.Slots is not null) // the cluster is sharded
        {
            context.Reply.Error(
                "ERR this group has only a part of the slots: run REPLICAOF first, then share the slots"u8);
            return;
        }

        if (!context.TryInteger(args[2], 0, 65535, out long port, "ERR Invalid master port"u8))
            return;

        string host = ByteText.Decode(args[1]);
        if (state.Source is { StopReason: "" } source && source.Port == port
            && string.Equals(source.Host, host, StringComparison.OrdinalIgnoreCase))
        {
            context.Reply.SimpleString("OK Already connected to specified master"u8);
            return;
        }

        state.Follow(host, (int)port);
        context.Reply.Ok();
    }
}
