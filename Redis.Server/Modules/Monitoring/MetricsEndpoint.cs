using System.Net;
using Microsoft.Extensions.Logging;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// A node's metrics-port: GET /metrics for Prometheus, GET /ready for load balancers, and GET / for a web page with the
/// cluster's status. Protected mode applies as it does to Redis clients.
/// </summary>
internal sealed class MetricsEndpoint(PrometheusText metrics, ClusterPage page, Func<NodeReadiness> readiness,
    ProtectedMode protection, ILogger logger) : HttpEndpoint(logger)
{
    private const string ProtectedModeError =
        "Protected mode: without a password only this machine is served. Set requirepass, or protected-mode no.\n";

    /// <summary>
    /// The response to /ready, whose body is the reply of RAFT.HEALTH. A member that was ready until recently passes,
    /// because an election would otherwise take all nodes out of the balancer at once.
    /// </summary>
    public static (string Status, HttpResource Answer) Verdict(NodeReadiness node)
    {
        bool passes = node.Role is not null && (node.NotReadyReason is null || node.WasRecentlyReady);
        return (passes ? Ok : Unavailable, Text($"{HealthCommand.Describe(node)}\n"));
    }

    protected override string Describe(EndPoint? address) =>
        $"Metrics at http://{address}/metrics, and the cluster page at http://{address}/";

    protected override async ValueTask<(string Status, HttpResource Answer)> GetAsync(string path, EndPoint? client)
    {
        if (protection.Rejects(client))
            return ("403 Forbidden", Text(ProtectedModeError));
        if (path == "/ready")
            return Verdict(readiness());
        if (path == "/metrics")
            return (Ok, metrics.ToResource());
        if (await page.FindAsync(path).ConfigureAwait(false) is { } found)
            return (Ok, found);
        return (NotFound, Text("Metrics are at /metrics, readiness is at /ready, and the cluster page is at /\n"));
    }
}
