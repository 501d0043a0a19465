using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>An operator copies last night's dump.rdb back, which is how a Redis is restored.</summary>
[Category("Long")]
internal sealed class CopiedBackSnapshotTests()
    : FreshCluster(0, [.. TestCluster.ProductTiming, "--raft.standalone", "yes"])
{
    private const string Warning = "restores nothing";

    [TestCase(true, TestName = "AnOlderSnapshot_CausesAWarning_WhoseAdviceWorks")]
    [TestCase(false, TestName = "ACopyOfTheNewestSnapshot_CausesAWarning_WhoseAdviceWorks")]
    public async Task ACopy(bool savesAgain)
    {
        TestNode node = await SaveAndFlushAsync();
        string dump = Path.Combine(node.Directory, "dump.rdb");
        byte[] copy = await File.ReadAllBytesAsync(dump);
        if (savesAgain)
            Assert.That(await node.AskAsync("SAVE"), Is.EqualTo("+OK"));

        node.Process.Kill();
        await node.Process.ExitAsync();
        await File.WriteAllBytesAsync(dump, copy);
        node.Start();
        await node.PrintedAsync("dump.rdb", Warning, "empty data directory");

        Directory.CreateDirectory(Path.Combine(Cluster.Root, "empty"));
        await File.WriteAllBytesAsync(Path.Combine(Cluster.Root, "empty", "dump.rdb"), copy);
        TestNode restored = Cluster.Open("empty", LoopbackPorts.Next());
        await AnswersAsync(restored, "$42");
        Assert.That(restored.Output, Does.Not.Contain(Warning));
    }

    [Test]
    public async Task ARestart_OrACopyOfTheWholeDirectory_CausesNoWarning()
    {
        TestNode node = await SaveAndFlushAsync();
        Assert.That(await node.TerminateAsync(), Is.Zero);
        node.Start();
        await AnswersAsync(node, "(nil)");
        Assert.That(await node.TerminateAsync(), Is.Zero);

        string moved = Directory.CreateDirectory(Path.Combine(Cluster.Root, "moved")).FullName;
        foreach (string file in Directory.GetFiles(node.Directory))
            await File.WriteAllBytesAsync(Path.Combine(moved, Path.GetFileName(file)), File.ReadAllBytes(file));

        TestNode copy = Cluster.Open("moved", node.Port);
        await AnswersAsync(copy, "(nil)");
        Assert.That(node.Output + copy.Output, Does.Not.Contain(Warning));
    }

    private static async Task AnswersAsync(TestNode node, string value)
    {
        await node.ReadyAsync();
        await Eventually.TrueAsync(value, async () => await node.AskAsync("GET", "orders") == value);
    }

    private async Task<TestNode> SaveAndFlushAsync()
    {
        TestNode node = await Cluster.AddAsync();
        await Cluster.LeaderAsync();
        foreach (string command in (string[])["SET orders 42", "SAVE", "FLUSHALL"])
            Assert.That(await node.AskAsync(command.Split(' ')), Is.EqualTo("+OK"));

        return node;
    }
}
