using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>
/// A client that writes keys one at a time, each once, to whichever server is at its address, and records what was
/// acknowledged.
/// </summary>
internal sealed class SteadyWriter : IAsyncDisposable
{
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(5);

    private readonly int _port;
    private readonly CancellationTokenSource _stop = new();
    private readonly List<string> _acknowledged = [];
    private readonly Task _running;
    private long _answered = Stopwatch.GetTimestamp();
    private TimeSpan _gap;

    public SteadyWriter(int port)
    {
        _port = port;
        _running = Task.Run(RunAsync);
    }

    private int Count
    {
        get
        {
            lock (_acknowledged)
                return _acknowledged.Count;
        }
    }

    /// <summary>
    /// Waits until the given number of further writes is acknowledged. Returns the longest stall since the previous
    /// call.
    /// </summary>
    public async Task<TimeSpan> ProgressAsync(int writes)
    {
        int goal = Count + writes;
        await Eventually.TrueAsync($"{writes} more acknowledged writes", () => Task.FromResult(Count >= goal));
        lock (_acknowledged)
        {
            TimeSpan gap = _gap;
            _gap = default;
            return gap;
        }
    }

    /// <summary>Stops writing, and asserts that a server has every acknowledged write.</summary>
    public async Task AssertHeldByAsync(int port)
    {
        await DisposeAsync();
        using TestClient client = await TestClient.ConnectAsync(port);
        Reply[] replies = await client.PipelineAsync([.. _acknowledged.Select(key => new Request("GET", key))]);
        Assert.That(replies.Select(reply => reply.AsString), Is.EqualTo(_acknowledged));
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
    }

    private async Task RunAsync()
    {
        int next = 0;
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                using TestClient client = await TestClient.ConnectAsync(_port);
                while (!_stop.IsCancellationRequested)
                {
                    string key = string.Create(CultureInfo.InvariantCulture, $"written:{next++}");
                    if (await client.AskAsync("SET", key, key) == "+OK")
                        Acknowledge(key);

                    await Task.Delay(Pace);
                }
            }
            catch (Exception exception) when (exception is IOException or SocketException)
            {
                // The address now leads to another server, which the next connection reaches.
            }
        }
    }

    private void Acknowledge(string key)
    {
        lock (_acknowledged)
        {
            _acknowledged.Add(key);
            TimeSpan gap = Stopwatch.GetElapsedTime(_answered);
            _answered = Stopwatch.GetTimestamp();
            _gap = gap > _gap ? gap : _gap;
        }
    }
}
