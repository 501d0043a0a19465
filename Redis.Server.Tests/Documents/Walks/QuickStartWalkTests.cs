using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Follows docs/quick-start.md verbatim on an empty machine.</summary>
[TestFixture]
[UnsupportedOSPlatform("windows")]
[Category("Long")]
internal sealed partial class QuickStartWalkTests
{
    private const string Starting = "Start a cluster";
    private const string Failing = "Try a failure";

    [Test]
    public async Task ThePublishedProgram_StartsACluster_ThatOutlivesItsLeader()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Machines are made of namespaces, which Linux has.");
        Page page = Page.Read("docs", "quick-start.md");
        using Machines machine = await Machines.StartAsync(1, _ => "10.0.0.1");
        await machine.LeaveRunningAsync(1, page.Find(Starting, "redis-raft-server local-cluster"));
        string leader = await Eventually.GetAsync("the table of nodes",
            () => Task.FromResult(Leader().Match(machine.OutputOf(1)) is { Success: true } row
                ? row.Groups[1].Value : null));
        await machine.FollowAsync(1, page.Find(Starting, "redis-cli -p 5001 SET"));
        await machine.FollowAsync(1, page.Find(Starting, "redis-cli -p 5002 GET"));

        await machine.FollowAsync(1, page.Find(Failing, "kill -9").With("3424", leader));
        Example read = page.Find(Failing, "redis-cli -p 5002 GET");
        await Eventually.TrueAsync("the other two to go on",
            async () => read.IsAnsweredBy(await machine.TypeAsync(1, read.Command)));
        Assert.That(page.NotFollowed(Failing), Is.Empty);
        Assert.That(page.NotFollowed(Starting), Has.All.StartsWith("dotnet"),
            "what needs the sources or a package is tried by other tests");
    }

    [GeneratedRegex(@"(?m)^1 +5001 +leader +(\d+) ")]
    private static partial Regex Leader();
}
