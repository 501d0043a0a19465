using System.Globalization;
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
        return $"{Begin}\n{Circumstances(root)}\n"
            + AgainstReplicatedRedis(root)
            + AgainstOneRedis(root)
            + AgainstEtcd(root)
            + Latency(root)
            + End;
    }

    /// <summary>The chart's label for each load.</summary>
    public static IEnumerable<string> OnTheChart(string json)
    {
        using JsonDocument report = JsonDocument.Parse(json);
        JsonElement root = report.RootElement;
        return [.. Loads(root).Concat(Replicated(root)).Concat(Loads(root.GetProperty("redisRaft")))
            .SelectMany(load => (string[])[Label(load), Ratio(load)])];
    }

    private static string Circumstances(JsonElement root)
    {
        JsonElement run = root.GetProperty("circumstances");
        return $"""
            The next comparisons are of release {Text(run, "version")},
            measured on {Text(run, "time")[..10]} with {Text(run, "cores")} cores, {Text(run, "os")},
            {Text(run, "runtime")} and Redis {Text(root, "redis")}.
            Rates are the medians of {Text(root, "rounds")} interleaved rounds.
            """;
    }

    private static string AgainstReplicatedRedis(JsonElement root) => Section("Against Redis with two replicas",
        """
        All three Redis servers sync, and each SET is followed by `WAIT 1`. That promises less, because a failover may
        still lose the write. redis-benchmark cannot send this pair of commands, so the benchmark's own client sends the
        load to both systems (`--replicated`).
        """,
        ["load", "rate, as a multiple of the replicated Redis's"],
        Replicated(root).Select(load => Row(Label(load), Ratio(load))));

    private static string AgainstOneRedis(JsonElement root) => Section("Against one Redis",
        """
        This Redis syncs every write, and has no replica. It has the cores and the disk that three nodes share.
        The latencies are those of the three nodes. The last column is the leader's processor time for a request, as a
        multiple of Redis's.
        """,
        ["load", "one redis-server, requests/s", "three nodes, requests/s", "ratio", "p50, ms", "p99, ms", "CPU"],
        Loads(root).Select(load => Row(Label(load), Rate(load, "yardstick"), Rate(load, "cluster"), Ratio(load),
            Hundredths(Median(load, "cluster", "P50")), Hundredths(Median(load, "cluster", "P99")),
            RatioLabel.OfCost(Cpu(load, "cluster") / Cpu(load, "yardstick")))));

    private static string AgainstEtcd(JsonElement root) => Section("Against etcd",
        """
        etcd 3.4.16 also has three nodes (`--etcd`). The benchmark's own client sends it `Put` and linearizable `Range`
        calls over gRPC. That client takes up to 65 % of a core, so etcd would do better with its clients on another
        machine.
        """,
        ["load", "etcd, requests/s", "rate of three nodes, as a multiple of etcd's"],
        Loads(root).Where(IsComparableWithEtcd).Select(load => Row(Label(load), Rate(load, "etcd"),
            RatioLabel.OfRate(Median(load, "cluster") / Median(load, "etcd")))));

    /// <summary>With pipelining, the benchmark's client starves etcd of processor time.</summary>
    private static bool IsComparableWithEtcd(JsonElement load) =>
        load.GetProperty("etcd").GetArrayLength() > 0 && Text(load, "name").Split(' ').Contains("P=1");

    private static string Latency(JsonElement root) => Section("Latency at a fixed rate",
        """
        All servers get the same rate, and latency counts from when a request was due (`--open-loop`). In the rows with
        a snapshot, a million keys are stored, and all three nodes take a snapshot, or each Redis rewrites its file.
        """,
        ["load", "server", "p50, ms", "p99, ms", "p99.9, ms"],
        root.GetProperty("openLoop").EnumerateArray().Where(row => ServerOf(row) is not null).Select(LatencyRow));

    private static string LatencyRow(JsonElement row)
    {
        string load = $"{Whole(Number(row, "Rate"))} {Text(row, "Command")}s a second";
        if (row.GetProperty("DuringSnapshot").GetBoolean())
            load += ", with a snapshot";
        return Row(
            load, ServerOf(row)!, Tenths(Number(row, "P50")), Tenths(Number(row, "P99")), Tenths(Number(row, "P999")));
    }

    /// <summary>A comparison with its heading and method, or nothing if the run has not measured it.</summary>
    private static string Section(string heading, string method, string[] columns, IEnumerable<string> rows)
    {
        string body = string.Concat(rows);
        if (body.Length == 0)
            return "";
        string rule = string.Concat(Enumerable.Repeat("|---", columns.Length));
        return $"\n### {heading}\n\n{method}\n\n{Row(columns)}{rule}|\n{body}";
    }

    private static string Row(params string[] cells) => $"| {string.Join(" | ", cells)} |\n";

    private static string Whole(double value) => value.ToString("N0", CultureInfo.InvariantCulture);

    private static string Tenths(double value) => value.ToString("F1", CultureInfo.InvariantCulture);

    private static string Hundredths(double value) => value.ToString("F2", CultureInfo.InvariantCulture);

    private static string Text(JsonElement row, string name) => row.GetProperty(name).ToString();

    private static JsonElement[] Loads(JsonElement run) => [.. run.GetProperty("loads").EnumerateArray()];

    private static string Label(JsonElement load) => LoadLabel.Of(load.GetProperty("name").GetString()!);

    private static double Number(JsonElement row, string name) => row.GetProperty(name).GetDouble();

    private static string Ratio(JsonElement load) => RatioLabel.OfRate(Number(load, "ratio"));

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

    private static string Rate(JsonElement load, string target) => Whole(Median(load, target));

    private static double Median(JsonElement load, string target, string figure = "PerSecond") =>
        Medians.Of(load.GetProperty(target).EnumerateArray().Select(round => round.GetProperty(figure).GetDouble()));
}
