using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Cluster.Determinism;

namespace Redis.Server.Tests.Cluster.Crashes;

/// <summary>
/// What the simulator cannot show of held nodes: the mark that outlives a real process, the restart in place, and the
/// tools.
/// </summary>
[TestFixture]
[Category("Long")]
[Platform("Linux")]
internal sealed class HeldProcessTests
{
    private static readonly string[] Options = ["--raft.fail-keys", "fatal:", "--busy-reply-threshold", "50"];

    [Test]
    public async Task ThreeNodesThatOverflowTheirStacks_StartHeld_AndServeAfterTheSkip()
    {
        using TestCluster cluster = await TestCluster.FormAsync(3, [.. TestCluster.ProductTiming, .. Options]);
        TestNode leader = await cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("SET", "kept", "1"), Is.EqualTo("+OK"));
        using TestClient client = await leader.ConnectAsync();
        await client.SendAsync("SET fatal:overflow x\r\n");

        // The supervisor. Two deaths leave the node held.
        int starts = 0;
        int port = LoopbackPorts.Next();
        await Eventually.TrueAsync("all nodes to be held", async () =>
        {
            foreach (TestNode node in cluster.Nodes.Where(node => !node.IsRunning))
            {
                starts++;
                node.Start(node == leader ? ["--metrics-port", $"{port}"] : []);
            }

            return (await Task.WhenAll(cluster.Nodes.Select(node => node.TryInfoAsync())))
                .All(info => info is { State: "held", LeaderId: > 0 });
        });
        string index = (await leader.InfoAsync()).Field("raft_held_index");
        string entry = $"entry {index} (command set, user default)";
        using HttpClient http = new() { BaseAddress = new Uri($"http://127.0.0.1:{port}") };
        Assert.That(starts, Is.GreaterThanOrEqualTo(6));
        Assert.That(await leader.AskAsync("GET", "kept"), Does.StartWith("-HELD "));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "status", leader.Address), Does.Contain($"held at {entry}"));
        Assert.That(await http.GetStringAsync(new Uri("/metrics", UriKind.Relative)),
            Does.Contain($"raft_held_index{{command=\"set\",user=\"default\"}} {index}"));
        Assert.That(await http.GetStringAsync(new Uri("/report", UriKind.Relative)),
            Does.Contain("RedisRaftNodeHeld").And.Contain(entry));

        Assert.That(await leader.AskAsync("RAFT.HELD", "SKIP", index), Is.EqualTo("+OK"));
        await AssertAllServeAsync(cluster, without: "fatal:overflow");
    }

    [Test]
    public async Task AScriptThatHasWritten_IsUndone_ByARestartOfTheSameProcess()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, .. Options]);
        TestNode node = cluster.Nodes[0];
        Assert.That(await node.AskAsync("SET", "kept", "1"), Is.EqualTo("+OK"));
        using TestClient client = await node.ConnectAsync();
        Task<string> script = client.AskAsync(
            "EVAL", "redis.call('incr', 'half') while true do redis.call('info', 'cluster') end", "0");
        await node.PrintedAsync("is still applying entry", "(command eval, user default)");
        string index = node.Output.Split("RAFT.HELD SKIP ")[1].Split(' ')[0];

        Assert.That(await node.AskAsync("RAFT.HELD", "SKIP", index), Is.EqualTo("+OK"));
        Assert.That(await script, Does.Contain("an operator has skipped it"));
        Assert.That(await client.IsClosedAsync());
        await AssertAllServeAsync(cluster, without: "half");
    }

    /// <summary>An orchestrator may first ask a node to stop. After two deaths, the nodes are held.</summary>
    [TestCase(1, "term")]
    [TestCase(3, "kill")]
    [TestCase(3, "term kill")]
    public async Task AnEndlessScript_IsUndone_AfterAnOrchestratorHasEndedItsNodes(int nodes, string signals)
    {
        using TestCluster cluster = await TestCluster.FormAsync(
            nodes, [.. TestCluster.ProductTiming, .. Options, "--shutdown-timeout", "1"]);
        TestNode node = cluster.Nodes[^1];
        Assert.That(await node.AskAsync("SET", "kept", "1"), Is.EqualTo("+OK"));
        using TestClient client = await node.ConnectAsync();
        await client.SendAsync(TestClient.Encode(new Request(
            "EVAL", $"redis.call('incr', 'half') {EndlessScriptTests.MuchWork} while true do end", "0")));
        foreach (string signal in signals.Split(' '))
        {
            await Task.WhenAll(cluster.Nodes.Select(one => one.PrintedAsync("is still applying entry")));
            if (signal == "term")
                await Task.WhenAll(cluster.Nodes.Select(one => one.TerminateAsync()));
            else
                cluster.Nodes.ToList().ForEach(one => one.Process.Kill());

            cluster.Nodes.ToList().ForEach(one => one.Start());
        }

        await Task.WhenAll(cluster.Nodes.Select(one => one.PrintedAsync("with script ", "RAFT.HELD SKIP")));
        await Eventually.TrueAsync("a leader", async () => await node.TryInfoAsync() is { LeaderId: > 0 });
        string error = await node.AskAsync("GET", "kept");
        bool isHeld = signals.Contains(' ', StringComparison.Ordinal);
        Assert.That(error, Does.StartWith(isHeld ? "-HELD " : "-BUSY "));
        string index = error.Split("RAFT.HELD SKIP ")[1].Split(' ')[0];
        Assert.That(await Tool.RunAsync(ExitCode.Success, "status", node.Address),
            Does.Match($"WARNING.*If script [0-9a-f]{{40}} does not end, RAFT.HELD SKIP {index} undoes it"));

        Assert.That(await node.AskAsync("RAFT.HELD", "SKIP", index), Is.EqualTo("+OK"));
        await Task.WhenAll(cluster.Nodes.Select(one => one.PrintedAsync(isHeld ? "no longer held" : "restarts, in")));
        await AssertAllServeAsync(cluster, without: "half");
    }

    [Test]
    public async Task AStoppedNode_SkipsOffline_ForItsNextStartOrForRecover([Values] bool recovers)
    {
        using TestCluster cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, .. Options]);
        TestNode node = cluster.Nodes[0];
        Assert.That(await node.AskAsync("SET", "kept", "1"), Is.EqualTo("+OK"));
        long index = await cluster.IndexAsync() + 1;
        await Tool.RunAsync(ExitCode.DirectoryLocked, "skip", $"{index}", "--dir", node.Directory);
        using TestClient client = await node.ConnectAsync();
        await client.SendAsync("SET fatal:oom x\r\n");
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.OutOfMemory));

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "skip", $"{index - 1}", "--dir", node.Directory),
            Does.Contain("has applied it"));
        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "skip", $"{index + 1}", "--dir", node.Directory),
            Does.Contain("has no entry"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "skip", $"{index}", "--dir", node.Directory),
            Does.Contain("SET fatal:oom x"));
        if (recovers)
            await Tool.RunAsync(ExitCode.Success, "recover", "--dir", node.Directory, "--yes");

        node.Start();
        await AssertAllServeAsync(cluster, without: "fatal:oom");
    }

    [Test]
    public async Task ANodeThatIsKilledTwiceWhileItHangs_StartsHeld_AndTriesAgainWithOtherMemory()
    {
        using TestCluster cluster = await TestCluster.FormAsync(1, [.. TestCluster.ProductTiming, .. Options]);
        TestNode node = cluster.Nodes[0];
        using TestClient client = await node.ConnectAsync();
        await client.SendAsync("SET kept 1\r\nSET fatal:hang x\r\n");
        for (int kills = 0; kills < 2; kills++)
        {
            await node.PrintedAsync("is still applying entry");
            node.Process.Kill();
            node.Start();
        }

        await node.PrintedAsync("is held at entry");
        node.Process.Kill();
        node.Start(new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = "0x20000000" },
            "--raft.fail-keys", "other:");
        await AssertAllServeAsync(cluster, without: "nothing");
        Assert.That(await node.AskAsync("GET", "fatal:hang"), Is.EqualTo("$x"));
    }

    private static async Task AssertAllServeAsync(TestCluster cluster, string without)
    {
        foreach (TestNode node in cluster.Nodes)
        {
            await Eventually.TrueAsync("service", async () => await node.TryInfoAsync() is { IsSettled: true });
            Assert.That(await node.AskAsync("GET", "kept"), Is.EqualTo("$1"));
            Assert.That(await node.AskAsync("EXISTS", without), Is.EqualTo(":0"));
        }
    }
}
