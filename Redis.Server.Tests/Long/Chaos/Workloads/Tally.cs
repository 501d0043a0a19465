using System.Diagnostics;

namespace Redis.Server.Tests.Chaos.Workloads;

/// <summary>Counts the clients' outcomes and measures stalls. Thread-safe.</summary>
internal sealed class Tally
{
    private readonly Lock _lock = new();
    private readonly Dictionary<RequestOutcome, long> _byFate = [];
    private readonly SortedDictionary<string, long> _byWorkload = new(StringComparer.Ordinal);
    private long _lastDone = Journal.Now;

    public long Operations => Of(RequestOutcome.Done) + Of(RequestOutcome.Failed) + Of(RequestOutcome.Unknown);

    /// <summary>The longest time in which no write of any client was acknowledged.</summary>
    public TimeSpan LongestSilence { get; private set; }

    public string LongestSilenceDuring { get; private set; } = "";

    /// <summary>When a write was acknowledged last.</summary>
    public long LastDone
    {
        get
        {
            lock (_lock)
                return _lastDone;
        }
    }

    /// <summary>The currently active fault.</summary>
    public string Fault { get; set; } = "";

    public IReadOnlyDictionary<string, long> ByWorkload => _byWorkload;

    public long Of(RequestOutcome fate)
    {
        lock (_lock)
            return _byFate.GetValueOrDefault(fate);
    }

    /// <summary>Marks the start of the load.</summary>
    public void Begin()
    {
        lock (_lock)
            _lastDone = Journal.Now;
    }

    public void Count(string workload, RequestOutcome fate, bool isWrite)
    {
        lock (_lock)
        {
            _byFate[fate] = _byFate.GetValueOrDefault(fate) + 1;
            _byWorkload[workload] = _byWorkload.GetValueOrDefault(workload) + 1;
            if (!isWrite || fate != RequestOutcome.Done)
                return;
            long now = Journal.Now;
            TimeSpan silence = Stopwatch.GetElapsedTime(_lastDone, now);
            if (silence > LongestSilence)
                (LongestSilence, LongestSilenceDuring) = (silence, Fault);
            _lastDone = now;
        }
    }
}
