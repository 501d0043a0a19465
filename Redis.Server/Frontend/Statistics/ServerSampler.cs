namespace Redis.Server.Frontend.Statistics;

/// <summary>Samples the node's counters, for the rates and peaks in INFO.</summary>
internal sealed class ServerSampler
{
    private long _sampledAt = Platform.Timestamp;

    /// <summary>Raised after each sample, on the sampling thread.</summary>
    public event Action? Sampled;

    public Rate Commands { get; } = new();

    public Rate BytesIn { get; } = new();

    public Rate BytesOut { get; } = new();

    /// <summary>Requests answered.</summary>
    public Rate Requests { get; } = new();

    /// <summary>Iterations of the socket event loops.</summary>
    public Rate LoopIterations { get; } = new();

    /// <summary>Microseconds spent in those iterations.</summary>
    public Rate BusyTime { get; } = new();

    /// <summary>The highest sampled memory use of the data.</summary>
    public long PeakMemory { get; private set; }

    /// <summary>The Unix time of that peak, in milliseconds.</summary>
    public long PeakMemoryAt { get; private set; } = Platform.UnixMilliseconds;

    /// <summary>Takes a sample. Called about ten times a second, never concurrently.</summary>
    public void Sample(Traffic traffic, long commands, long used)
    {
        TimeSpan elapsed = Platform.ElapsedSince(_sampledAt);
        _sampledAt = Platform.Timestamp;
        Commands.Sample(commands, elapsed);
        BytesIn.Sample(traffic.BytesIn, elapsed);
        BytesOut.Sample(traffic.BytesOut, elapsed);
        Requests.Sample(traffic.Requests, elapsed);
        (long iterations, TimeSpan busy) = SocketLoop.Statistics;
        LoopIterations.Sample(iterations, elapsed);
        BusyTime.Sample((long)busy.TotalMicroseconds, elapsed);
        if (used > PeakMemory)
        {
            PeakMemory = used;
            PeakMemoryAt = Platform.UnixMilliseconds;
        }

        Sampled?.Invoke();
    }
}
