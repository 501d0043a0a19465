namespace Raft.Core.Tests.Planted;

/// <summary>
/// A known bug as a change to the source: in one file, one passage becomes another. The list is a text file: <c>##
/// NUMBER TITLE</c> begins a bug; then <c>file: PATH</c>, the passage between lines <c>find:</c> and <c>replace:</c>,
/// and the new passage up to the next bug. A line <c>test: CLASS[.METHOD]</c> may precede the first file.
/// </summary>
internal sealed record PlantedBug(string Number, string Title, IReadOnlyList<SourceChange> Changes)
{
    private const string TestLabel = "test: ";

    /// <summary>The test that must fail with this bug, and the only one that is run; null if any may find it.</summary>
    public string? Test { get; init; }

    public IReadOnlyList<string> Projects => [.. Changes.Select(change => change.Project).Distinct()];

    public static IReadOnlyList<PlantedBug> ReadAll(string file)
    {
        List<PlantedBug> bugs = [];
        foreach (string section in File.ReadAllText(file).Split("\n## ").Skip(1))
        {
            int lineEnd = section.IndexOf('\n', StringComparison.Ordinal);
            string[] heading = section[..lineEnd].Split(' ', 2);
            string[] body = section[(lineEnd + 1)..].Split("file: ");
            bugs.Add(new(heading[0], heading[1], [.. body.Skip(1).Select(SourceChange.Parse)])
            {
                Test = body[0].StartsWith(TestLabel, StringComparison.Ordinal)
                    ? body[0][TestLabel.Length..].Trim() : null,
            });
        }

        return bugs;
    }

    /// <summary>Whether the bug names no test, or one of a test project, outside its folder Long.</summary>
    public bool HasTestIn(string project)
    {
        if (Test?.Split('.') is not [string fixture, .. string[] method])
            return true;

        return Directory.EnumerateFiles(project, $"{fixture}.cs", SearchOption.AllDirectories)
            .Where(file => !file.StartsWith(Path.Combine(project, "Long"), StringComparison.Ordinal))
            .Select(File.ReadAllText)
            .Any(source => method.All(name => source.Contains($" {name}(", StringComparison.Ordinal)));
    }

    /// <summary>The text of a source file with this bug.</summary>
    public string ReadChanged(string file) => Changes.Where(change => change.File == file)
        .Aggregate(File.ReadAllText(SourceTree.PathOf(file)), (source, change) => change.ApplyTo(source));
}

/// <summary>A passage of one file and its replacement.</summary>
internal sealed record SourceChange(string File, string Find, string Replace)
{
    /// <summary>The innermost folder above the file that has a project file.</summary>
    public string Project => ProjectOf(File);

    public static SourceChange Parse(string text)
    {
        string[] parts = text.Split(["\nfind:\n", "\nreplace:"], StringSplitOptions.None);
        return parts.Length == 3
            ? new SourceChange(parts[0].Trim(), parts[1].Trim('\n'), parts[2].Trim('\n'))
            : throw new FormatException($"Not a change: {text}");
    }

    /// <summary>Whether the passage occurs exactly once in its file of a source tree.</summary>
    public bool Fits(string root)
    {
        string file = Path.Combine(root, File);
        string source = System.IO.File.Exists(file) ? System.IO.File.ReadAllText(file) : "";
        int first = source.IndexOf(Find, StringComparison.Ordinal);
        return first >= 0 && source.IndexOf(Find, first + 1, StringComparison.Ordinal) < 0;
    }

    public string ApplyTo(string source) => source.Replace(Find, Replace, StringComparison.Ordinal);

    private static string ProjectOf(string path)
    {
        string folder = path[..path.LastIndexOf('/')];
        return Directory.GetFiles(SourceTree.PathOf(folder), "*.csproj").Length > 0 ? folder : ProjectOf(folder);
    }
}
