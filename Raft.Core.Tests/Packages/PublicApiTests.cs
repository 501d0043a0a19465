using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Packages;

/// <summary>Keeps the API small. The PublicApi analyzer guards it against accidental changes.</summary>
public sealed class PublicApiTests
{
    private static IEnumerable<TestCaseData> Packages() =>
    [
        new TestCaseData(typeof(RaftServer).Assembly).SetArgDisplayNames("Raft.Core"),
        new TestCaseData(typeof(RaftLog).Assembly).SetArgDisplayNames("Raft.Storage"),
        new TestCaseData(typeof(RaftWebExtensions).Assembly).SetArgDisplayNames("Raft.Storage.AspNetCore"),
    ];

    [Test]
    public void CompletionOffersTheNodeButNotItsParts()
    {
        Type[] offered = [.. typeof(RaftNode).Assembly.GetExportedTypes().Where(type => !type.IsNested
            && type.GetCustomAttribute<EditorBrowsableAttribute>()?.State != EditorBrowsableState.Never)];

        Assert.That(offered, Has.Member(typeof(RaftNode)).And.No.Member(typeof(RaftReplica)));
        Assert.That(offered, Has.Length.LessThan(67), "hide what an application never needs");
    }

    [TestCaseSource(nameof(Packages))]
    public void EveryNewStableTypeAppearsInAnExample(object package)
    {
        string folder = ((Assembly)package).GetName().Name!.Replace(".Asp", "/Asp", StringComparison.Ordinal);
        string[] released = File.ReadAllLines(Path.Combine(SourceTree.Root, folder, "PublicAPI.Shipped.txt"));
        string examples = string.Join('\n', Directory
            .EnumerateFiles(Path.Combine(SourceTree.Root, "docs", "examples"), "*.cs", SearchOption.AllDirectories)
            .Select(File.ReadAllText));
        IEnumerable<string> unused =
            from type in ((Assembly)package).GetExportedTypes()
            where !type.IsNested && !type.IsDefined(typeof(ExperimentalAttribute))
            let name = type.Name.Split('`')[0]
            let extensions = type.GetMethods().Where(method => method.IsDefined(typeof(ExtensionAttribute)))
            where !released.Any(line => line.Split('<')[0] == $"{type.Namespace}.{name}")
            where !extensions.Select(method => method.Name).Append(name)
                .Any(word => Regex.IsMatch(examples, $@"\b{word}\b"))
            select name;

        Assert.That(unused, Is.Empty, "use it in docs/examples, mark it as experimental, or make it internal");
    }
}
