using System.Xml.Linq;
using NUnit.Framework;

namespace Raft.Core.Tests.Packages;

/// <summary>Project conventions that the compiler does not enforce.</summary>
public sealed class TidyTests
{
    /// <summary>
    /// Users of a project inherit its package dependencies. Raft.Storage needs only the standard .NET abstractions for
    /// logging, configuration, hosting and health checks, and Cronos for its schedules.
    /// </summary>
    [TestCase("Raft.Core", "", "")]
    [TestCase("Raft.Storage", "Raft.Core",
        "Cronos Microsoft.Extensions.Diagnostics.HealthChecks.Abstractions Microsoft.Extensions.Hosting.Abstractions"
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
}
