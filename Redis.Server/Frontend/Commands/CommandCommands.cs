namespace Redis.Server.Frontend;

/// <summary>COMMAND, which each node answers from its own table (<see cref="CommandIntrospection"/>).</summary>
internal static class CommandCommands
{
    private const CommandFlags Flags = CommandFlags.Loading | CommandFlags.Stale;

    private delegate void Handler(CommandTable table, CommandArgs args, RespWriter reply);

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand("command", -1, Flags, AclCategories.Connection, From(CommandIntrospection.All))
        {
            AllowsPipelining = true,
            InScript = FromScript(CommandIntrospection.All),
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

    private static LocalCommand Row(string name, int arity, Handler handler) =>
        new(name, arity, Flags, AclCategories.Connection, From(handler))
        { AllowsPipelining = true, InScript = FromScript(handler) };

    private static LocalReplyHandler From(Handler handler) =>
        (client, args, reply) => handler(client.Commands, args, reply);

    private static NodeReplyHandler FromScript(Handler handler) =>
        (services, args, reply) => handler(services.Commands, args, reply);
}
