namespace Redis.Server.Frontend.Configuration;

/// <summary>The texts of --help, made from the option table.</summary>
internal static class OptionHelp
{
    private const string Usage = """
        Usage: redis-raft-server [/path/to/redis.conf] [options] [-]
               redis-raft-server SUBCOMMAND [arguments]
               redis-raft-server --check-config [/path/to/redis.conf] [options]
               redis-raft-server --version | --help [all] | SUBCOMMAND --help

        Options are those of redis.conf and raft.*: one per line in the file, or --name value here, which overrides the
        file. "-" as the first or last argument reads more lines from standard input. Sizes take k, kb, m, mb, g, gb.
        """;

    private static readonly string[] OptionsToStart =
        ["port", "bind", "dir", "requirepass", "protected-mode", "raft.addr", "raft.bootstrap", "raft.standalone"];

    /// <summary>Writes the usage and the subcommands, and then all options or only those needed to start.</summary>
    public static void Write(IReadOnlyList<IOptionSource> modules,
        IEnumerable<(string Name, string Summary)> subcommands, bool listsAll, TextWriter output)
    {
        OptionTable table = new ServerOptions(modules).Table;
        output.WriteLine(Usage);
        output.WriteLine();
        output.WriteLine("Subcommands");
        foreach ((string name, string summary) in subcommands)
            output.WriteLine($"  {name,-15}{summary}");
        if (listsAll)
            WriteAll(table, output);
        else
            WriteOptionsToStart(table, output);
    }

    private static void WriteOptionsToStart(OptionTable table, TextWriter output)
    {
        output.WriteLine();
        output.WriteLine("Options to start a node");
        foreach (string name in OptionsToStart)
            WriteOption(output, table.Find(name)!);
        output.WriteLine();
        output.WriteLine("'redis-raft-server --help all' lists all options.");
    }

    private static void WriteAll(OptionTable table, TextWriter output)
    {
        foreach (IGrouping<OptionSection, Option> section in table.All.GroupBy(o => o.Section))
        {
            // Fault-injection options are hidden. Options that are accepted but ignored are listed by name below.
            if (section.Key is OptionSection.Failures or OptionSection.Accepted)
                continue;
            output.WriteLine();
            output.WriteLine($"{section.Key} options");
            foreach (Option option in section)
                WriteOption(output, option);
        }
        output.WriteLine();
        output.WriteLine("Accepted as in Redis, without effect");
        output.WriteLine(
            WordWrap(string.Join(' ', table.All.Where(o => o.Section == OptionSection.Accepted).Select(o => o.Name)),
                "  "));
    }

    private static void WriteOption(TextWriter output, Option option)
    {
        string initial = option.Name == "dir" ? "the current one"
            : option.DefaultText.Length > 0 ? option.DefaultText
            : "empty";
        output.WriteLine($"  --{option.Name} <{option.Accepts}>  (default: {initial})");
        output.WriteLine(WordWrap(option.Summary, "      "));
    }

    private static string WordWrap(string text, string indent)
    {
        const int Width = 110;
        List<string> lines = [indent];
        foreach (string word in text.Split(' '))
        {
            if (lines[^1].Length + word.Length > Width)
                lines.Add(indent);
            lines[^1] += lines[^1].Length == indent.Length ? word : " " + word;
        }
        return string.Join(Environment.NewLine, lines);
    }
}
