using System.Diagnostics;
using System.Diagnostics.Metrics;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Publishes a node's metrics in the meter <c>Raft.Storage</c>. Calls, such as proposals and reads, are also traced,
/// through the <see cref="ActivitySource"/> of the same name.
/// </summary>
internal sealed class NodeMeter : IDisposable
{
    // Collectors' default buckets assume milliseconds, so all durations in seconds would fall into the first one.
    private static readonly InstrumentAdvice<double> Seconds = new()
    {
        HistogramBucketBoundaries = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10],
    };

    private static readonly ActivitySource Traces = new("Raft.Storage");

    private readonly RaftNodeOptions _options;
    private readonly KeyValuePair<string, object?>[] _tags;
    private readonly KeyValuePair<string, object?>[] _measurementTags;
    private readonly Meter _meter;
    private readonly Histogram<double> _calls;
    private readonly Histogram<double> _syncs;

    /// <param name="options">The node's options.</param>
    /// <param name="status">Returns the node's status, or null.</param>
    /// <param name="logSize">Returns the size of the log in bytes.</param>
    /// <param name="scrubber">Counts damaged files.</param>
    public NodeMeter(RaftNodeOptions options, Func<RaftStatus?> status, Func<long> logSize, DiskScrubber scrubber)
    {
        _options = options;
        _tags = [new("raft.node", options.Address)];
        if (options.ClusterName.Length > 0) // groups may share an address
            _tags = [.. _tags, new("raft.cluster", options.ClusterName)];

        // Some collectors ignore a meter's tags. Others add them to those of each measurement, where a repeated key
        // would be invalid.
        _measurementTags = [new("raft.group", options.ClusterName), new("raft.address", options.Address)];

        // A node that runs only to warm up the JIT compiler uses another meter name, so that collectors ignore it.
        string name = options.IsWarmUp ? "Raft.Storage.Rehearsal" : "Raft.Storage";
        _meter = new Meter(name, version: null, _tags);
        _calls = _meter.CreateHistogram(
            "raft.call.duration", "s", "How long the node's calls took, and whether they were answered.",
            tags: null, Seconds);
        _syncs = _meter.CreateHistogram(
            "raft.log.sync.duration", "s", "How long the disk took to make entries durable.", tags: null, Seconds);
        AddGauge("raft.leader", () => status()?.Role == RaftRole.Leader ? 1 : 0, "1 on the leader.");
        AddGauge("raft.term", () => status()?.Term ?? 0, "The current term.");
        AddGauge("raft.committed", () => status()?.Cursors.Committed ?? 0, "The last entry known to be committed.");
        AddGauge("raft.applied", () => status()?.Cursors.Applied ?? 0,
            "The last entry that the state machine has finished.");
        AddGauge("raft.log.size", logSize, "Bytes of the log after the latest snapshot.", unit: "By");
        AddGauge("raft.disk.damaged", () => scrubber.DamagedFiles, "Damaged files that are not replaced yet.");
        AddGauge("raft.disk.damage.found", () => scrubber.DamageCount,
            "How often a file was found damaged since the start.");
    }

    /// <summary>Whether anything collects the metrics or traces of calls. If not, calls skip measuring.</summary>
    public bool IsObserved => _calls.Enabled || Traces.HasListeners();

    /// <summary>Starts measuring a call. <paramref name="kind"/> is, for example, "proposal" or "read".</summary>
    public Call Begin(string kind) =>
        new(this, kind, Traces.HasListeners() ? StartActivity($"raft.{kind}", ActivityKind.Internal, null) : null);

    /// <summary>Starts a span with the node's tags; null if nothing collects it.</summary>
    public Activity? StartActivity(string name, ActivityKind kind, string? parentId)
    {
        Activity? activity = _options.IsWarmUp ? null : Traces.StartActivity(name, kind, parentId);
        foreach ((string key, object? value) in _tags)
            activity?.SetTag(key, value);

        return activity;
    }

    /// <summary>Adds the gauge that shows whether the members' state machines have diverged.</summary>
    public void Observe(StateDigests digests) => AddGauge(
        "raft.state.differs", () => digests.NeedsAttention ? 1 : 0,
        "1 while states differ without a majority, and for an hour after this node's has differed.");

    /// <summary>Creates a counter, and returns the function that adds one to it.</summary>
    public Action AddCounter(string name, string description, params KeyValuePair<string, object?>[] tags)
    {
        Counter<long> counter = _meter.CreateCounter<long>(name, unit: null, description);
        tags = [.. tags, .. _measurementTags];
        return () => counter.Add(1, tags);
    }

    /// <summary>Creates a histogram of seconds, and returns the function that records a duration.</summary>
    public Action<TimeSpan> AddHistogram(string name, string description, params KeyValuePair<string, object?>[] tags)
    {
        Histogram<double> histogram = _meter.CreateHistogram(name, "s", description, tags: null, Seconds);
        tags = [.. tags, .. _measurementTags];
        return elapsed => histogram.Record(elapsed.TotalSeconds, tags);
    }

    public void RecordSync(TimeSpan elapsed) => _syncs.Record(elapsed.TotalSeconds, _measurementTags);

    public void Dispose() => _meter.Dispose();

    public void AddGauge<T>(string name, Func<T> read, string description, string? unit = null)
        where T : struct =>
        _meter.CreateObservableGauge(name, () => new Measurement<T>(read(), _measurementTags), unit, description);

    /// <summary>Creates a gauge with several values, which one tag tells apart.</summary>
    public void AddGauges(
        string name, Func<IEnumerable<(KeyValuePair<string, object?> Tag, long Value)>> read, string description,
        string? unit = null) =>
        _meter.CreateObservableGauge(name, () => read().Select(Measure), unit, description);

    private Measurement<long> Measure((KeyValuePair<string, object?> Tag, long Value) one) =>
        new(one.Value, (KeyValuePair<string, object?>[])[one.Tag, .. _measurementTags]);

    /// <summary>A call in progress. It counts as failed unless <see cref="Succeeded"/> is called.</summary>
    public sealed class Call(NodeMeter meter, string kind, Activity? activity) : IDisposable
    {
        private readonly long _began = Platform.Timestamp;
        private bool _succeeded;
        private bool _isAnswered;

        public void Succeeded() => _succeeded = _isAnswered = true;

        /// <summary>A refused command, or a read whose function throws, is an answer and not an outage.</summary>
        public void Failed(Exception exception) => _isAnswered = exception is not (RaftUnavailableException
            or RaftOutcomeUnknownException or OperationCanceledException or ObjectDisposedException);

        public void Dispose()
        {
            TagList tags = [new("raft.call", kind), new("raft.answered", _isAnswered), .. meter._measurementTags];
            meter._calls.Record(Platform.ElapsedSince(_began).TotalSeconds, tags);
            activity?.SetTag("raft.answered", _isAnswered);
            activity?.SetStatus(_succeeded ? ActivityStatusCode.Unset : ActivityStatusCode.Error).Dispose();
        }
    }
}
