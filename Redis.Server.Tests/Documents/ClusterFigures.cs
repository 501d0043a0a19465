using System.Globalization;
using System.Text;
using System.Text.Json;
using Benchmarks.Measuring;

namespace Redis.Server.Tests.Documents;

/// <summary>
/// Generates the ClusterBenchmark results in docs/performance.md from the figures of a run, which are their only
/// source.
/// </summary>
internal static class ClusterFigures
{
    public const string Begin = "<!-- From cluster-benchmark.json, by the tests with REWRITE_DOCS=1. -->";
    public const string End = "<!-- So far from cluster-benchmark.json. -->";

    public static string Make(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        JsonElement root = report.RootElement;
        JsonElement circumstances = root.GetProperty("circumstances");
        StringBuilder text = new();
        text.Append(CultureInfo.InvariantCulture, $"""
            {Begin}
            Medians of {root.GetProperty("rounds").GetInt32()} interleaved rounds, Redis {root.GetProperty("redis").GetString()}, {circumstances.GetProperty("cores").GetInt32()} cores, {circumstances.GetProperty("os").GetString()}, {circumstances.GetProperty("runtime").GetString()}, {circumstances.GetProperty("time").GetString()![..10]}:

            | load | one redis-server, requests/s | three nodes, requests/s | ratio to redis-server |
            |---|---|---|---|

            """);
        StringBuilder cpu = new("\n| CPU time per request | redis-server, µs | leader, µs | ratio |\n");
        cpu.Append("|---|---|---|---|\n");
        foreach (JsonElement load in root.GetProperty("loads").EnumerateArray())
        {
            string label = LoadLabel.Of(load.GetProperty("name").GetString()!);
            double redis = Median(load, "yardstick", "CpuMicroseconds");
            double leader = Median(load, "cluster", "CpuMicroseconds");
            text.Append(CultureInfo.InvariantCulture,
                $"| {label} | {Median(load, "yardstick"):N0} | {Median(load, "cluster"):N0} | {load.GetProperty("ratio").GetDouble():F2} |\n");
            cpu.Append(CultureInfo.InvariantCulture, $"| {label} | {redis:F1} | {leader:F1} | {leader / redis:F2} |\n");
        }

        if (Replicated(root) is { Length: > 0 } replicated)
        {
            text.Append("\n| load | Redis with two replicas, requests/s | three nodes, requests/s | ratio |\n");
            text.Append("|---|---|---|---|\n");
            foreach (JsonElement load in replicated)
            {
                text.Append(CultureInfo.InvariantCulture, $"| {LoadLabel.Of(load.GetProperty("name").GetString()!)} | "
                    + $"{Rate(load, "redis"):N0} | {Rate(load, "cluster"):N0} | "
                    + $"{load.GetProperty("ratio").GetDouble():F2} |\n");
            }
        }

        text.Append(cpu);
        text.Append("\n| load at a fixed rate | server | requests/s | p50, ms | p99, ms | p99.9, ms |\n");
        text.Append("|---|---|---|---|---|---|\n");
        foreach (JsonElement row in root.GetProperty("openLoop").EnumerateArray()
            .Where(row => row.GetProperty("Target").GetString() is "yardstick" or "cluster"))
        {
            string snapshot = row.GetProperty("DuringSnapshot").GetBoolean() ? ", with a snapshot" : "";
            string server = row.GetProperty("Target").GetString() == "cluster" ? "three nodes" : "one redis-server";
            text.Append(CultureInfo.InvariantCulture,
                $"| {row.GetProperty("Command").GetString()}{snapshot} | {server} | {row.GetProperty("Rate").GetDouble():N0} | {row.GetProperty("P50").GetDouble():F1} | {row.GetProperty("P99").GetDouble():F1} | {row.GetProperty("P999").GetDouble():F1} |\n");
        }

        return text.Append(End).ToString();
    }

    /// <summary>The chart's label for each load.</summary>
    public static IEnumerable<string> OnTheChart(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        return [.. report.RootElement.GetProperty("loads").EnumerateArray().Concat(Replicated(report.RootElement))
            .SelectMany(load => (string[])[
            LoadLabel.Of(load.GetProperty("name").GetString()!),
            string.Create(CultureInfo.InvariantCulture, $"{load.GetProperty("ratio").GetDouble():F2}")])];
    }

    private static JsonElement[] Replicated(JsonElement root) =>
        root.TryGetProperty("replicated", out JsonElement loads) ? [.. loads.EnumerateArray()] : [];

    private static double Rate(JsonElement load, string target) =>
        Medians.Of(load.GetProperty(target).EnumerateArray().Select(round => round.GetDouble()));

    private static double Median(JsonElement load, string target, string figure = "PerSecond") =>
        Medians.Of(load.GetProperty(target).EnumerateArray().Select(round => round.GetProperty(figure).GetDouble()));
}
