using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>Follows "Scripts that call a renamed command" of docs/upgrades.md, while such scripts run.</summary>
[Category("Long")]
internal sealed class RenamedCommandUpgradeTests() : FreshCluster(0)
{
    private const int CallsPerStep = 30;

    private volatile string _name = "incr";
    private int _calls;

    [Test]
    public async Task NoCallFails_AndEachRunsOnce()
    {
        string between = await ReleaseBuild.ServerAsync(Released.V0150); // 0.14.0 is no peer of this release
        Cluster = new TestCluster([.. TestCluster.ProductTiming, "--rename-command", "INCR", "secret"])
        {
            Program = await ReleaseBuild.ServerAsync(Released.V0140),
        };
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        using CancellationTokenSource stop = new();
        Task load = Task.Run(() => CallUntilAsync(stop.Token));
        try
        {
            await UpgradeAsync(load, between);
        }
        finally
        {
            await stop.CancelAsync();
            await load;
        }

        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("GET", "n"), Is.EqualTo($"${_calls}"));
            Assert.That(await node.AskAsync("EVAL", ScriptWith("incr"), "0"), Does.Contain("Unknown Redis command"));
        }
    }

    private static string ScriptWith(string name) => $"return redis.call('{name}', 'n')";

    private async Task UpgradeAsync(Task load, string between)
    {
        await ReplaceAllAsync(load, between, GroupVersion.RenamedCommands);
        await ReplaceAllAsync(load, program: null, GroupVersion.Newest);
        await ProgressAsync(load);
        _name = "secret";
        await ProgressAsync(load);
        foreach (TestNode node in Cluster.Nodes)
        {
            Assert.That(await node.AskAsync("CONFIG", "SET", "script-original-names", "no"), Is.EqualTo("+OK"));
            await ProgressAsync(load);
        }
    }

    private async Task ReplaceAllAsync(Task load, string? program, int version)
    {
        foreach (TestNode node in Cluster.Nodes)
        {
            await ProgressAsync(load);
            await node.TerminateAsync();
            node.Program = program;
            node.Start("--script-original-names", "yes");
            await node.ReadyAsync();
        }

        await Eventually.TrueAsync($"group version {version}",
            async () => await RollingUpgrade.VersionAsync(Cluster.Nodes[0]) == version);
    }

    private Task ProgressAsync(Task load)
    {
        int target = Volatile.Read(ref _calls) + CallsPerStep;
        return Eventually.TrueAsync(
            "further calls", () => Task.FromResult(load.IsCompleted || Volatile.Read(ref _calls) >= target));
    }

    /// <summary>Sends each call to every node with the same token, so that retries cross the releases.</summary>
    private async Task CallUntilAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            string[] request = ["RAFT.ONCE", $"token{_calls}", "EVAL", ScriptWith(_name), "0"];
            List<string> replies = await Eventually.GetAsync("a node to reply", async () =>
                await AskAllAsync(request) is { Count: > 0 } received ? received : null);
            Assert.That(replies, Is.All.EqualTo($":{_calls + 1}"));
            Interlocked.Increment(ref _calls);
        }
    }

    /// <summary>Leaves out the nodes that stop, start or wait for an election.</summary>
    private async Task<List<string>> AskAllAsync(string[] request)
    {
        List<string> replies = [];
        for (int i = 0; i < Cluster.Nodes.Count; i++)
        {
            try
            {
                replies.Add(await Cluster.Nodes[(_calls + i) % Cluster.Nodes.Count].AskAsync(request));
            }
            catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
            {
                // This node is being replaced.
            }
        }

        return replies.FindAll(reply => reply.Split(' ')[0] is not ("-LOADING" or "-TRYAGAIN" or "-TIMEOUT"));
    }
}
