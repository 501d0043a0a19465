using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>A command line from a document, and the output that the document shows for it.</summary>
internal sealed partial record Example(string Command, string Output)
{
    /// <summary>Adapts the example to another machine, or replaces a placeholder name.</summary>
    public Example With(string old, string replacement) =>
        new(Command.Replace(old, replacement, StringComparison.Ordinal),
            Output.Replace(old, replacement, StringComparison.Ordinal));

    /// <summary>
    /// Whether an output matches the documented one, line by line. "…" and "..." match anything, and any number of
    /// lines if they stand alone. Numbers and ids may differ, and blanks are ignored. redis-cli prints (error) and
    /// quotation marks only to a terminal.
    /// </summary>
    public bool IsAnsweredBy(string output)
    {
        string[] promised = Lines(Output);
        string pattern = string.Concat(promised.Select(line => line is "..." ? "(.*\n)*" : $"{Pattern(line)}\n"));
        return promised.Length == 0
            || Regex.IsMatch(string.Concat(Lines(output).Select(line => $"{line}\n")), $@"^{pattern}\z");
    }

    private static string Pattern(string line) =>
        Number().Replace(Id().Replace(Regex.Escape(line), "[0-9a-f]+"), "[0-9]+(\\.[0-9]+)?([BKMGT]|[kmg]b)?")
            .Replace("…", ".*", StringComparison.Ordinal).Replace("\\.\\.\\.", ".*", StringComparison.Ordinal);

    private static string[] Lines(string text) =>
        [.. text.Split('\n').Select(line => Blanks().Replace(line, " ").Trim())
            .Select(line => Quoted().Replace(line.StartsWith("(error) ", StringComparison.Ordinal) ? line[8..] : line,
                "$1")).Where(line => line.Length > 0)];

    [GeneratedRegex(@"(?<![0-9a-f])[0-9a-f]{32}(?![0-9a-f])")]
    private static partial Regex Id();

    /// <summary>Matches standalone numbers, not those inside names and addresses.</summary>
    [GeneratedRegex(@"(?<=^|\\ |=)[0-9]+(\\\.[0-9]+)?([BKMGT]|[kmg]b)?(?=$|\\ |,)")]
    private static partial Regex Number();

    [GeneratedRegex(@"\s+")]
    private static partial Regex Blanks();

    [GeneratedRegex("^\"(.*)\"$")]
    private static partial Regex Quoted();
}
