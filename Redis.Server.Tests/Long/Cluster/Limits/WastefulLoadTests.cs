using System.Diagnostics;
using NUnit.Framework;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>No request ends a node. TEST_SCALE=75 makes this run for ten minutes.</summary>
[Category("Long")]
[Category("Nightly")]
[NonParallelizable]
internal sealed class WastefulLoadTests() : FreshCluster(0)
{
    private const int Limit = 312 << 20;

    [Test]
    public async Task ThreeNodesOf512MB_SurviveWastefulRequests_AndStartAgain()
    {
        // Small logs and frequent digests keep old values alive beside the data.
        Cluster = new TestCluster("--raft.election-timeout", "10000", "--raft.proxy-response-timeout", "60000",
            "--busy-reply-threshold", "60000", "--raft.log-max-file-size", "100kb", "--raft.digest-interval", "2000",
            "--once-retention", "5");
        Cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{HeapBudget.HeapFor(512 << 20):X}";
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
        TimeSpan duration = TimeSpan.FromSeconds(TestScale.Of(8));
        int[] refused = await Task.WhenAll(Cluster.Nodes.Select((node, seed) => LoadAsync(node, seed, duration)));
        Assert.That(Cluster.Nodes.Where(node => !node.IsRunning).Select(node => node.Output), Is.Empty);
        Assert.That(refused.Sum(), Is.Positive, "the limit was never met");

        TestNode follower = await Cluster.FollowerAsync(), leader = await Cluster.LeaderAsync();

        // A comparison that begins while a member is down would wait five election timeouts for it.
        Assert.That(await leader.AskAsync("CONFIG", "SET", "raft.digest-interval", "0"), Is.EqualTo("+OK"));
        await AssertEqualDigestsAsync(leader);
        Assert.That(await follower.TerminateAsync(), Is.Zero, follower.Output);
        follower.Start(Cluster.Variables);
        await follower.ReadyAsync();
        await Cluster.SettledAsync();
        await AssertEqualDigestsAsync(leader);
        Assert.That(Cluster.Nodes.Select(node => node.Output), Has.None.Contains("diverged"));
        Assert.That(await follower.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
    }

    private static Task AssertEqualDigestsAsync(TestNode leader) => Eventually.TrueAsync("equal digests",
        async () => (await leader.AskAsync("RAFT.COMPARE")).Contains("equal", StringComparison.Ordinal));

    /// <summary>Returns how many requests got OOM.</summary>
    private static async Task<int> LoadAsync(TestNode node, int seed, TimeSpan duration)
    {
        WastefulCommands commands = new(new Random(seed), Limit);
        int refused = 0, sent = 0;
        for (Stopwatch clock = Stopwatch.StartNew(); clock.Elapsed < duration || sent < 30; sent++)
        {
            // Tokens are unique for each client. A node may close a connection whose reply does not fit.
            Request[] requests = [.. commands.Next().Select(one => one.Name != "raft.once" ? one
                : new Request([one.Args[0], [.. one.Args[1], (byte)seed], .. one.Args[2..]]))];
            using TestClient client = await node.ConnectAsync();
            try
            {
                Reply[] replies = await client.PipelineAsync(requests);
                refused += replies.Count(reply => reply.Raw.AsSpan().StartsWith("-OOM"u8));
            }
            catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
            {
                TestContext.Out.WriteLine($"Closed after {requests[^1]}");
            }
        }

        TestContext.Out.WriteLine($"Client {seed} sent {sent} groups of requests, and got OOM {refused} times");
        return refused;
    }
}
