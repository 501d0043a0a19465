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
        JsonElement[] loads = [.. root.GetProperty("loads").EnumerateArray()];
        StringBuilder text = new();
        text.Append(CultureInfo.InvariantCulture, $"""
            {Begin}
            Medians of {root.GetProperty("rounds").GetInt32()} interleaved rounds, Redis {root.GetProperty("redis").GetString()}, {circumstances.GetProperty("cores").GetInt32()} cores, {circumstances.GetProperty("os").GetString()}, {circumstances.GetProperty("runtime").GetString()}, {circumstances.GetProperty("time").GetString()![..10]}:

            """);
        JsonElement redisRaft = root.GetProperty("redisRaft");
        Table($"load | release {redisRaft.GetProperty("release").GetString()}, as a multiple of RedisRaft's rate",
            redisRaft.GetProperty("loads").EnumerateArray(), load => $"{Label(load)} | {Ratio(load):0.0#}");
        Table("load | Redis with two replicas, requests/s | three nodes, requests/s | ratio", Replicated(root),
            load => $"{Label(load)} | {Rate(load, "redis"):N0} | {Rate(load, "cluster"):N0} | {Ratio(load):F2}");
        Table("load | etcd, requests/s | three nodes, requests/s | ratio",
            loads.Where(load => load.GetProperty("etcd").GetArrayLength() > 0),
            load => $"{Label(load)} | {Median(load, "etcd"):N0} | {Median(load, "cluster"):N0} | {Median(load, "cluster") / Median(load, "etcd"):F1}");
        Table("load | one redis-server, requests/s | three nodes, requests/s | ratio", loads,
            load => $"{Label(load)} | {Median(load, "yardstick"):N0} | {Median(load, "cluster"):N0} | {Ratio(load):F2}");
        Table("CPU time per request | redis-server, µs | leader, µs | ratio", loads,
            load => $"{Label(load)} | {Cpu(load, "yardstick"):F1} | {Cpu(load, "cluster"):F1} | {Cpu(load, "cluster") / Cpu(load, "yardstick"):F2}");
        Table("load at a fixed rate | server | p50, ms | p99, ms | p99.9, ms",
            root.GetProperty("openLoop").EnumerateArray().Where(row => ServerOf(row) is not null),
            row => $"{Number(row, "Rate"):N0} {row.GetProperty("Command").GetString()}s a second{(row.GetProperty("DuringSnapshot").GetBoolean() ? ", with a snapshot" : "")} | {ServerOf(row)} | {Number(row, "P50"):F1} | {Number(row, "P99"):F1} | {Number(row, "P999"):F1}");
        return text.Append(End).ToString();

        void Table(string headings, IEnumerable<JsonElement> rows, Func<JsonElement, FormattableString> cells)
        {
            string body = string.Concat(rows.Select(row => $"| {FormattableString.Invariant(cells(row))} |\n"));
            string rule = string.Concat(Enumerable.Repeat("|---", headings.Split('|').Length));
            text.Append(body.Length == 0 ? "" : $"\n| {headings} |\n{rule}|\n{body}");
        }
    }

    /// <summary>The chart's label for each load.</summary>
    public static IEnumerable<string> OnTheChart(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        return [.. report.RootElement.GetProperty("loads").EnumerateArray().Concat(Replicated(report.RootElement))
            .Concat(report.RootElement.GetProperty("redisRaft").GetProperty("loads").EnumerateArray())
            .SelectMany(load => (string[])[Label(load), Ratio(load).ToString("F2", CultureInfo.InvariantCulture)])];
    }

    private static string Label(JsonElement load) => LoadLabel.Of(load.GetProperty("name").GetString()!);

    private static double Number(JsonElement row, string name) => row.GetProperty(name).GetDouble();

    private static double Ratio(JsonElement load) => Number(load, "ratio");

    private static double Cpu(JsonElement load, string target) => Median(load, target, "CpuMicroseconds");

    private static string? ServerOf(JsonElement row) => row.GetProperty("Target").GetString() switch
    {
        "cluster" => "three nodes",
        "replicated" => "Redis with two replicas",
        "redisraft" => "RedisRaft",
        "yardstick" => "one redis-server",
        _ => null,
    };

    private static JsonElement[] Replicated(JsonElement root) =>
        root.TryGetProperty("replicated", out JsonElement loads) ? [.. loads.EnumerateArray()] : [];

    private static double Rate(JsonElement load, string target) =>
        Medians.Of(load.GetProperty(target).EnumerateArray().Select(round => round.GetDouble()));

    private static double Median(JsonElement load, string target, string figure = "PerSecond") =>
        Medians.Of(load.GetProperty(target).EnumerateArray().Select(round => round.GetProperty(figure).GetDouble()));
}
