using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Benchmarks.Measuring;

namespace Redis.Server.Tests.Documents;

/// <summary>
/// Generates the ClusterBenchmark results in docs/performance.md from the figures of a run, which are their only
/// source.
/// </summary>
internal static partial class ClusterFigures
{
    public const string Begin = "<!-- From cluster-benchmark.json, by the tests with REWRITE_DOCS=1. -->";
    public const string End = "<!-- So far from cluster-benchmark.json. -->";

    public static string Make(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        JsonElement circumstances = report.RootElement.GetProperty("circumstances");
        StringBuilder text = new();
        text.Append(CultureInfo.InvariantCulture, $"""
            {Begin}
            Medians of {report.RootElement.GetProperty("rounds").GetInt32()} interleaved rounds, {circumstances.GetProperty("cores").GetInt32()} cores, {circumstances.GetProperty("os").GetString()}, {circumstances.GetProperty("runtime").GetString()}, {circumstances.GetProperty("time").GetString()![..10]}:

            | load | one redis-server, requests/s | three nodes, requests/s | ratio | ratio to a minimal replication loop | three etcd nodes, requests/s |
            |---|---|---|---|---|---|

            """);
        foreach (JsonElement load in report.RootElement.GetProperty("loads").EnumerateArray())
        {
            string share = load.GetProperty("shareOfLimit") is { ValueKind: JsonValueKind.Number } number
                ? number.GetDouble().ToString("F2", CultureInfo.InvariantCulture) : "";
            string etcd = load.GetProperty("etcd").GetArrayLength() > 0
                ? Median(load, "etcd").ToString("N0", CultureInfo.InvariantCulture) : "";
            text.Append(CultureInfo.InvariantCulture,
                $"| {Words(load.GetProperty("name").GetString()!)} | {Median(load, "yardstick"):N0} | {Median(load, "cluster"):N0} | {load.GetProperty("ratio").GetDouble():F2} | {share} | {etcd} |\n");
        }

        return text.Append(End).ToString();
    }

    /// <summary>The chart's label for each load.</summary>
    public static IEnumerable<string> OnTheChart(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        return [.. report.RootElement.GetProperty("loads").EnumerateArray()
            .Where(load => load.GetProperty("goal").ValueKind == JsonValueKind.Number).SelectMany(load => (string[])[
            load.GetProperty("name").GetString()!,
            string.Create(CultureInfo.InvariantCulture, $"{load.GetProperty("ratio").GetDouble():F2}")])];
    }

    private static double Median(JsonElement load, string target) =>
        Medians.Of(load.GetProperty(target).EnumerateArray()
            .Select(round => round.GetProperty("PerSecond").GetDouble()));

    /// <summary>Turns "SET c=50 P=16" into a readable label.</summary>
    private static string Words(string name) => Name().Replace(name, match =>
        $"{match.Groups[1].Value}, {match.Groups[2].Value} client{(match.Groups[2].Value == "1" ? "" : "s")}{(match.Groups[3].Value == "1" ? "" : $", {match.Groups[3].Value} pipelined")}");

    [GeneratedRegex(@"^(\w+) c=(\d+) P=(\d+)")]
    private static partial Regex Name();
}
