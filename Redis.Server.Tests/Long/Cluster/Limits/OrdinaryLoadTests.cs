using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>What the memory budget admits also fits into a real heap.</summary>
[Category("Long")]
internal sealed class OrdinaryLoadTests
{
    [TestCase(96, 42, 99)]
    [TestCase(96, 32, 99, Category = "Nightly")]
    [TestCase(192, 96, 50, Category = "Nightly")]
    [TestCase(208, 96, 99, Category = "Nightly")]
    public async Task BelowMaxmemory_NothingIsRefused(int heapMegabytes, int maxMegabytes, int percent)
    {
        using TestCluster cluster = new("--raft.election-timeout", "5000");
        cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{heapMegabytes << 20:X}";
        await cluster.AddAsync(1);
        await cluster.FormAsync();
        TestNode node = await cluster.LeaderAsync();
        using TestClient client = await node.ConnectAsync();
        long used = 0;
        foreach (Request[] step in new OrdinaryLoad(new Random(percent), maxMegabytes << 20).At(percent, () => used))
        {
            await client.SendAsync(TestClient.Encode(step));
            Reply last = (await client.ReadAsync(step.Length))[^1];
            Assert.That(ReplyText.Of(last), Does.Not.Match("-[A-Z]{3,} "), step[^Math.Min(2, step.Length)].Name);
            string info = (await client.CallAsync("INFO", "memory")).AsString;
            used = long.Parse(info.Split("used_memory:")[1].Split('\r')[0], CultureInfo.InvariantCulture);
        }
    }
}
