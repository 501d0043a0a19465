using System.Net;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Tools.Proxy;

/// <summary>The proxy's --metrics-port: GET /metrics for Prometheus, and GET /ready for Kubernetes.</summary>
internal sealed class ProxyMetricsPort : HttpEndpoint
{
    private readonly ProxyHost _host;
    private readonly ProxyMetrics _metrics = new();
    private readonly PrometheusText _text;

    public ProxyMetricsPort(ProxyHost host, ILogger logger)
        : base(logger)
    {
        _host = host;
        _metrics.Add(host);
        _text = new PrometheusText(_metrics.Meter);
    }

    public override void Dispose()
    {
        base.Dispose();
        _text.Dispose();
        _metrics.Dispose();
    }

    protected override string Describe(EndPoint? address) => $"Metrics at http://{address}/metrics";

    protected override ValueTask<(string Status, HttpResource Answer)> GetAsync(string path, EndPoint? client) =>
        new(path switch
        {
            "/metrics" => (Ok, _text.ToResource()),
            "/ready" when _host.Read(static core => core.IsReady) => (Ok, Text("ready\n")),
            "/ready" => (Unavailable, Text("no node serves, or the proxy is stopping\n")),
            _ => (NotFound, Text("Metrics are at /metrics, and readiness is at /ready\n")),
        });
}
