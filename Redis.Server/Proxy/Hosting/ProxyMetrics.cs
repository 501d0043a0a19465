using System.Diagnostics.Metrics;

namespace Redis.Server.Proxy;

/// <summary>The metrics of the command and of the package. Only a pause costs anything between two scrapes.</summary>
internal static class ProxyMetrics
{
    public const string MeterName = "RedisOnRaft.ClientProxy";

    private static readonly InstrumentAdvice<double> PauseBuckets =
        new() { HistogramBucketBoundaries = [0.05, 0.1, 0.25, 0.5, 1, 2, 3, 5, 10, 20] };

    /// <summary>Disposing the result ends the publication.</summary>
    public static Meter Publish(ProxyHost host)
    {
        // A process may have a proxy for each of several clusters.
        KeyValuePair<string, object?> nodes = new("nodes", string.Join(',', host.Nodes));
        Meter meter = new(MeterName);
        meter.CreateObservableGauge("client_proxy.node", () => host.Read(CurrentNode),
            description: "1 for the node that the proxy uses");
        Gauge("client_proxy.ready", "1 unless no node has served yet, or for the whole outage timeout",
            static core => core.IsReady ? 1 : 0);
        Gauge("client_proxy.clients", "Connected clients", static core => core.OpenClients);
        Gauge("client_proxy.buffered.bytes", "Requests and replies that the proxy holds",
            static core => core.BufferedBytes);
        meter.CreateObservableCounter("client_proxy.moves", () => host.Read(Moves),
            description: "Moves to another node, by their reason");
        Counter("client_proxy.resent.calls", "Calls that were sent again over a new link",
            static core => core.Statistics.ResentCalls);
        Counter("client_proxy.failed.calls", "Calls that got an error or no reply because their link had ended",
            static core => core.Statistics.FailedCalls);
        Histogram<double> pauses = meter.CreateHistogram("client_proxy.pause.seconds", unit: null,
            "How long a client with unanswered calls waited for a new link", tags: null, PauseBuckets);
        host.Read(static core => core.Statistics).Paused += length => pauses.Record(length / 1000.0, nodes);
        return meter;

        void Gauge(string name, string description, Func<ProxyCore, long> read) =>
            meter.CreateObservableGauge(name, () => Sample(read), unit: null, description);

        void Counter(string name, string description, Func<ProxyCore, long> read) =>
            meter.CreateObservableCounter(name, () => Sample(read), unit: null, description);

        Measurement<long> Sample(Func<ProxyCore, long> read) => new(host.Read(read), nodes);

        Measurement<long>[] CurrentNode(ProxyCore core) =>
            core.Nodes.Current is { } node ? [new(1, nodes, new("node", $"{node}"))] : [];

        Measurement<long>[] Moves(ProxyCore core) =>
        [
            .. Enum.GetValues<MoveReason>().Select(reason => new Measurement<long>(
                core.Statistics.MovesFor(reason), nodes, new("reason", $"{reason}".ToLowerInvariant()))),
        ];
    }
}
