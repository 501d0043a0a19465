using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Tidy;

/// <summary>
/// Guards the public API against accidental changes. REWRITE_API=1 regenerates the baseline files beside this test,
/// which are committed with the code change.
/// </summary>
public sealed class PublicApiTests
{
    private static IEnumerable<TestCaseData> Packages() =>
    [
        new TestCaseData(typeof(RaftServer).Assembly).SetArgDisplayNames("Raft.Core"),
        new TestCaseData(typeof(RaftLog).Assembly).SetArgDisplayNames("Raft.Storage"),
    ];

    [TestCaseSource(nameof(Packages))]
    public void PublicApiMatchesTheBaseline(object package)
    {
        Assembly assembly = (Assembly)package;
        string file = Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Tidy", $"{assembly.GetName().Name}.api.txt");
        string api = PublicApi.Of(assembly);
        if (Environment.GetEnvironmentVariable("REWRITE_API") == "1")
        {
            File.WriteAllText(file, api);
            return;
        }

        Assert.That(api, Is.EqualTo(File.ReadAllText(file)),
            "if the change is meant, run this test with REWRITE_API=1");
    }

    /// <summary>Keeps the API small. The types of release 0.2.0, in released-types.txt, predate this rule.</summary>
    [TestCaseSource(nameof(Packages))]
    public void EveryNewStableTypeAppearsInAnExample(object package)
    {
        string[] released =
            File.ReadAllLines(Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Tidy", "released-types.txt"));
        string examples = string.Join('\n', Directory
            .EnumerateFiles(Path.Combine(SourceTree.Root, "docs", "examples"), "*.cs", SearchOption.AllDirectories)
            .Select(File.ReadAllText));
        IEnumerable<string> unused =
            from type in ((Assembly)package).GetExportedTypes()
            where !type.IsNested && !type.IsDefined(typeof(ExperimentalAttribute))
            let name = type.Name.Split('`')[0]
            let extensions = type.GetMethods().Where(method => method.IsDefined(typeof(ExtensionAttribute)))
            where !released.Contains(name) && !extensions.Select(method => method.Name).Append(name)
                .Any(word => Regex.IsMatch(examples, $@"\b{word}\b"))
            select name;

        Assert.That(unused, Is.Empty, "use it in docs/examples, mark it as experimental, or make it internal");
    }
}
