using static System.FormattableString;

namespace Redis.Server.Frontend.Hosting;

/// <summary>A condition in the languages of Prometheus, from which docs/deploy/redis-raft.rules.yml is made.</summary>
internal sealed class AlertRule(HealthCondition condition)
{
    /// <summary>The summary as a template.</summary>
    public string Summary => condition.Summary(new Placeholders());

    /// <summary>The PromQL, such as <c>raft_disk_free_bytes &lt; raft_disk_wanted_bytes</c>.</summary>
    public string Expression => condition.CustomExpression ?? $"{Value} {Comparison} {Boundary}";

    private string Value => condition.Query ?? QueryOf(condition.Gauge!);

    private string Comparison => condition.Threshold.IsMinimum ? "<" : ">";

    private string Boundary
    {
        get
        {
            Threshold threshold = condition.Threshold;
            if (!threshold.IsRelative)
                return Invariant($"{threshold.Number}");

            string limit = QueryOf(condition.LimitGauge!);
            return threshold.Number == 1 ? limit : Invariant($"{threshold.Number} * {limit}");
        }
    }

    /// <summary>A cluster is one job in Prometheus, so "max by (job)" gives one alert for the whole group.</summary>
    private string QueryOf(Gauge gauge)
    {
        string metric = gauge.Name.Replace('.', '_');
        return condition.IsOfGroup ? $"max by (job) ({metric})" : metric;
    }

    private sealed class Placeholders : ISummaryTerms
    {
        public string Cluster => Label("job");

        public string ClusterCapitalized => Cluster;

        public string Node => Label("instance");

        public string Value => "{{ $value }}";

        public string Percent => "{{ $value | humanize }}";

        public string Index => "{{ $value | printf `%.0f` }}";

        public string Bytes => "{{ $value | humanize1024 }}B";

        public string Duration => "{{ $value | humanizeDuration }}";

        public string Label(string name) => "{{ $labels." + name + " }}";
    }
}
