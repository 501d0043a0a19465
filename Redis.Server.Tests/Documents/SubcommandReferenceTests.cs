using NUnit.Framework;

namespace Redis.Server.Tests.Documents;

internal sealed class SubcommandReferenceTests
{
    /// <summary>With REWRITE_DOCS=1 in the environment the page is regenerated.</summary>
    [Test]
    public void ThePage_MatchesTheHelp()
    {
        string path = SourceTree.PathOf("docs", "subcommands.md");
        string made = SubcommandReference.Make().ReplaceLineEndings("\n");
        if (Environment.GetEnvironmentVariable("REWRITE_DOCS") == "1")
            File.WriteAllText(path, made);
        Assert.That(File.ReadAllText(path).ReplaceLineEndings("\n"), Is.EqualTo(made),
            "Run the tests once with REWRITE_DOCS=1 and commit docs/subcommands.md.");
    }

    [TestCase("backup list")]
    [TestCase("backup log")]
    public void ANestedSubcommand_ShowsNoArgumentOfItsParent(string name) =>
        Assert.That(SubcommandReference.Make(), Does.Contain($"`redis-raft-server {name} [options]`"));
}
