using System.Diagnostics;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Samples of the node, for the rates and peaks of INFO.</summary>
internal sealed class ServerSampler(ClientRegistry clients, CommandMeter meter, Func<long> usedMemory)
{
    private long _sampledAt = Stopwatch.GetTimestamp();

    /// <summary>Raised after each sample, on the sampling thread.</summary>
    public event Action? Sampled;

    public Rate Commands { get; } = new();

    public Rate BytesIn { get; } = new();

    public Rate BytesOut { get; } = new();

    /// <summary>Answers to clients.</summary>
    public Rate Requests { get; } = new();

    /// <summary>Turns of the threads that serve sockets.</summary>
    public Rate Turns { get; } = new();

    /// <summary>Microseconds that they took.</summary>
    public Rate BusyTime { get; } = new();

    /// <summary>The most memory the data has taken.</summary>
    public long PeakMemory { get; private set; }

    /// <summary>When that was, in Unix milliseconds.</summary>
    public long PeakMemoryAt { get; private set; } = RaftClock.Now;

    /// <summary>Takes one. Called about ten times a second, one call at a time.</summary>
    public void Sample()
    {
        TimeSpan elapsed = Stopwatch.GetElapsedTime(_sampledAt);
        _sampledAt = Stopwatch.GetTimestamp();
        Traffic traffic = clients.Traffic;
        Commands.Sample(meter.Statistics.Processed, elapsed);
        BytesIn.Sample(traffic.BytesIn, elapsed);
        BytesOut.Sample(traffic.BytesOut, elapsed);
        Requests.Sample(traffic.Requests, elapsed);
        (long turns, TimeSpan busy) = SocketLoop.Statistics;
        Turns.Sample(turns, elapsed);
        BusyTime.Sample((long)busy.TotalMicroseconds, elapsed);
        if (usedMemory() is var used && used > PeakMemory)
            (PeakMemory, PeakMemoryAt) = (used, RaftClock.Now);

        Sampled?.Invoke();
    }
}
