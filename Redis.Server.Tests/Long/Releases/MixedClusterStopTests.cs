using System.Collections.Concurrent;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>A clean stop loses no job even while older members keep the group on their version.</summary>
[TestFixture(Released.Previous)]
[Category("Long")]
internal sealed class MixedClusterStopTests(string release) : RollingUpgrade(release)
{
    [Test]
    public async Task AnUpgradedNode_StopsWithoutLosingAJob()
    {
        TestNode node = await Cluster.FollowerAsync();
        await node.TerminateAsync();
        node.Program = null;
        node.Start();
        await node.ReadyAsync();
        await Cluster.SettledAsync();
        ConcurrentQueue<string> received = [];
        Task workers = Task.WhenAll(Enumerable.Range(0, 10).Select(_ => WorkAsync(node, received)));
        using TestClient producer = await Cluster.Nodes.First(other => other != node).ConnectAsync();
        List<string> pushed = [];
        Task? stopped = null;
        while (!workers.IsCompleted && pushed.Count < 100_000)
        {
            stopped ??= received.Count > 30 ? node.TerminateAsync() : null;
            pushed.Add($"job{pushed.Count}");
            Assert.That(await producer.AskAsync("LPUSH", "jobs", pushed[^1]), Does.StartWith(":"));
        }

        await Task.WhenAll(workers, stopped ?? throw new InvalidOperationException("The workers got too few jobs."));
        Reply queued = await producer.CallAsync("LRANGE", "jobs", "0", "-1");
        Assert.That(received.Concat(queued.Elements.Select(job => job.AsString)), Is.EquivalentTo(pushed));
    }

    private static async Task WorkAsync(TestNode node, ConcurrentQueue<string> received)
    {
        using TestClient worker = await node.ConnectAsync();
        try
        {
            while (true)
                received.Enqueue((await worker.CallAsync("BRPOP", "jobs", "0")).Elements[1].AsString);
        }
        catch (Exception exception) when (exception is IOException or SocketException)
        {
            // The node has stopped.
        }
    }
}
