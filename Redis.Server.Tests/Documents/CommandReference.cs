using System.Text;
using System.Text.Json;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Documents;

/// <summary>Generates the chapter "All commands" of docs/command-reference.md from the command table.</summary>
internal static class CommandReference
{
    public const string Begin = "<!-- The table of commands is generated: run the tests with REWRITE_DOCS=1. -->\n";
    public const string End = "<!-- The end of the table of commands. -->\n";

    private const string Preface = """
        A *write* goes through the log and is answered when a majority has it on disk. A *read* is answered by the node that
        you ask, after the leader has confirmed the commit index. A *local* command is handled by the node that you ask.

        | | writes | reads | local |
        |---|---|---|---|

        """;

    private static readonly (string Group, string Title)[] Chapters =
    [
        ("string", "Strings"), ("bitmap", "Bitmaps"), ("hash", "Hashes"), ("list", "Lists"), ("set", "Sets"),
        ("sorted-set", "Sorted sets"),
        ("hyperloglog", "HyperLogLog"), ("geo", "Geo"), ("stream", "Streams"), ("generic", "Keys"),
        ("transactions", "Transactions"),
        ("scripting", "Scripts and functions"), ("pubsub", "Pub/Sub"), ("connection", "Connection"),
        ("server", "Server"), ("cluster", "Cluster"),
        ("raft", "Raft"),
    ];

    /// <summary>The generated chapter, markers included.</summary>
    public static string Make()
    {
        using Stream stream = typeof(CommandDocs).Assembly.GetManifestResourceStream("command-docs.json")!;
        using JsonDocument document = JsonDocument.Parse(stream);
        JsonElement docs = document.RootElement.GetProperty("docs");
        Command[] served =
        [
            .. Node.Commands.OrderBy(command => command.Name, StringComparer.Ordinal)
                .Where(command => !RefusedCommands.Rows.Any(row => row.Name == command.Name)),
        ];
        ILookup<string, Command> groups = served.ToLookup(command => GroupOf(command, docs));
        StringBuilder page = new(Begin + Preface);
        foreach ((string group, string title) in Chapters)
        {
            if (groups[group].Any())
                page.Append($"| {title} | {Names(groups[group], "write")} | {Names(groups[group], "read")} | {Names(groups[group], "local")} |\n");
        }

        return page.Append(End).ToString();
    }

    private static string GroupOf(Command command, JsonElement docs) =>
        docs.TryGetProperty(command.Name, out JsonElement one) ? one.GetProperty("group").GetString()!
        : command.Name.StartsWith("raft", StringComparison.Ordinal) ? "raft" : "server";

    private static string Names(IEnumerable<Command> commands, string kind) =>
        string.Join(' ', commands.Select(command => NameIn(command, kind)).Where(name => name.Length > 0));

    /// <summary>The command with its subcommands of this kind; empty if there are none.</summary>
    private static string NameIn(Command command, string kind)
    {
        if (command.Subcommands.Count == 0)
            return KindOf(command) == kind ? Code(command) : "";
        string[] subcommands =
        [
            .. command.Subcommands.Where(one => KindOf(one) == kind && one.Name != "help")
                .Select(one => one.Name.ToUpperInvariant())
                .Order(StringComparer.Ordinal),
        ];
        return subcommands.Length > 0 ? $"{Code(command)} ({string.Join(", ", subcommands)})" : "";
    }

    private static string Code(Command command) => $"`{command.Name.ToUpperInvariant()}`";

    private static string KindOf(Command command) =>
        command is LocalCommand || command.Has(CommandFlags.Local) || command.Name is "multi" or "discard" ? "local"
        : command.Name == "exec" ? "write"
        : command.EntersLog ? "write"
        : "read";
}
