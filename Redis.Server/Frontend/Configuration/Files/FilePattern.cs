using System.Text;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Expands the wildcards of an include directive as glob(3) does for Redis: *, ? and [ab] may occur in any path
/// segment, results are sorted by name, and hidden files are skipped.
/// </summary>
internal static class FilePattern
{
    private static readonly EnumerationOptions Everything = new() { AttributesToSkip = 0, IgnoreInaccessible = true };

    public static bool IsPattern(string path) => path.AsSpan().ContainsAny('*', '?', '[');

    /// <summary>Returns the files that match an absolute path pattern, possibly none.</summary>
    public static IEnumerable<string> Find(string pattern)
    {
        string root = Path.GetPathRoot(pattern)!;
        IEnumerable<string> found = [root];
        foreach (string part in pattern[root.Length..].Split(Path.DirectorySeparatorChar))
        {
            found = found.SelectMany(folder =>
                IsPattern(part) ? Matching(folder, part) : [Path.Combine(folder, part)]);
        }

        return found.Where(File.Exists);
    }

    private static IEnumerable<string> Matching(string folder, string pattern) => !Directory.Exists(folder) ? []
        : Directory.GetFileSystemEntries(folder, "*", Everything)
            .Where(path => IsMatch(pattern, Path.GetFileName(path)))
            .Order(StringComparer.Ordinal);

    private static bool IsMatch(string pattern, string name) => (name[0] != '.' || pattern[0] == '.')
        && Glob.Matches(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(name));
}
