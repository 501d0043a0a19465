using System.Text.Json;
using Microsoft.Extensions.Logging;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// Runs a node's monitoring: it collects metrics, serves them over HTTP, and answers other members' requests for this
/// node's status report, which they show on the cluster web page.
/// </summary>
internal sealed class MonitoringService : IModuleService
{
    private readonly ModuleContext _node;
    private readonly ActivityHistory _history;
    private readonly PrometheusText _prometheus;
    private readonly MetricsEndpoint _endpoint;

    public MonitoringService(ModuleContext node)
    {
        _node = node;
        _history = new ActivityHistory(node.Meter.ReplyLatency);
        NodeMetrics.Register(node);
        _prometheus = new PrometheusText(node.Hooks.Metrics.Meter);
        MemberReportCache reports = new(node, slowLog => NodeReport.Of(node, _history, slowLog));
        _endpoint = new MetricsEndpoint(_prometheus, new ClusterPage(reports), Readiness,
            new ProtectedMode(node.Options, node.Users),
            node.Loggers.CreateLogger<MetricsEndpoint>());
        node.Meter.Sampler.Sampled += OnSampled;
        node.Hooks.NodeSubcommands["report"] = Report;
    }

    public void Start()
    {
        MonitoringOptions options = _node.Options.Monitoring;
        IReadOnlyList<string> addresses = options.MetricsBind is [] ? _node.Options.Bind : options.MetricsBind;
        if (options.MetricsPort > 0)
            _endpoint.Start(addresses, options.MetricsPort);
    }

    public void Dispose()
    {
        _endpoint.Dispose();
        _prometheus.Dispose();
    }

    /// <summary>
    /// The state that /ready reports. Once a stopping node has closed its client ports, health checks on those ports
    /// fail, and /ready must fail too.
    /// </summary>
    private NodeReadiness Readiness() => _node.Status.HasClosedPorts
        ? _node.Membership.Readiness with { NotReadyReason = "stopping", WasRecentlyReady = false }
        : _node.Membership.Readiness;

    private void OnSampled()
    {
        _history.Sample(Platform.TickCount, _node.Clients.Traffic.Requests);
        _node.Meter.ReplyLatency.RequestSample();
    }

    /// <summary>RAFT.NODE REPORT: this node's <see cref="NodeReport"/> as JSON. The reply is written later.</summary>
    private LocalResult Report(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        SlowLogEntry[] slowLog = [.. _node.Meter.SlowLog.Entries];

        // Building the report queries the file system, so keep it off the thread that applies log entries.
        Platform.Queue(waiting =>
        {
            byte[] report = JsonSerializer.SerializeToUtf8Bytes(
                NodeReport.Of(_node, _history, slowLog), ReportJson.Default.NodeReport);
            waiting.Complete(writer => writer.BulkString(report));
        }, client);
        return LocalResult.Deferred;
    }
}
