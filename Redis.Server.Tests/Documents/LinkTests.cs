using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents;

/// <summary>The targets of links between documents exist, as do the files and folders named in inline code.</summary>
internal sealed partial class LinkTests
{
    private static IEnumerable<string> Documents =>
        [SourceTree.PathOf("README.md"), SourceTree.PathOf("benchmarks", "README.md"),
            SourceTree.PathOf("docs", "examples", "README.md"),
            SourceTree.PathOf("Redis.Server", "Engine", "Formats", "README.md"),
            .. ((string[])["Raft.Core", "Raft.Storage", "Redis.Server", "Redis.Server/InProcess"])
                .Select(package => SourceTree.PathOf(package, "README.md")),
            .. Manual.Pages,
            .. Directory.GetFiles(SourceTree.PathOf(".github"), "*.md").Order(StringComparer.Ordinal)];

    [TestCaseSource(nameof(Documents))]
    public void EveryLocalLink_Resolves(string document)
    {
        string folder = Path.GetDirectoryName(document)!;
        Assert.Multiple(() =>
        {
            foreach (Match link in LocalLink().Matches(File.ReadAllText(document)))
            {
                string[] target = link.Groups[1].Value.Split('#');
                string path = target[0].Length == 0 ? document : Path.GetFullPath(target[0], folder);
                Assert.That(File.Exists(path) || Directory.Exists(path), Is.True, $"{document} links to {target[0]}");
                if (target.Length > 1 && File.Exists(path))
                    Assert.That(Anchors(path), Does.Contain(target[1]), $"{document} links to {link.Groups[1].Value}");
            }
        });
    }

    [Test]
    public void TheIndex_ListsEveryPage()
    {
        string index = SourceTree.PathOf("docs", "README.md");
        IEnumerable<string> listed = LocalLink().Matches(File.ReadAllText(index))
            .Select(link => Path.GetFullPath(link.Groups[1].Value, SourceTree.PathOf("docs")));
        string forwarding = SourceTree.PathOf("docs", "rare-faults.md");
        Assert.That(Manual.Pages.Except([index, forwarding]), Is.SubsetOf(listed));
    }

    /// <summary>Sources are named as `Folder/File.cs`; the name has to be that of a file.</summary>
    [TestCaseSource(nameof(Documents))]
    public void EverySourceFileNamed_Exists(string document)
    {
        Assert.Multiple(() =>
        {
            foreach (Match name in SourceName().Matches(File.ReadAllText(document)))
            {
                Assert.That(File.Exists(SourceTree.PathOf(name.Groups[1].Value.Split('/'))),
                    Is.True, $"{document} names {name.Groups[1].Value}");
            }
        });
    }

    // GitHub's rule: lower case, punctuation dropped, spaces to hyphens.
    internal static IEnumerable<string> Anchors(string path) => Heading().Matches(File.ReadAllText(path))
        .Select(h => Dropped().Replace(h.Groups[1].Value.Trim().ToLowerInvariant(), "").Replace(' ', '-'));

    [GeneratedRegex(@"\]\((?!https?:|mailto:)([^)\s]+)\)")]
    private static partial Regex LocalLink();

    [GeneratedRegex(@"`([A-Z][A-Za-z.]+(?:/[A-Za-z.]+)+\.cs)`")]
    private static partial Regex SourceName();

    [GeneratedRegex(@"^#+ (.*)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex Dropped();
}
