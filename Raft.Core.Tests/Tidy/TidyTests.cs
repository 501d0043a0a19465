using System.Text.RegularExpressions;
using System.Xml.Linq;
using NUnit.Framework;

namespace Raft.Core.Tests.Tidy;

/// <summary>Project conventions that the compiler does not enforce.</summary>
public sealed partial class TidyTests
{
    private static readonly string[] Rooms = ["Raft.Core", "Raft.Storage", "Redis.Server"];

    [Test]
    public void RaftCoreStaysWithinItsBudget() => Assert.That(
        SourcesOf("Raft.Core").Sum(file => File.ReadLines(file).Count(line => WithoutComment(line).Trim().Length > 0)),
        Is.LessThan(3500));

    /// <summary>
    /// Users of a project inherit its package dependencies. Raft.Storage needs only the standard .NET abstractions for
    /// logging, configuration, hosting and health checks.
    /// </summary>
    [TestCase("Raft.Core", "", "")]
    [TestCase("Raft.Storage", "Raft.Core",
        "Microsoft.Extensions.Diagnostics.HealthChecks.Abstractions Microsoft.Extensions.Hosting.Abstractions"
        + " Microsoft.Extensions.Logging.Abstractions Microsoft.Extensions.Options")]
    public void DependenciesPointOneWay(string project, string allowed, string? packages)
    {
        XDocument definition = XDocument.Load(Path.Combine(SourceTree.Root, project, $"{project}.csproj"));
        IEnumerable<string> references = definition.Descendants("ProjectReference")
            .Select(r => Path.GetFileNameWithoutExtension(r.Attribute("Include")!.Value.Replace('\\', '/')));

        Assert.That(references, Is.SubsetOf(allowed.Split(' ')));
        if (packages is not null)
        {
            Assert.That(
                definition.Descendants("PackageReference").Where(r => r.Attribute("PrivateAssets") is null)
                    .Select(r => r.Attribute("Include")!.Value),
                Is.SubsetOf(packages.Split(' ')), "no dependency that is not needed");
        }
    }

    [TestCaseSource(nameof(Rooms))]
    public void SourcesHaveNoUnfinishedWorkMarkers(string room)
    {
        IEnumerable<string> found =
            from file in SourcesOf(room)
            from line in File.ReadLines(file).Select((text, number) => (Text: text, Number: number + 1))
            where Unfinished().IsMatch(line.Text)
            select $"{Name(file)}:{line.Number} {line.Text.Trim()}";

        Assert.That(found, Is.Empty);
    }

    [TestCaseSource(nameof(Rooms))]
    public void NoClassIsSpreadOverFiles(string room)
    {
        IEnumerable<string> found =
            from file in SourcesOf(room)
            from match in PartialType().Matches(File.ReadAllText(file))
            group file by match.Groups[1].Value into parts
            where parts.Count() > 1
            select parts.Key;

        Assert.That(found, Is.Empty);
    }

    private static string WithoutComment(string line)
    {
        int comment = line.IndexOf("//", StringComparison.Ordinal);
        return comment < 0 ? line : line[..comment];
    }

    private static IEnumerable<string> SourcesOf(string room) =>
        Directory.EnumerateFiles(Path.Combine(SourceTree.Root, room), "*.cs", SearchOption.AllDirectories)
            .Where(file => !Path.GetRelativePath(SourceTree.Root, file).Split(Path.DirectorySeparatorChar)
                .Any(part => part is "bin" or "obj"))
            .Order(StringComparer.Ordinal);

    private static string Name(string file) => Path.GetRelativePath(SourceTree.Root, file);

    [GeneratedRegex(@"\bpartial (?:class|struct|record) (\w+)")]
    private static partial Regex PartialType();

    [GeneratedRegex(@"\b(TODO|FIXME|HACK|XXX)\b|NotImplementedException|#pragma warning disable")]
    private static partial Regex Unfinished();
}
