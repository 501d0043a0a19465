using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>RedisRaft's first steps, whose three nodes differ only in their ports and file names.</summary>
[Category("Long")]
internal sealed class OneDirectoryTests() : FreshCluster(0)
{
    [Test]
    public async Task NodesThatStartTogether_FormACluster_Restart_AndAreRecovered()
    {
        TestNode[] nodes = [.. Enumerable.Range(0, 3).Select(_ => Cluster.Place("shared", LoopbackPorts.Next()))];
        await StartAsync(nodes);
        await Cluster.FormAsync();
        Assert.That(await nodes[0].AskAsync("SET", "key", "value"), Is.EqualTo("+OK"));
        Array.ForEach(nodes, node => node.Process.Kill());

        await StartAsync(nodes[2], nodes[1], nodes[0]);
        await Task.WhenAll(nodes.Select(AssertServesAsync));
        Array.ForEach(nodes, node => node.Process.Kill());

        string directory = nodes[0].Directory;
        string verified = await Tool.RunAsync(ExitCode.Success, "log", "verify", directory);
        Assert.That(verified, Does.Contain("node 1 of").And.Contain("node 2 of").And.Contain("node 3 of"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "log", "show", directory, "--command", "SET"),
            Does.Contain("matching entries: 3"));

        TestNode further = nodes.First(node => Directory.Exists(Path.Combine(directory, $"raft.node.{node.Port}.db")));
        further.Start("--dbfilename", "typo.rdb", "--raft.log-filename", "typo.db");
        Assert.That(await further.Process.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged));
        Assert.That(further.Output, Does.Contain($"raft.log-filename {further.Port}.db"));

        await Tool.RunAsync(ExitCode.Success, "recover", ["--dir", directory, "--yes", .. NamesOf(further)]);
        await StartAsync(further);
        await AssertServesAsync(further);
    }

    private static string[] NamesOf(TestNode node) =>
        ["--dbfilename", $"{node.Port}.rdb", "--raft.log-filename", $"{node.Port}.db"];

    private static Task StartAsync(params TestNode[] nodes)
    {
        Array.ForEach(nodes, node => node.Start(NamesOf(node)));
        return Task.WhenAll(nodes.Select(node => node.ReadyAsync()));
    }

    private static Task AssertServesAsync(TestNode node) =>
        Eventually.TrueAsync("the data to be back", async () => await node.AskAsync("GET", "key") == "$value");
}
