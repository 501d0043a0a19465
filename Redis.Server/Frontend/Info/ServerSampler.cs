using System.Diagnostics;
using Raft.Storage;
using Redis.Server.Modules.Monitoring;

namespace Redis.Server.Frontend;

/// <summary>Samples of the node, for the rates and peaks of INFO and the history of the cluster's page.</summary>
internal sealed class ServerSampler(
    ClientRegistry clients, CommandMeter meter, ReplyTimes replyTimes, Func<long> usedMemory)
{
    private long _sampledAt = Stopwatch.GetTimestamp();

    public Rate Commands { get; } = new();

    public Rate BytesIn { get; } = new();

    public Rate BytesOut { get; } = new();

    /// <summary>Answers to clients.</summary>
    public Rate Requests { get; } = new();

    public ActivityHistory History { get; } = new(replyTimes);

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
        History.Note(Environment.TickCount64, traffic.Requests);
        replyTimes.Ask();
        (long turns, TimeSpan busy) = SocketLoop.Statistics;
        Turns.Sample(turns, elapsed);
        BusyTime.Sample((long)busy.TotalMicroseconds, elapsed);
        if (usedMemory() is var used && used > PeakMemory)
            (PeakMemory, PeakMemoryAt) = (used, RaftClock.Now);
    }
}
