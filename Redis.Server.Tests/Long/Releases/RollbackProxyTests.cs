using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A cluster goes to this release and back with its group version held, and is then upgraded for good. Meanwhile,
/// clients that never retry write and pop through the previous release's proxy. No call fails, and each runs once.
/// </summary>
[Category("Long")]
internal sealed class RollbackProxyTests() : RollingUpgrade(Released.Previous)
{
    private const int Clients = 4;
    private const int RoundsOfProgress = 40;
    private const int PauseMilliseconds = 10;

    private int _rounds;

    [Test]
    public async Task NoCallFails_WhileTheClusterIsUpgraded_AndRolledBack()
    {
        int port = LoopbackPorts.Next();
        using ServerProcess proxy = ServerProcess.Start(new Dictionary<string, string>(),
            ["proxy", .. Cluster.Nodes.Select(node => node.Address), "--port", $"{port}"], 0, Earlier);
        await proxy.PrintedAsync($"{port}");
        using CancellationTokenSource stop = new();
        Task[] clients = [.. Enumerable.Range(0, Clients).Select(client => CallAsync(port, $"{client}", stop.Token))];
        try
        {
            await ReplaceAllAsync(clients, program: null,
                "--raft.max-group-version", $"{Released.PreviousGroupVersion}");
            await ReplaceAllAsync(clients, Earlier);
            await AwaitVersionAsync(Released.PreviousGroupVersion);

            await ReplaceAllAsync(clients, program: null);
            await AwaitVersionAsync(GroupVersion.Newest);
            (await Cluster.LeaderAsync()).Process.Kill();
            await ProgressAsync(clients);
        }
        finally
        {
            await stop.CancelAsync();
            await TestContext.Out.WriteLineAsync(proxy.Output);
        }

        await Task.WhenAll(clients);
        TestNode killed = Cluster.Nodes.Single(node => !node.IsRunning);
        killed.Start();
        await killed.ReadyAsync();
        await Cluster.AssertAlikeAsync();
    }

    private async Task AwaitVersionAsync(int version)
    {
        foreach (TestNode node in Cluster.Nodes)
            await Eventually.TrueAsync($"group version {version}", async () => await VersionAsync(node) == version);
    }

    /// <summary>Each reply shows that the client's earlier calls have run exactly once.</summary>
    private async Task CallAsync(int port, string name, CancellationToken stop)
    {
        using TestClient client = await TestClient.ConnectAsync(port);
        for (int round = 1; !stop.IsCancellationRequested; round++)
        {
            Assert.That(await client.AskAsync("INCR", $"count:{name}"), Is.EqualTo($":{round}"));
            Request[] transaction = [new("MULTI"), new("RPUSH", $"jobs:{name}", $"{round}"), new("EXEC")];
            Assert.That(ReplyText.Of((await client.PipelineAsync(transaction))[^1]), Is.EqualTo("[:1]"));
            Assert.That(await client.AskAsync("BLPOP", $"jobs:{name}", "0"), Is.EqualTo($"[$jobs:{name}, ${round}]"));
            Interlocked.Increment(ref _rounds);
            await Task.Delay(PauseMilliseconds, CancellationToken.None);
        }
    }

    /// <summary>Kills the leader, and stops the others cleanly. Every second node restarts from a snapshot.</summary>
    private async Task ReplaceAllAsync(Task[] clients, string? program, params string[] options)
    {
        foreach ((int index, TestNode node) in Cluster.Nodes.Index())
        {
            await ProgressAsync(clients);
            if (index % 2 == 0)
                Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));

            if (node == await Cluster.LeaderAsync())
                node.Process.Kill();
            else
                await node.TerminateAsync();

            await ProgressAsync(clients);
            node.Program = program;
            node.Start(options);
            await node.ReadyAsync();
        }

        await ProgressAsync(clients);
    }

    private async Task ProgressAsync(Task[] clients)
    {
        int wanted = Volatile.Read(ref _rounds) + RoundsOfProgress;
        await Eventually.TrueAsync("the clients to be served", async () =>
        {
            await Task.WhenAll(clients.Where(client => client.IsCompleted)); // reports a failed call at once
            return Volatile.Read(ref _rounds) >= wanted;
        });
    }
}
