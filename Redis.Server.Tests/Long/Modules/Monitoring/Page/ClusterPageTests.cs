using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Monitoring.Page;

/// <summary>http://NODE:9121/ of real nodes.</summary>
[TestFixture]
[Category("Long")]
internal sealed class ClusterPageTests() : SharedCluster(3, "--metrics-port", TestNode.SecondPortPlaceholder)
{
    private const string HostileKey = "<img src=x onerror=\"document.title='taken over'\"><b>bold</b>";

    private static readonly HttpClient Http = new() { Timeout = Eventually.Limit };

    [Test]
    public async Task EveryNode_ReportsAllMembers_IncludingADeadOne()
    {
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("SET", "a", "1");
        await SlowAsync(leader);
        foreach (TestNode node in Cluster.Nodes)
        {
            await Eventually.TrueAsync("all to be well", async () => Has(await ReportAsync(node), leader, trouble: "")
                && (await ReportAsync(node)).GetProperty("slow").EnumerateArray().Any(slow =>
                    slow.GetProperty("command").GetProperty("name").GetString() == "set"));
            Assert.That((await ReportAsync(node)).GetRawText(), Does.Not.Contain("onerror"));
        }

        TestNode follower = await Cluster.FollowerAsync();
        leader.Process.Kill();
        await Eventually.TrueAsync("another leader, and the death of the first", async () =>
            Has(await ReportAsync(follower), await Cluster.LeaderAsync(), "does not answer"));
        JsonElement dead = (await ReportAsync(follower)).GetProperty("members").EnumerateArray()
            .First(member => member.GetProperty("trouble").GetString() != "");
        Assert.That(dead.GetProperty("address").GetString(), Is.EqualTo(leader.Address));
        Assert.That(dead.GetProperty("latest").GetProperty("keys").GetInt64(), Is.EqualTo(2), "what it told last");
    }

    [Test]
    public async Task ThePage_LoadsNoExternalResources_AndEscapesData()
    {
        TestNode node = Cluster.Nodes[0];
        using HttpResponseMessage page = await Http.GetAsync(new Uri($"http://127.0.0.1:{node.SecondPort}/"));
        Assert.That(page.Headers.GetValues("Content-Security-Policy").Single(),
            Does.StartWith("default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "));
        Assert.That(page.Content.Headers.ContentType!.ToString(), Is.EqualTo("text/html; charset=utf-8"));
        foreach (string file in (string[])["page.css", "page.js", "charts.js", "elements.js"])
        {
            string text = await Http.GetStringAsync(new Uri($"http://127.0.0.1:{node.SecondPort}/{file}"));
            Assert.That(text, Does.Not.Match(
                "innerHTML|outerHTML|insertAdjacentHTML|document\\.write|eval\\(|Function\\(|@import|url\\("));
            Assert.That(text.Replace("http://www.w3.org/2000/svg", "", StringComparison.Ordinal), Does.Not.Match("https?://\\w"));
        }
    }

    [TestCase("HEAD /", "200 OK", false)]
    [TestCase("HEAD /metrics", "200 OK", false)]
    [TestCase("HEAD /report", "200 OK", false)]
    [TestCase("HEAD /other", "404 Not Found", false)]
    [TestCase("POST /metrics", "405 Method Not Allowed", true)]
    public async Task Head_GetsTheHeadersOfGet_AndOtherMethodsAreRefused(string request, string status, bool hasBody)
    {
        using TcpClient client = new();
        await client.ConnectAsync(IPAddress.Loopback, Cluster.Nodes[0].SecondPort);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{request} HTTP/1.1\r\nHost: x\r\n\r\n"));
        using StreamReader reader = new(client.GetStream());
        string[] parts = (await reader.ReadToEndAsync().WaitAsync(Eventually.Limit)).Split("\r\n\r\n", 2);
        Assert.That(parts[0], Does.StartWith($"HTTP/1.1 {status}\r\n").And.Match("Content-Length: [1-9]"));
        Assert.That(parts[1], hasBody ? Is.Not.Empty : Is.Empty);
    }

    [Test]
    public async Task TheReport_HasTheAgeOfTheLastBackup_AndWarnsAtMaxmemory()
    {
        TestNode node = await Cluster.LeaderAsync();
        Assert.That((await ReportAsync(node)).GetProperty("lastBackupAge").ValueKind, Is.EqualTo(JsonValueKind.Null));
        string place = Directory.CreateDirectory(Path.Combine(Cluster.Root, "backups")).FullName;
        await Tool.RunAsync(0, "backup", node.Address, "--to", place);
        Assert.That(await node.AskAsync("SET", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("CONFIG", "SET", "maxmemory", "1"), Is.EqualTo("+OK"));
        try
        {
            await Eventually.TrueAsync("both to be shown", async () => await ReportAsync(node) is var report
                && report.GetProperty("lastBackupAge").ValueKind == JsonValueKind.Number
                && $"{report.GetProperty("warnings")}".Contains("RedisRaftMemoryFull", StringComparison.Ordinal));
        }
        finally
        {
            await node.AskAsync("CONFIG", "SET", "maxmemory", "0");
        }
    }

    /// <summary>Runs a slow command with a key that looks like markup.</summary>
    private static async Task SlowAsync(TestNode leader)
    {
        using TestClient client = await leader.ConnectAsync();
        Assert.That(await client.AskAsync("CONFIG", "SET", "slowlog-log-slower-than", "0"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", HostileKey, "1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("CONFIG", "SET", "slowlog-log-slower-than", "-1"), Is.EqualTo("+OK"));
    }

    private static async Task<JsonElement> ReportAsync(TestNode node)
    {
        using JsonDocument report = JsonDocument.Parse(
            await Http.GetStringAsync(new Uri($"http://127.0.0.1:{node.SecondPort}/report")));
        return report.RootElement.Clone();
    }

    /// <summary>Whether the report lists all three nodes, this leader, and exactly this problem.</summary>
    private static bool Has(JsonElement report, TestNode leader, string trouble)
    {
        JsonElement[] members = [.. report.GetProperty("members").EnumerateArray()];
        return members.Length == 3
            && members.Any(member => member.GetProperty("address").GetString() == leader.Address
                && member.GetProperty("id").GetInt32() == report.GetProperty("leader").GetInt32())
            && members.Max(member => member.GetProperty("trouble").GetString()) == trouble;
    }
}
