using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using System.Security.Authentication;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Clients that write continuously, retry each number until a node accepts it, and always connect with the nodes'
/// current TLS settings and credentials.
/// </summary>
internal sealed class RetryingWriters : IAsyncDisposable
{
    private readonly IReadOnlyList<TestNode> _nodes;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task[] _running;
    private readonly int[] _written;
    private TimeSpan _longest;

    public RetryingWriters(IReadOnlyList<TestNode> nodes, int clients)
    {
        _nodes = nodes;
        _written = new int[clients];
        _running = [.. Enumerable.Range(0, clients).Select(number => Task.Run(() => WriteAsync(number)))];
    }

    /// <summary>How long the slowest write took, all attempts together.</summary>
    public TimeSpan Longest
    {
        get
        {
            lock (_written)
                return _longest;
        }
    }

    /// <summary>Each client's key and the last number that was acknowledged.</summary>
    public IEnumerable<(string Key, string Value)> Written =>
        _written.Select((value, client) => ($"patient:{client}", value.ToString(CultureInfo.InvariantCulture)));

    /// <summary>Waits until each client has written some more.</summary>
    public Task ProgressAsync()
    {
        int[] before = [.. _written];
        return Eventually.TrueAsync("all clients to write on",
            () => Task.FromResult(_written.Zip(before).All(pair => pair.First > pair.Second + 2)));
    }

    /// <summary>The write in flight is still acknowledged.</summary>
    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_running);
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stop.Dispose();
    }

    private async Task WriteAsync(int client)
    {
        int node = client;
        TestClient? connection = null;
        while (!_stop.IsCancellationRequested)
        {
            long started = Stopwatch.GetTimestamp();
            string[] request = ["SET", $"patient:{client}",
                (_written[client] + 1).ToString(CultureInfo.InvariantCulture)];
            while (true)
            {
                try
                {
                    connection ??= await _nodes[node % 3].ConnectAsync();
                    if (await connection.AskAsync(request) == "+OK")
                        break;
                }
                catch (Exception exception) when (exception is SocketException or IOException
                    or AuthenticationException)
                {
                    // Try another node.
                }

                connection?.Dispose();
                connection = null;
                node++;
                if (Stopwatch.GetElapsedTime(started) > Eventually.Limit)
                    throw new TimeoutException($"No node took {string.Join(' ', request)}.");
                await Task.Delay(10);
            }

            _written[client]++;
            lock (_written)
                _longest = _longest > Stopwatch.GetElapsedTime(started) ? _longest : Stopwatch.GetElapsedTime(started);
            await Task.Delay(5);
        }

        connection?.Dispose();
    }
}
