namespace Redis.Server.Tests.Documents;

internal static class Manual
{
    /// <summary>The paths of all pages, including the index.</summary>
    public static IEnumerable<string> Pages => ((string[])["", "library", "internals"])
        .SelectMany(folder => Directory.GetFiles(SourceTree.PathOf("docs", folder), "*.md"))
        .Order(StringComparer.Ordinal);
}
