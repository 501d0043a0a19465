using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// docs/examples/clients/exactly-once.js, behind a proxy that refuses requests and cuts connections at chosen moments.
/// The cases are the methods in hook-cases.js.
/// </summary>
[Category("Long")]
[TestFixture("ioredis5")]
[TestFixture("ioredis")]
internal sealed class IoredisHookTests(string library) : SingleNode
{
    private static string Script => SourceTree.PathOf("Redis.Server.Tests", "Long", "ClientLibraries", "hook-cases.js");

    private static IEnumerable<string> Cases =>
        Regex.Matches(File.ReadAllText(Script), @"(?m)^  async (\w+)\(\)").Select(match => match.Groups[1].Value);

    [OneTimeSetUp]
    public async Task RequireAsync()
    {
        if (InstalledProgram.Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", $"require('{library}')")).Code != 0)
        {
            Assert.Ignore($"{library} is not installed (NODE_PATH).");
        }
    }

    [TestCaseSource(nameof(Cases))]
    public async Task TheCase_Passes(string name)
    {
        string hook = SourceTree.PathOf("docs", "examples", "clients", "exactly-once.js");
        (int code, string output) =
            await ExternalProcess.RunAsync("node", Script, library, hook, $"{Node.Port}", name);
        Assert.That(code, Is.Zero, output);
        TestContext.Out.Write(output);
    }
}
