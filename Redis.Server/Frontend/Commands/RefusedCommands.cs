using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>Commands that this server does not support.</summary>
internal static class RefusedCommands
{
    private const CommandFlags Admin = CommandFlags.Admin | CommandFlags.NoScript;
    private const string NoModulesReason = "modules cannot be loaded";

    public static IReadOnlyList<Command> Rows { get; } =
    [
        Row("failover", -1, Admin | CommandFlags.Stale, "hand leadership over with RAFT.TRANSFER_LEADER"),
        new("module", -2, CommandFlags.None, AclCategories.None,
        [
            new LocalCommand<object>("list", 2, Admin, AclCategories.None, _ => List) { AllowsPipelining = true },
            HelpSubcommand.Create("MODULE"),
            Row("load", -3, Admin | CommandFlags.NoAsyncLoading, NoModulesReason),
            Row("loadex", -3, Admin | CommandFlags.NoAsyncLoading, NoModulesReason),
            Row("unload", 3, Admin | CommandFlags.NoAsyncLoading, NoModulesReason),
        ]),
    ];

    /// <summary>Whether the command, or its container command, is in <see cref="Rows"/>.</summary>
    public static bool Includes(Command command) =>
        Rows.Contains(command) || (command.Container is { } container && Rows.Contains(container));

    private static LocalCommand<object> Row(
        string name, int arity, CommandFlags flags, string reason, AclCategories categories = AclCategories.None,
        params IReadOnlyList<KeySpec> keys)
    {
        string refusal = $"ERR not supported: {reason}";

        // Setting Refusal rejects the command on arrival, so that inside MULTI it aborts the transaction.
        return new(name, arity, flags, categories, _ => (_, _, reply) => reply.Error(refusal), keys)
        { Refusal = _ => _ => refusal };
    }

    /// <summary>MODULE LIST reports a module named raft, because RedisRaft's orchestration tools look for it.</summary>
    private static void List(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        reply.ArrayHeader(1);
        reply.MapHeader(4);
        reply.BulkString("name"u8);
        reply.BulkString("raft"u8);
        reply.BulkString("ver"u8);
        reply.Integer(1);
        reply.BulkString("path"u8);
        reply.BulkString(""u8);
        reply.BulkString("args"u8);
        reply.EmptyArray();
    }
}
