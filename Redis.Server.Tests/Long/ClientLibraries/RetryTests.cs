using System.Globalization;
using Clients;
using NUnit.Framework;
using StackExchange.Redis;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// The example clients that docs/more-clients.md links to count, pop, run transactions and scripts while connections
/// are cut and leaders are killed. Each call takes effect once, and is answered.
/// </summary>
[Category("Long")]
[TestFixture]
internal sealed class RetryTests() : SharedCluster(3, TestCluster.ProductTiming)
{
    private const int Calls = 250;
    private const string Script = "return redis.call('INCR', KEYS[1])";

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(5);

    private const string NodeDriver = """

        async function main() {
          const [calls, script, ...ports] = process.argv.slice(2);
          const cluster = new Cluster(ports.map((port) => `127.0.0.1:${port}`));
          const answers = [new Set(), new Set(), new Set(), new Set()];
          for (let i = 0; i < calls; i++) {
            answers[0].add(await cluster.call('INCR', 'count'));
            answers[1].add(await cluster.call('LPOP', 'queue'));
            answers[2].add((await cluster.transaction(['INCR', 'total'], ['RPUSH', 'log', i]))[1]);
            answers[3].add(await cluster.call('EVAL', script, 1, 'scripts'));
          }
          console.log(...answers.map((one) => one.size));
          process.exit(0);
        }
        main().catch((error) => { console.error(error); process.exit(1); });
        """;

    [Test]
    [Category("Nightly")]
    public async Task NodeRedis()
    {
        if (InstalledProgram.Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", "require('redis')")).Code != 0)
        {
            Assert.Ignore("node-redis is not installed (NODE_PATH).");
        }

        string script = Path.Combine(Path.GetTempPath(), $"retry-{Guid.NewGuid():N}.js");
        await File.WriteAllTextAsync(script, await File.ReadAllTextAsync(Snippet("retry-node-redis.js")) + NodeDriver);
        await CountAsync(() => RunAsync("node", [script, $"{Calls}", Script, .. Ports()]));
        File.Delete(script);
    }

    [Test]
    public async Task StackExchangeRedis() => await CountAsync(async () =>
    {
        ConfigurationOptions options = ConfigurationOptions.Parse("abortConnect=false,asyncTimeout=3000");
        foreach (TestNode node in Cluster.Nodes)
            options.EndPoints.Add(node.Address);
        await using ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(options);
        RetryingClient client = new(redis);
        HashSet<string>[] answers = [[], [], [], []];
        for (int i = 0; i < Calls; i++)
        {
            answers[0].Add($"{await client.CallAsync("INCR", (RedisKey)"count")}");
            answers[1].Add($"{await client.CallAsync("LPOP", (RedisKey)"queue")}");
            answers[2].Add($"{await client.TransactAsync(transaction =>
            {
                _ = transaction.StringIncrementAsync("total");
                return transaction.ListRightPushAsync("log", i);
            })}");
            answers[3].Add($"{await client.CallAsync("EVAL", Script, 1, (RedisKey)"scripts")}");
        }

        return (0, string.Join(' ', answers.Select(one => one.Count)));
    });

    /// <summary>Injects faults while the client runs, and compares its replies with the cluster's data.</summary>
    private async Task CountAsync(Func<Task<(int Code, string Output)>> run)
    {
        using (TestClient setup = await (await Cluster.LeaderAsync()).ConnectAsync())
        {
            await setup.AskAsync("FLUSHALL");
            await setup.AskAsync(["RPUSH", "queue", .. Enumerable.Range(0, Calls).Select(i => $"{i}")]);
        }

        Task<(int Code, string Output)> client = run();
        for (int round = 1; !client.IsCompleted; round++)
        {
            await Task.WhenAny(client, Task.Delay(150));
            if (round % 20 == 0)
                await ReplaceLeaderAsync();
            else
                await CutConnectionsAsync();
        }

        (int code, string output) = await client;
        Assert.That(code, Is.Zero, output);
        Assert.That(output.Trim(), Is.EqualTo($"{Calls} {Calls} {Calls} {Calls}"), "different answers");
        await Cluster.SettledAsync();
        TestNode leader = await Cluster.LeaderAsync();
        foreach (string counter in new[] { "count", "total", "scripts" })
            Assert.That(await leader.AskAsync("GET", counter), Is.EqualTo($"${Calls}"), counter);
        Assert.That(await leader.AskAsync("LLEN", "log"), Is.EqualTo($":{Calls}"));
        Assert.That(await leader.AskAsync("LLEN", "queue"), Is.EqualTo(":0"));
        await Cluster.AssertAlikeAsync();
    }

    private async Task ReplaceLeaderAsync()
    {
        TestNode leader = await Cluster.LeaderAsync();
        leader.Process.Kill();
        await Cluster.LeaderAsync();
        leader.Start();
        await leader.ReadyAsync();
    }

    private async Task CutConnectionsAsync()
    {
        foreach (TestNode node in Cluster.Running)
            await node.AskAsync("CLIENT", "KILL", "TYPE", "normal");
    }

    private static Task<(int Code, string Output)> RunAsync(string program, string[] arguments) =>
        ExternalProcess.RunAsync(new(program, arguments), Limit);

    private static string Snippet(string name) =>
        Path.Combine(TestContext.CurrentContext.TestDirectory, "Examples", name);

    private string[] Ports() => [.. Cluster.Nodes.Select(node => node.Port.ToString(CultureInfo.InvariantCulture))];
}
