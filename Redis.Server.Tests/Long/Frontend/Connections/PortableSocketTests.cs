using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Connections;

/// <summary>Plain sockets on System.IO.Pipelines, which Linux otherwise bypasses with its epoll loop.</summary>
[Category("Long")]
internal sealed class PortableSocketTests
{
    [Test]
    public async Task AClusterWithoutTheEpollLoop_ServesLargeAndPipelinedRequests()
    {
        using TestCluster cluster = new() { Variables = { [SocketLoop.SwitchVariable] = "0" } };
        await cluster.AddAsync(3);
        await cluster.FormAsync();
        using TestClient client = await (await cluster.FollowerAsync()).ConnectAsync();
        using TestClient idle = await (await cluster.FollowerAsync()).ConnectAsync();
        string id = (await idle.CallAsync("CLIENT", "ID")).AsString;
        await Eventually.TrueAsync("no input buffer, as only with a pipe", async () =>
            (await client.CallAsync("CLIENT", "LIST", "ID", id)).AsString
                .Contains(" qbuf-free=0 ", StringComparison.Ordinal));

        // Large enough for the second connection between nodes, in both directions.
        string large = string.Concat(Enumerable.Range(0, 900_000));
        Assert.That((await client.CallAsync("SET", "large", large)).AsString, Is.EqualTo("OK"));
        Assert.That((await client.CallAsync("GET", "large")).AsString == large);

        const int requests = 5000;
        await client.SendAsync(string.Concat(Enumerable.Repeat("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", requests)));
        for (int i = 1; i <= requests; i++)
            Assert.That(ReplyText.Of(await client.ReadAsync()), Is.EqualTo($":{i}"));

        Assert.That((await client.CallAsync("INFO", "stats")).AsString, Does.Match("eventloop_cycles:[1-9]"));
        await cluster.AssertAlikeAsync();
    }
}
