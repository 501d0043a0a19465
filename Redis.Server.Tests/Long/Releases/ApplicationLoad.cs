using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// A client at each node counts in its own database, with a script that publishes. It retries with a token, so each
/// reply must be the next number. The nodes have different numbers of subscribers.
/// </summary>
internal sealed class ApplicationLoad : IAsyncDisposable
{
    private const string Script = "local n = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'counted', n) return n";

    private readonly CancellationTokenSource _stop = new();
    private readonly int[] _counts;
    private readonly Task[] _clients;

    public ApplicationLoad(TestCluster cluster)
    {
        _counts = new int[cluster.Nodes.Count];
        _clients = [.. cluster.Nodes.Select((node, index) => Task.Run(() => RunAsync(node, index)))];
    }

    /// <summary>Waits until every node has served its client again, and throws what a client has found.</summary>
    public Task ProgressAsync()
    {
        int[] before = [.. _counts];
        return Eventually.TrueAsync("each node to run a script", async () =>
        {
            await Task.WhenAll(_clients.Where(client => client.IsFaulted));
            return _counts.Zip(before).All(count => count.First > count.Second + 1);
        });
    }

    /// <summary>Ends the load, and throws what a client has found.</summary>
    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_clients);
    }

    /// <summary>Throws nothing, because that would hide the failure that has ended the test.</summary>
    public async ValueTask DisposeAsync()
    {
        await StopAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stop.Dispose();
    }

    private async Task RunAsync(TestNode node, int index)
    {
        using PeriodicTimer pace = new(TimeSpan.FromMilliseconds(50));
        while (!_stop.IsCancellationRequested && await pace.WaitForNextTickAsync())
        {
            try
            {
                using TestClient client = await node.ConnectAsync(), subscriber = await node.ConnectAsync();
                await subscriber.CallAsync(["PSUBSCRIBE", "other", .. ((string[])["c*", "co*"]).Take(index)]);
                while (!_stop.IsCancellationRequested && await pace.WaitForNextTickAsync())
                    await CountAsync(client, index);
            }
            catch (Exception exception) when (exception is SocketException or IOException)
            {
                // The node is being replaced.
            }
        }
    }

    private async Task CountAsync(TestClient client, int index)
    {
        int next = _counts[index] + 1;
        Reply[] replies = await client.PipelineAsync(
        [
            new Request("SELECT", $"{index + 1}"),
            new Request("RAFT.ONCE", $"count {index} {next}", "EVAL", Script, "1", "count"),
        ]);
        Assert.That(ReplyText.Of(replies[0]), Is.EqualTo("+OK"));
        // Earlier releases answer NOCLUSTER while they stop.
        Assert.That(ReplyText.Of(replies[1]),
            Does.Match($"^(:{next}$|-(CLUSTERDOWN|LOADING|NOCLUSTER|TIMEOUT|TRYAGAIN) )"));
        if (replies[1].Kind == ':')
            Volatile.Write(ref _counts[index], next);
    }
}
