using System.Text;
using System.Text.RegularExpressions;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Documents;

/// <summary>Generates docs/subcommands.md from the output of <c>--help</c>.</summary>
internal static partial class SubcommandReference
{
    private const string Preface = """
        # Subcommand reference

        <!-- Generated from --help: run the tests with REWRITE_DOCS=1. -->
        Each subcommand prints all its options with `--help`. The procedures that use the subcommands are in
        [Operations](operations.md), [Backups](backups.md), [Restore](restore.md), [Sharding](sharding.md),
        [Migration](migration.md) and [Troubleshooting](troubleshooting.md), which also lists the [exit codes](troubleshooting.md#exit-codes).

        """;

    /// <summary>The subcommands whose options the page leaves to the help, because procedures show their use.</summary>
    private static readonly string[] WithoutTable =
    [
        "local-cluster", "status", "recover", "log show", "log verify", "skip", "reshard", "rebalance", "backup",
        "backup list", "backup log",
    ];

    public static string Make()
    {
        Row[] connection = Rows(Help(new Subcommand("any", "", syntax => _ = syntax.Connection()), []), "Options");
        StringBuilder page = new(Preface);
        foreach (Subcommand subcommand in Redis.Server.Program.Tools(TextReader.Null, TextWriter.Null).Subcommands)
            AppendChapter(page, subcommand, [], connection);

        page.Append("\n## Connection options\n");
        AppendTable(page, connection);
        return page.ToString();
    }

    private static void AppendChapter(StringBuilder page, Subcommand subcommand, string[] nested, Row[] connection)
    {
        string help = Help(subcommand, nested);
        string name = string.Join(' ', nested.Prepend(subcommand.Name));
        page.Append($"\n## {name}\n\n")
            .Append($"`{string.Join(' ', Lines(help, "Usage"))}`\n\n")
            .Append($"{string.Join(' ', Lines(help, "Description"))}\n");

        Row[] rows = [.. Rows(help, "Arguments"), .. Rows(help, "Options")];
        if (connection.All(row => rows.Contains(row)))
        {
            page.Append("It also takes the [connection options](#connection-options).\n");
        }
        else if (rows.Intersect(connection).Any())
        {
            page.Append("It also takes those [connection options](#connection-options) that concern TLS.\n");
        }

        rows = [.. rows.Except(connection)];
        if (rows.Length > 0 && !WithoutTable.Contains(name))
            AppendTable(page, rows);

        foreach (Row command in Rows(help, "Commands"))
            AppendChapter(page, subcommand, [.. nested, command.Syntax.Split(' ')[0]], connection);
    }

    private static void AppendTable(StringBuilder page, Row[] rows)
    {
        page.Append("\n| argument | meaning |\n|---|---|\n");
        foreach (Row row in rows)
            page.Append($"| `{row.Syntax.Replace("|", "\\|", StringComparison.Ordinal)}` | {row.Meaning} |\n");
    }

    private static string Help(Subcommand subcommand, string[] nested)
    {
        using StringWriter output = new();
        _ = SubcommandSyntax.Run(
            subcommand, [.. nested, "--help"], Redis.Server.Program.Tools(TextReader.Null, output));

        // On a terminal, the help wraps its second column.
        return WrappedLine().Replace(output.ToString().ReplaceLineEndings("\n"), " ");
    }

    private static IEnumerable<string> Lines(string help, string section) => help.Split('\n')
        .SkipWhile(line => line != $"{section}:").Skip(1).TakeWhile(line => line.Length > 0)
        .Select(line => line.Trim());

    private static Row[] Rows(string help, string section) =>
    [
        .. Lines(help, section).Select(line => line.Split("  ", 2, StringSplitOptions.TrimEntries))
            .Select(columns => new Row(columns[0], columns[1])).Where(row => row.Syntax != "-h, --help"),
    ];

    [GeneratedRegex(@" *\n {3,}")]
    private static partial Regex WrappedLine();

    private sealed record Row(string Syntax, string Meaning);
}
