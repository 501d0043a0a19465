using Benchmarks.Measuring;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>The total cost of a request to a node, from socket to socket.</summary>
[NonParallelizable]
[Category("Long")]
internal sealed class RequestAllocationTests() : FreshCluster(0)
{
    [Test]
    public async Task AnUnpipelinedRequest_AllocatesNothing()
    {
        const int requests = 5_000;
        // bytes per request allowed for the node's background work; an async method that suspends allocates 140
        const int others = 64;
        int port = LoopbackPorts.Next();
        TestNode node = (await Cluster.AddAsync(1, "--metrics-port", $"{port}"))[0];
        await Cluster.FormAsync();
        using TestClient client = await node.ConnectAsync();
        await client.AskAsync("SET", "key", "value");
        Allocated(port); // the first page costs more than the next

        // Background work allocates about 30 KB a second, so a round that a busy machine slows down exceeds the limit.
        // An allocation of each request would show in every round.
        List<double> rounds = [];
        while (rounds.Count < 5 && rounds.All(bytes => bytes >= others))
        {
            double before = Allocated(port);
            for (int i = 0; i < requests; i++)
                await client.AskAsync("GET", "key");
            rounds.Add((Allocated(port) - before) / requests);
        }

        Assert.That(rounds, Has.Some.LessThan(others));
    }

    [Test]
    public async Task ALongReply_IsBufferedOnlyOnce()
    {
        const int megabyte = 1024 * 1024;
        const int times = 64;
        int port = LoopbackPorts.Next();
        TestNode node = (await Cluster.AddAsync(1, "--metrics-port", $"{port}"))[0];
        await Cluster.FormAsync();
        using TestClient client = await node.ConnectAsync();
        await client.CallAsync("SET", "large", new string('x', megabyte));
        Allocated(port);
        double before = Allocated(port);
        Reply reply = await client.CallAsync(["MGET", .. Enumerable.Repeat("large", times)]);
        Assert.That(reply.Elements.Select(value => value.Text.Length), Is.EqualTo(Enumerable.Repeat(megabyte, times)));
        Assert.That((Allocated(port) - before) / (times * megabyte), Is.LessThan(1.2));
        Assert.That((await client.CallAsync("INFO", "commandstats")).AsString,
            Does.Contain("cmdstat_mget:calls=1,"), "however often it was begun");
    }

    private static double Allocated(int port) => NodeMetricsPage.Read(port)["process_gc_allocated_bytes_total"];
}
