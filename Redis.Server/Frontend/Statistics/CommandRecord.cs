namespace Redis.Server.Frontend.Statistics;

/// <summary>The statistics of one command on this node.</summary>
internal sealed class CommandRecord(Command command)
{
    private LatencyHistogram? _histogram;

    public Command Command { get; } = command;

    /// <summary>The number of executions.</summary>
    public long Calls { get; private set; }

    /// <summary>The total duration of all executions.</summary>
    public long Nanoseconds { get; private set; }

    /// <summary>Executions that replied with an error.</summary>
    public long Failed { get; private set; }

    /// <summary>Calls that were refused before execution.</summary>
    public long Rejected { get; private set; }

    /// <summary>The distribution of durations; null if none was tracked.</summary>
    public LatencyHistogram? Histogram => _histogram;

    public void OnExecuted(long nanoseconds, bool failed, bool tracksLatency)
    {
        Calls++;
        Nanoseconds += nanoseconds;
        Failed += failed ? 1 : 0;
        if (tracksLatency)
            (_histogram ??= new LatencyHistogram()).Record(nanoseconds);
    }

    /// <summary>
    /// Adds the duration of earlier calls. Consecutive fast calls are timed together, so each is first counted with a
    /// duration of zero and gets its share here.
    /// </summary>
    public void AddTime(long nanosecondsEach, int calls, bool tracksLatency)
    {
        Nanoseconds += nanosecondsEach * calls;
        if (tracksLatency)
            (_histogram ??= new LatencyHistogram()).Record(nanosecondsEach, calls);
    }

    public void CountRejected() => Rejected++;

    public void CountFailed() => Failed++;
}
