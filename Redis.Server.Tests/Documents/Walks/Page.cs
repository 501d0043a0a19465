using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>
/// A document that a test follows. The test requests each line by section and prefix; lines never requested count as
/// not covered.
/// </summary>
internal sealed partial class Page(string text)
{
    private readonly HashSet<Example> _followed = [];

    public static Page Read(params string[] path) =>
        new(File.ReadAllText(SourceTree.PathOf(path)).ReplaceLineEndings("\n"));

    /// <summary>Several pages of docs, read in sequence.</summary>
    public static Page ReadAll(params string[] names) =>
        new(string.Concat(
            names.Select(name => File.ReadAllText(SourceTree.PathOf("docs", name)).ReplaceLineEndings("\n"))));

    /// <summary>The command lines of a section, in order.</summary>
    public IReadOnlyList<Example> Examples(string heading) =>
        [.. Fences(heading).SelectMany(Prompts).Distinct()];

    /// <summary>The command line with this prefix.</summary>
    public Example Find(string heading, string beginning)
    {
        Example example = Examples(heading).First(one => one.Command.StartsWith(beginning, StringComparison.Ordinal));
        _followed.Add(example);
        return example;
    }

    /// <summary>All command lines of the fenced block whose first command has this prefix.</summary>
    public IReadOnlyList<Example> Steps(string heading, string beginning)
    {
        Example[] steps = [.. Prompts(Block(heading, $"$ {beginning}"))];
        _followed.UnionWith(steps);
        return steps;
    }

    /// <summary>The inline code with this prefix.</summary>
    public string Inline(string heading, string beginning) =>
        Regex.Matches(Section(heading), $"`({Regex.Escape(beginning)}[^`]*)`")[0].Groups[1].Value;

    /// <summary>The fenced block with this prefix, verbatim.</summary>
    public string Block(string heading, string beginning) =>
        Fences(heading).First(fence => fence.StartsWith(beginning, StringComparison.Ordinal));

    public IEnumerable<string> NotFollowed(params IEnumerable<string> headings) =>
        headings.SelectMany(Examples).Except(_followed).Select(example => example.Command);

    /// <summary>A section of any level, up to the next heading of the second.</summary>
    private string Section(string heading)
    {
        int begin = text.IndexOf($"## {heading}\n", StringComparison.Ordinal);
        if (begin < 0)
            throw new ArgumentException($"There is no section '{heading}'.");
        int end = text.IndexOf("\n## ", begin, StringComparison.Ordinal);
        return end < 0 ? text[begin..] : text[begin..end];
    }

    /// <summary>The blocks' content, without the indentation that they have in a list.</summary>
    private IEnumerable<string> Fences(string heading) => Fence().Matches(Section(heading))
        .Select(match => Regex.Replace(match.Groups[2].Value, $"(?m)^{match.Groups[1].Value}", ""));

    /// <summary>The text from one "$ " to the next: the first line is the command, the rest its output.</summary>
    private static IEnumerable<Example> Prompts(string fence) =>
        $"\n{fence}".Replace(" \\\n", " ", StringComparison.Ordinal).Split("\n$ ")[1..].Select(prompt =>
    {
        string[] parts = prompt.Split('\n', 2);
        return new Example(Remark().Replace(parts[0], "").TrimEnd(), parts.Length > 1 ? parts[1] : "");
    });

    [GeneratedRegex(@"^( *)```[a-z]*\n(.*?)^ *```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Fence();

    [GeneratedRegex(@" +# .*$")]
    private static partial Regex Remark();
}
