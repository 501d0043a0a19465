using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>COMMAND, which each node answers from its own table (<see cref="CommandIntrospection"/>).</summary>
internal sealed class CommandCommands(CommandTable commands, CommandContext context)
{
    private const CommandFlags Flags = CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;

    private delegate void Handler(CommandTable table, CommandArgs args, RespWriter reply);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<CommandCommands>("command", -1, Flags, AclCategories.Connection,
            _ => From(CommandIntrospection.All))
        {
            AllowsPipelining = true,
            InScript = self => self.FromScript(CommandIntrospection.All),
            Subcommands =
            [
                Row("count", 2, CommandIntrospection.Count),
                Row("docs", -2, CommandIntrospection.Docs),
                Row("getkeys", -3, CommandIntrospection.GetKeys),
                Row("getkeysandflags", -3, CommandIntrospection.GetKeysAndFlags),
                Row("help", 2, CommandIntrospection.Help),
                Row("info", -2, CommandIntrospection.Info),
                Row("list", -2, CommandIntrospection.List),
            ],
        },
    ];

    // A script must see the same commands on the members of earlier releases.
    private CommandTable TableOfScripts => context.Version switch
    {
        < GroupVersion.ValkeyNames => TableBeforeValkeyNames,
        < GroupVersion.ReleasedTokens => TableBeforeReleasedTokens,
        _ => CurrentTable,
    };

    private CommandTable CurrentTable => field ??= ProxyCommands.RemoveFrom(commands);

    private CommandTable TableBeforeValkeyNames => field ??= CurrentTable.Before(GroupVersion.ValkeyNames);

    private CommandTable TableBeforeReleasedTokens => field ??= CurrentTable.Before(GroupVersion.ReleasedTokens);

    private static LocalCommand<CommandCommands> Row(string name, int arity, Handler handler) =>
        new(name, arity, Flags, AclCategories.Connection, _ => From(handler))
        { AllowsPipelining = true, InScript = self => self.FromScript(handler) };

    // A client sees the commands of the port that it connected to, because a port such as Sentinel's has its own table.
    // A script (FromScript) has no connection, and sees the node's main table.
    private static LocalReplyHandler From(Handler handler) =>
        (client, args, reply) => handler(client.Commands, args, reply);

    private NodeReplyHandler FromScript(Handler handler) => (args, reply) => handler(TableOfScripts, args, reply);
}
