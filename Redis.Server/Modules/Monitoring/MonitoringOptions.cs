namespace Redis.Server.Modules.Monitoring;

/// <summary>The options for the HTTP endpoint that serves Prometheus metrics and the cluster's status page.</summary>
internal sealed class MonitoringOptions(OptionTable table)
{
    private readonly IntegerOption _metricsPort = table.BeginSection(OptionSection.Diagnostics).Add(new IntegerOption(
        "metrics-port", 0, 0, 65535, "", OptionFlags.Immutable | OptionFlags.NotInRedis,
        "Port for Prometheus, /ready and a page about the cluster; protected-mode applies to it. 0: none."));

    /// <summary>The port of the metrics endpoint; 0 disables it.</summary>
    public int MetricsPort => (int)_metricsPort.Value;

    private readonly WordsOption _metricsBind = table.Add(new WordsOption(
        "metrics-bind", [], ' ', "addresses", OptionFlags.Immutable | OptionFlags.NotInRedis,
        "Addresses for metrics-port, written as in bind; empty: those of bind."));

    /// <summary>
    /// The listen addresses of the metrics endpoint. If empty, the addresses of the "bind" option are used.
    /// </summary>
    public IReadOnlyList<string> MetricsBind => _metricsBind.Value;
}
