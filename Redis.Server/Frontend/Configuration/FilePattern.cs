using System.Text;

namespace Redis.Server.Frontend;

/// <summary>
/// The files that an include names, as glob(3) finds them for Redis: * ? [ab] in any part of the path, in the order of
/// their names, without hidden ones.
/// </summary>
internal static class FilePattern
{
    private static readonly EnumerationOptions Everything = new() { AttributesToSkip = 0, IgnoreInaccessible = true };

    public static bool IsPattern(string path) => path.AsSpan().ContainsAny('*', '?', '[');

    /// <summary>The files that match a full path with a pattern in it; there may be none.</summary>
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
