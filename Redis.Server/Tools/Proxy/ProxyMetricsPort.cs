using System.Diagnostics.Metrics;
using System.Net;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Tools.Proxy;

/// <summary>The proxy's --metrics-port: GET /metrics for Prometheus, and GET /ready for Kubernetes.</summary>
internal sealed class ProxyMetricsPort : HttpEndpoint
{
    private readonly ProxyHost _host;
    private readonly Meter _meter;
    private readonly PrometheusText _metrics;

    public ProxyMetricsPort(ProxyHost host, ILogger logger)
        : base(logger)
    {
        _host = host;
        _meter = ProxyMetrics.Publish(host);
        _metrics = new PrometheusText(_meter);
    }

    public override void Dispose()
    {
        base.Dispose();
        _metrics.Dispose();
        _meter.Dispose();
    }

    protected override string Describe(EndPoint? address) => $"Metrics at http://{address}/metrics";

    protected override ValueTask<(string Status, HttpResource Answer)> GetAsync(string path, EndPoint? client) =>
        new(path switch
        {
            "/metrics" => (Ok, _metrics.ToResource()),
            "/ready" when _host.Read(static core => core.IsReady) => (Ok, Text("ready\n")),
            "/ready" => (Unavailable, Text("no node serves, or the proxy is stopping\n")),
            _ => (NotFound, Text("Metrics are at /metrics, and readiness is at /ready\n")),
        });
}
