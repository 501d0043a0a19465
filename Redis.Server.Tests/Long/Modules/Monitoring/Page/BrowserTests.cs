using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Monitoring.Page;

/// <summary>The cluster page of real nodes in Chromium. The scenarios are in browser.js.</summary>
[TestFixture]
[Category("Long")]
internal sealed class BrowserTests() : FreshCluster(3, "--metrics-port", TestNode.SecondPortPlaceholder)
{
    [Test]
    public async Task ASlowCommand_IsShownWithoutItsKey()
    {
        TestNode node = Cluster.Nodes[0];
        Assert.That(await node.AskAsync("CONFIG", "SET", "slowlog-log-slower-than", "0"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("SET", "<img src=x onerror=alert(1)>", "1"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("CONFIG", "SET", "slowlog-log-slower-than", "-1"), Is.EqualTo("+OK"));

        await RunAsync("slowCommand");
    }

    [Test]
    public Task APoll_KeepsTheFocusAndTheSelection() => RunAsync("focusAndSelection");

    [Test]
    public Task TheCharts_ShowBurstsAndGaps_AndMoveOnUnderTheMouse() => RunAsync("charts");

    [Test]
    public Task DeadNodes_AreShownAsDead_UpToThePagesOwn() => RunAsync("deadNodes");

    private async Task RunAsync(string scenario)
    {
        string? browser = InstalledProgram.Find("google-chrome") ?? InstalledProgram.Find("chromium");
        if (browser is null || InstalledProgram.Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", "require('playwright-core')")).Code != 0)
        {
            Assert.Ignore("Chromium is not on the PATH, or playwright-core is not installed (NODE_PATH).");
        }

        string script = Path.Combine(TestContext.CurrentContext.TestDirectory, "Modules/Monitoring/Page/browser.js");
        ProcessStartInfo start = new("node", [script, scenario, browser,
            $"http://127.0.0.1:{Cluster.Nodes[0].SecondPort}/", .. Cluster.Nodes.Select(node => $"{node.Process.Id}")]);

        (int code, string output) = await ExternalProcess.RunAsync(start, TimeSpan.FromMinutes(3));

        Assert.That(code, Is.Zero, output);
    }
}
