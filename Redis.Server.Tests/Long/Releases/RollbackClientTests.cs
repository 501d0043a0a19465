using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A cluster goes to this release and back, with its group version held, while ioredis writes through the hook
/// exactly-once.js at every node. No call fails, and each takes effect once.
/// </summary>
[Category("Long")]
[TestFixture(Released.Previous, Released.PreviousGroupVersion)]
[TestFixture(Released.V0110, 11, Category = "Nightly")]
internal sealed class RollbackClientTests(string release, int earlierVersion) : RollingUpgrade(release)
{
    // A client whose RAFT.RELEASE was refused sends none for a minute. Short-lived clients send it to every program.
    private const string Application = """
        const Redis = require('ioredis');
        const [hook, ...ports] = process.argv.slice(1);
        const popped = new Set();
        let calls = 0;
        let isOver = false;
        process.stdin.on('end', () => { isOver = true; }).resume();

        async function call(redis, port, until) {
          while (Date.now() < until) {
            const job = ++calls;
            await redis.multi().incr('calls').rpush('jobs', job).incr(`calls:${port}`).exec();
            popped.add(await redis.lpop('jobs'));
            await new Promise((resolve) => setTimeout(resolve, 20));
          }
        }

        async function use(port) {
          while (!isOver) {
            const redis = new Redis(Number(port), '127.0.0.1', { maxRetriesPerRequest: null }).on('error', () => {});
            require(hook)(redis);
            const until = Date.now() + 1500;
            await Promise.all([1, 2, 3, 4].map(() => call(redis, port, until)));
            redis.disconnect();
          }
        }

        Promise.all(ports.map(use)).then(() => {
          popped.delete(null);
          console.log(calls, popped.size);
          process.exit(0);
        });
        """;

    private string[] Limit =>
        earlierVersion < GroupVersion.Newest ? ["--raft.max-group-version", $"{earlierVersion}"] : [];

    [Test]
    public async Task AHookedClient_WritesOnce_WhileTheClusterIsUpgraded_RolledBack_AndRaised()
    {
        if (InstalledProgram.Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", "require('ioredis')")).Code != 0)
        {
            Assert.Ignore("ioredis is not installed (NODE_PATH).");
        }

        string hook = SourceTree.PathOf("docs", "examples", "clients", "exactly-once.js");
        using ExternalProcess application = ExternalProcess.StartPiped(
            new("node", ["-e", Application, hook, .. Cluster.Nodes.Select(node => $"{node.Port}")]));
        await AwaitVersionAsync(earlierVersion);

        await ReplaceAllAsync(application, program: null, Limit);
        await AwaitVersionAsync(earlierVersion);

        // The earlier release loads this one's snapshot at one node, and replays its entries at the others.
        Assert.That(await Cluster.Nodes[0].AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
        await ReplaceAllAsync(application, Earlier);
        await AwaitVersionAsync(earlierVersion);

        await ReplaceAllAsync(application, program: null);
        await AwaitVersionAsync(GroupVersion.Newest);
        await AwaitCallsAsync(application, Cluster.Nodes[0]);

        application.StandardInput.Close();
        (int code, string output) = await application.EndAsync();
        Assert.That(code, Is.Zero, output);
        string calls = (await Cluster.Nodes[0].AskAsync("GET", "calls"))[1..];
        Assert.That(output.Trim(), Is.EqualTo($"{calls} {calls}"), "calls, and different jobs that they have popped");
        Assert.That(await Cluster.Nodes[0].AskAsync("LLEN", "jobs"), Is.EqualTo(":0"));
        await Cluster.AssertAlikeAsync();
    }

    /// <summary>Kills the leader, so that its clients resend, and stops the other nodes cleanly.</summary>
    private async Task ReplaceAllAsync(ExternalProcess application, string? program, params string[] options)
    {
        foreach (TestNode node in Cluster.Nodes)
        {
            await AwaitCallsAsync(application, node);
            if (node == await Cluster.LeaderAsync())
                node.Process.Kill();
            else
                await node.TerminateAsync();

            node.Program = program;
            node.Start(options);
            await node.ReadyAsync();
            await Cluster.SettledAsync();
            await AwaitCallsAsync(application, node);
        }
    }

    /// <summary>Waits for so many calls at a node that a client has had time to release tokens there.</summary>
    private static async Task AwaitCallsAsync(ExternalProcess application, TestNode node)
    {
        long wanted = await CallsAsync() + 150;
        await Eventually.TrueAsync($"calls at {node.Address}",
            async () => application.HasExited || await CallsAsync() >= wanted);
        if (application.HasExited)
            Assert.Fail((await application.EndAsync()).Output);

        async Task<long> CallsAsync() =>
            long.TryParse((await node.AskAsync("GET", $"calls:{node.Port}")).AsSpan(1), out long calls) ? calls : 0;
    }

    private async Task AwaitVersionAsync(int version)
    {
        foreach (TestNode node in Cluster.Nodes)
            await Eventually.TrueAsync($"group version {version}", async () => await VersionAsync(node) == version);
    }
}
