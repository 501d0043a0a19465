using System.Diagnostics.Metrics;

namespace Redis.Server.Proxy;

/// <summary>
/// The metrics of the command and of the package, for each list of nodes. Only a pause costs anything between two
/// scrapes. Thread-safe.
/// </summary>
/// <remarks>
/// An outage closes the package's connections, and so ends its proxy. Each attempt to reconnect starts another one, so
/// the values of a list outlast its proxies.
/// </remarks>
internal sealed class ProxyMetrics : IDisposable
{
    public const string MeterName = "RedisOnRaft.ClientProxy";

    // Only its attempts to reconnect show that a multiplexer still exists. By default they are 10 s apart at most.
    private const long Retention = 120_000;

    private static readonly InstrumentAdvice<double> PauseBuckets =
        new() { HistogramBucketBoundaries = [0.05, 0.1, 0.25, 0.5, 1, 2, 3, 5, 10, 20] };

    private readonly Lock _lock = new();
    private readonly List<Series> _series = [];
    private readonly Histogram<double> _pauses;

    public ProxyMetrics()
    {
        Gauge("client_proxy.node", "1 for the node that the proxy uses", static series => series.CurrentNodes());
        Gauge("client_proxy.ready", "1 unless no node has served yet, or for the whole outage timeout",
            static series => series.Gauge(series.IsReady ? 1 : 0));
        Gauge("client_proxy.clients", "Connected clients",
            static series => series.Gauge(series.Sum(static core => core.OpenClients)));
        Gauge("client_proxy.buffered.bytes", "Requests and replies that the proxy holds",
            static series => series.Gauge(series.Sum(static core => core.BufferedBytes)));
        Counter("client_proxy.moves", "Moves to another node, by their reason", static series => series.Moves());
        Counter("client_proxy.resent.calls", "Calls that were sent again over a new link",
            static series => [new(series.Total(static counts => counts.ResentCalls), series.Label)]);
        Counter("client_proxy.failed.calls", "Calls that got an error or no reply because their link had ended",
            static series => [new(series.Total(static counts => counts.FailedCalls), series.Label)]);
        _pauses = Meter.CreateHistogram("client_proxy.pause.seconds", unit: null,
            "How long a client with unanswered calls waited for a new link", tags: null, PauseBuckets);

        void Gauge(string name, string description, Func<Series, IEnumerable<Measurement<long>>> read) =>
            Meter.CreateObservableGauge(name, () => Sample(read), unit: null, description);

        void Counter(string name, string description, Func<Series, IEnumerable<Measurement<long>>> read) =>
            Meter.CreateObservableCounter(name, () => Sample(read), unit: null, description);
    }

    public Meter Meter { get; } = new(MeterName);

    public void Add(ProxyHost host)
    {
        lock (_lock)
        {
            RemoveExpired();
            Series? series = _series.Find(one => one.Nodes.SetEquals(host.Nodes));
            if (series is null)
                _series.Add(series = new Series(host.Nodes));

            series.Hosts.Add(host);
            host.Read(static core => core.Statistics).Paused += length => _pauses.Record(length / 1000.0, series.Label);
        }
    }

    /// <summary>Keeps the counts of a proxy that is about to stop.</summary>
    public void Remove(ProxyHost host)
    {
        lock (_lock)
            _series.Single(one => one.Hosts.Contains(host)).Remove(host);
    }

    public void Dispose() => Meter.Dispose();

    private Measurement<long>[] Sample(Func<Series, IEnumerable<Measurement<long>>> read)
    {
        lock (_lock)
        {
            RemoveExpired();
            return [.. _series.SelectMany(read)];
        }
    }

    private void RemoveExpired() => _series.RemoveAll(static series => series.HasExpired);

    /// <summary>One list of nodes. It has several proxies at a time only if their TLS settings differ.</summary>
    private sealed class Series(IReadOnlyList<NodeName> nodes)
    {
        private readonly ProxyStatistics _ended = new();
        private long _endedAt;
        private bool _hasEndedReady;

        public HashSet<NodeName> Nodes { get; } = [.. nodes];

        public KeyValuePair<string, object?> Label { get; } = new("nodes", string.Join(',', nodes));

        public List<ProxyHost> Hosts { get; } = [];

        public bool HasExpired => Hosts.Count == 0 && Environment.TickCount64 - _endedAt > Retention;

        public bool IsReady => Hosts.Count > 0 && Hosts.TrueForAll(static host => host.Read(IsCoreReady));

        public void Remove(ProxyHost host)
        {
            Hosts.Remove(host);
            _endedAt = Environment.TickCount64;
            using (host.Enter())
            {
                _hasEndedReady = host.Read(IsCoreReady);
                _ended.Add(host.Read(static core => core.Statistics));
            }
        }

        /// <summary>An application that has closed its connections to a working cluster is in no outage.</summary>
        public Measurement<long>[] Gauge(long value) => Hosts.Count == 0 && _hasEndedReady ? [] : [new(value, Label)];

        public long Sum(Func<ProxyCore, long> read) => Hosts.Sum(host => host.Read(read));

        public long Total(Func<ProxyStatistics, long> read) => read(_ended) + Sum(core => read(core.Statistics));

        public IEnumerable<Measurement<long>> CurrentNodes() => Hosts
            .Select(static host => host.Read(static core => core.IsDown ? null : core.Nodes.Current?.ToString()))
            .OfType<string>().Distinct().Select(node => new Measurement<long>(1, Label, new("node", node)));

        public IEnumerable<Measurement<long>> Moves() => Enum.GetValues<MoveReason>().Select(reason =>
            new Measurement<long>(
                Total(counts => counts.MovesFor(reason)), Label, new("reason", $"{reason}".ToLowerInvariant())));

        private static bool IsCoreReady(ProxyCore core) => core.IsReady;
    }
}
