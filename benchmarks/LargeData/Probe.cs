using System.Diagnostics;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Benchmarks.LargeData;

/// <summary>A client that sends one request at a time, and records latencies and failures.</summary>
internal sealed class Probe : IDisposable
{
    private readonly Thread _thread;
    private volatile bool _stop;

    /// <param name="port">The server's port.</param>
    /// <param name="pause">Milliseconds between a reply and the next request.</param>
    /// <param name="request">Returns the request with a given number.</param>
    public Probe(int port, int pause, Func<int, string[]> request)
    {
        _thread = new Thread(() => Run(port, pause, request)) { IsBackground = true };
        _thread.Start();
    }

    /// <summary>In milliseconds. Read it after disposal.</summary>
    public List<double> Latencies { get; } = [];

    /// <summary>Error replies, and the loss of the connection. Read it after disposal.</summary>
    public List<string> Failures { get; } = [];

    public void Dispose()
    {
        _stop = true;
        _thread.Join();
    }

    private void Run(int port, int pause, Func<int, string[]> request)
    {
        try
        {
            using RespClient client = RespDialer.Open(LocalClusterPlan.Host, port, TimeSpan.FromMinutes(1));
            while (!_stop)
            {
                long started = Stopwatch.GetTimestamp();
                if (client.Call(request(Latencies.Count)) is { IsError: true } error)
                    Failures.Add(error.Text);
                Latencies.Add(Stopwatch.GetElapsedTime(started).TotalMilliseconds);
                Thread.Sleep(pause);
            }
        }
        catch (IOException exception)
        {
            Failures.Add(exception.Message);
        }
    }
}
