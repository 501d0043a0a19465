using System.Text.Json;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// Runs a node's monitoring: it collects metrics, serves them over HTTP, and answers other members' requests for this
/// node's status report, which they show on the cluster web page.
/// </summary>
internal sealed class MonitoringService : IModuleService
{
    private readonly ClientServices _services;
    private readonly ActivityHistory _history;
    private readonly PrometheusText _prometheus;
    private readonly MetricsEndpoint _endpoint;

    public MonitoringService(ClientServices services)
    {
        _services = services;
        _history = new ActivityHistory(services.ReplyLatency);
        NodeMetrics.Register(services);
        _prometheus = new PrometheusText(services.Metrics.Meter);
        MemberReportCache reports = new(services, slowLog => NodeReport.Of(services, _history, slowLog));
        _endpoint = new MetricsEndpoint(_prometheus, new ClusterPage(reports), services.ProtectedMode,
            services.Loggers.CreateLogger<MetricsEndpoint>());
        services.Sampler.Sampled += OnSampled;
        services.NodeSubcommands["report"] = Report;
    }

    public void Start()
    {
        MonitoringOptions options = _services.Options.Monitoring;
        IReadOnlyList<string> addresses = options.MetricsBind is [] ? _services.Options.Bind : options.MetricsBind;
        if (options.MetricsPort > 0)
            _endpoint.Start(addresses, options.MetricsPort);
    }

    public void Dispose()
    {
        _endpoint.Dispose();
        _prometheus.Dispose();
    }

    private void OnSampled()
    {
        _history.Sample(Environment.TickCount64, _services.Clients.Traffic.Requests);
        _services.ReplyLatency.RequestSample();
    }

    /// <summary>
    /// RAFT.NODE REPORT: this node's <see cref="NodeReport"/> as JSON. Returns false because the reply is written
    /// later.
    /// </summary>
    private bool Report(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        SlowLogEntry[] slowLog = [.. _services.Meter.SlowLog.Entries];

        // Building the report queries the file system, so keep it off the thread that applies log entries.
        ThreadPool.UnsafeQueueUserWorkItem(_ =>
        {
            byte[] report = JsonSerializer.SerializeToUtf8Bytes(
                NodeReport.Of(_services, _history, slowLog), ReportJson.Default.NodeReport);
            _services.Host.ApplyLoop.Complete(client.Requests, writer => writer.BulkString(report));
        }, null);
        return false;
    }
}
