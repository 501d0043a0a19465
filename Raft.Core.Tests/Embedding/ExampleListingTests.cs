using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>The manual lists all examples, and quotes their code as it is.</summary>
public sealed class ExampleListingTests
{
    private static readonly string Docs = Path.Combine(SourceTree.Root, "docs");

    // The server's tests run those below the folder "clients".
    private static IEnumerable<string> Names => Directory.GetDirectories(Path.Combine(Docs, "examples"))
        .SelectMany(folder => Directory.GetFiles(folder, "*.csproj"))
        .Select(project => Path.GetFileNameWithoutExtension(project));

    [TestCaseSource(nameof(Names))]
    public void AnExampleIsListedBuiltAndRun(string name)
    {
        Assert.That(Read("examples/README.md"), Does.Contain($"[{name}]({name}"));
        Assert.That(Read("examples/Examples.slnx"), Does.Contain($"{name}/{name}.csproj"));
        Assert.That(typeof(ExampleTests).GetMethods().Select(test => test.Name), Has.Some.StartsWith($"{name}_"));
    }

    [TestCase("../README.md")]
    [TestCase("../Raft.Core/README.md")]
    [TestCase("three-callbacks.md")]
    [TestCase("raft-core.md")]
    [TestCase("library/raft-differences.md")]
    [TestCase("embedding.md")]
    [TestCase("library/store.md")]
    [TestCase("library/aspnetcore.md")]
    [TestCase("library/state-machines.md")]
    [TestCase("library/embedding-deploys.md")]
    public void QuotedCodeIsInItsExample(string page)
    {
        MatchCollection quotes = Regex.Matches(Read(page), @"(?s)<!-- From (\S+) --> ```(?:csharp|text) (.*?) ```");
        Assert.That(quotes, Is.Not.Empty);
        foreach (Match quote in quotes)
            Assert.That(Read(quote.Groups[1].Value), Does.Contain(quote.Groups[2].Value));
    }

    [Test]
    public void TheManualHasThePackagesLastExample() => Assert.That(
        Read("embedding.md").Split("```"), Does.Contain(Read("../Raft.Storage/README.md").Split("```")[^2]));

    private static string Read(string path) => Regex.Replace(File.ReadAllText(Path.Combine(Docs, path)), @"\s+", " ");
}
