using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents;

/// <summary>The program, the packages, the alert rules and the chart name pages of the manual.</summary>
internal sealed partial class ShippedLinkTests
{
    private static readonly string[] ShippedFolders =
        ["Raft.Core", "Raft.Storage", "Redis.Server", "docs/deploy", "docs/examples"];

    /// <summary>The links of releases 0.14.0 and 0.15.0, which their users still follow.</summary>
    private static IEnumerable<string> ReleasedLinks =>
        File.ReadAllLines(SourceTree.PathOf("Redis.Server.Tests", "Documents", "shipped-links.txt"));

    [TestCaseSource(nameof(ReleasedLinks))]
    public void AReleasedLink_LeadsToItsSection_OrToALinkThere(string link) =>
        Assert.That(Exists(link) || IsForwarded(link), Is.True);

    [TestCaseSource(nameof(ShippedFolders))]
    public void EveryLinkOfThisRelease_LeadsStraightToItsSection(string folder)
    {
        string root = SourceTree.PathOf(folder.Split('/'));
        string[] links = [.. Directory.EnumerateFiles(root, "*", SearchOption.AllDirectories)
            .Where(file => !BuildOutput().IsMatch(file[root.Length..]))
            .SelectMany(file => NamedPage().Matches(File.ReadAllText(file)))
            .Select(match => match.Groups[1].Value)];

        Assert.That(links, Is.Not.Empty);
        Assert.That(links.Where(link => !Exists(link)), Is.Empty);
    }

    private static string PageOf(string link) => SourceTree.PathOf(["docs", .. link.Split('#')[0].Split('/')]);

    private static bool Exists(string link) => File.Exists(PageOf(link))
        && (link.Split('#') is not [_, string anchor] || LinkTests.Anchors(PageOf(link)).Contains(anchor));

    // A section that has moved leaves its anchor before a link, whose target LinkTests checks.
    private static bool IsForwarded(string link) => link.Split('#') is [_, string anchor]
        && File.ReadAllText(PageOf(link)).Contains($"<a id=\"{anchor}\"></a>[", StringComparison.Ordinal);

    [GeneratedRegex(@"docs/([a-z/-]+\.md(?:#[a-z0-9-]+)?)")]
    private static partial Regex NamedPage();

    [GeneratedRegex(@"[/\\](bin|obj)[/\\]")]
    private static partial Regex BuildOutput();
}
