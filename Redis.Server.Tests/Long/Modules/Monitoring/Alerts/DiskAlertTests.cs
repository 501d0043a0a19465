using NUnit.Framework;
using Redis.Server.Frontend.Hosting;

namespace Redis.Server.Tests.Modules.Monitoring.Alerts;

/// <summary>The alert RedisRaftDiskFull on real disks of the sizes that docs/deployment.md recommends.</summary>
[Category("Long")]
internal sealed class DiskAlertTests
{
    private const int DataMegabytes = 10;
    private const int Keys = 20;

    // Incompressible, so that a snapshot is as large as the data.
    private static readonly string Value = new(new Random(1).GetItems(
        [.. Enumerable.Range('!', 94).Select(code => (char)code)], (DataMegabytes << 20) / Keys));

    /// <summary>It may hold while an old snapshot is deleted, but must end without any further write.</summary>
    [TestCase(4 * DataMegabytes, "auto")]
    [TestCase((2 * DataMegabytes) + (3 * 6), "6mb")]
    public async Task AtEverySizeOfTheLog_ItIsSilent(int diskMegabytes, string logLimit)
    {
        int port = LoopbackPorts.Next();
        using SmallDisk disk = SmallDisk.Mount(diskMegabytes);
        using TestNode node = await StartAsync(disk, port, logLimit);
        using TestClient client = await node.ConnectAsync();
        for (int i = 0; i < 3 * Keys; i++)
        {
            await Eventually.TrueAsync($"write {i}",
                async () => await client.AskAsync("SET", $"key{i % Keys}", Value) == "+OK");
            await Eventually.TrueAsync($"silence after write {i}", async () => !await FiresAsync(port));
        }
    }

    [Test]
    public async Task AsTheDataGrows_ItFiresBeforeWritesAreRefused()
    {
        int port = LoopbackPorts.Next();
        using SmallDisk disk = SmallDisk.Mount(4 * DataMegabytes);
        using TestNode node = await StartAsync(disk, port, "auto");
        using TestClient client = await node.ConnectAsync();
        await Eventually.TrueAsync("a leader", async () => await client.AskAsync("SET", "first", "1") == "+OK");
        int key = 0;
        for (; !await FiresAsync(port); key++)
        {
            Assert.That(await client.AskAsync("SET", $"key{key}", Value), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        }

        Assert.That(key, Is.GreaterThan(Keys));
        Assert.That(await client.AskAsync("SET", $"key{key}", Value), Is.EqualTo("+OK"));
    }

    private static async Task<TestNode> StartAsync(SmallDisk disk, int port, string logLimit)
    {
        TestNode node = new(Path.Combine(disk.Path, "node"),
            "--metrics-port", $"{port}", "--raft.log-max-file-size", logLimit);
        node.Start("--raft.standalone", "yes");
        await node.ReadyAsync();
        return node;
    }

    private static async Task<bool> FiresAsync(int port) =>
        Expression.Evaluate(Conditions.DiskFull.Alert.Expression, await Scrape.OfAsync(port)).Count > 0;
}
