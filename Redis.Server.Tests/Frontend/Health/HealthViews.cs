using System.Text.Json;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Modules.Monitoring;
using Redis.Server.Tests.Modules.Monitoring.Alerts;
using Redis.Server.Tests.Simulation;
using Redis.Server.Tools.Metrics;

namespace Redis.Server.Tests.Frontend.Health;

/// <summary>What an operator sees of a simulated cluster: in Prometheus, on the cluster page and in status.</summary>
internal sealed class HealthViews(SimulatedCluster cluster) : IDisposable
{
    private readonly SimulatedTools _tools = new(cluster);
    private IReadOnlyList<Sample> _earlier = [];

    private double Now => (SimulatedTime.Start + cluster.Now).ToUnixTimeMilliseconds() / 1000.0;

    public void Dispose() => _tools.Dispose();

    /// <summary>The alerts whose expressions hold on the nodes' metrics.</summary>
    public string[] Rules()
    {
        Scrape scrape = new() { Time = Now, Earlier = _earlier };
        foreach (SimulatedNode node in cluster.Members)
        {
            scrape.Take(node.Address, !node.IsUp ? "" : Inside(node, parts =>
            {
                using PrometheusText text = new(parts.Hooks.Metrics.Meter);
                return text.Scrape();
            }));
        }

        _earlier = [.. scrape.Samples.Concat(_earlier).DistinctBy(one => (one.Labels["__name__"], one.Key))];
        return [.. Conditions.All.Where(row => Expression.Evaluate(row.Alert.Expression, scrape).Count > 0)
            .Select(row => row.Name)];
    }

    /// <param name="asked">The node that serves the page.</param>
    public IReadOnlyList<PageWarning> Page(SimulatedNode asked)
    {
        string clusterId = asked.Server.Host.Self.ClusterId;
        List<MemberReport> members = [];
        foreach (SimulatedNode node in cluster.Members.Where(node => node.Server.Host.Self.ClusterId == clusterId))
        {
            NodeReport? report = !node.IsUp ? null : JsonSerializer.Deserialize(
                Inside(node, parts => JsonSerializer.Serialize(
                    NodeReport.Of(parts, new ActivityHistory(parts.Meter.ReplyLatency), []),
                    ReportJson.Default.NodeReport)),
                ReportJson.Default.NodeReport);
            members.Add(new MemberReport(node.MemberId, node.Address, "voter",
                report is null ? MemberReportCache.Unreachable : "", 0, (report?.Time / 1000.0) - Now ?? 0,
                report, null));
        }

        return ClusterReport.Of(asked.MemberId, clusterId, members, []).Warnings;
    }

    /// <summary>What the page polls, as the node collects it over the network.</summary>
    public ClusterReport Report(SimulatedNode asked)
    {
        Task<ClusterReport>? report = null;
        ModuleContext parts = asked.Server.Parts;
        MemberReportCache cache = new(
            parts, slowLog => NodeReport.Of(parts, new ActivityHistory(parts.Meter.ReplyLatency), slowLog));
        asked.Post(() => report = cache.ReportAsync());
        cluster.RunUntil(() => report is { IsCompleted: true });
        return report!.GetAwaiter().GetResult();
    }

    public (int ExitCode, string Text) Status(SimulatedNode asked, params string[] options)
    {
        using StringWriter output = new();
        int code = -1;
        _tools.Start(() => code = Tool.Run("status", [asked.Address, .. options], output));
        _tools.Wait();
        return (code, output.ToString());
    }

    private string Inside(SimulatedNode node, Func<ModuleContext, string> read)
    {
        string? result = null;
        node.Post(() => result = read(node.Server.Parts));
        cluster.RunUntil(() => result is not null);
        return result!;
    }
}
