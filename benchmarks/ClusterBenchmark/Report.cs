using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Configuration;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Writes the results as a table, as JSON and as a chart.</summary>
internal static class Report
{
    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true };

    public static void Print(IReadOnlyList<Measurement> measurements, TextWriter output)
    {
        output.WriteLine();
        output.WriteLine($"{"load",-20} {"redis/s",12} {"cluster/s",12} {"ratio",7}   p99 in ms and CPU in µs, redis and leader");
        foreach (Measurement m in measurements)
        {
            string baseline = m.BaselineRatio is { } ratio
                ? string.Create(CultureInfo.InvariantCulture, $"   baseline {ratio:F2}") : "";
            string etcd = m.Rounds(Targets.Etcd).Count > 0 ? $"   etcd {m.PerSecond(Targets.Etcd):N0}/s" : "";
            string redisRaft = m.RedisRaftRatio is { } multiple
                ? string.Create(CultureInfo.InvariantCulture, $"   {multiple:F2} times RedisRaft") : "";
            output.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{m.Load.Name,-20} {m.PerSecond(Targets.Yardstick),12:N0} {m.PerSecond(Targets.Cluster),12:N0} {m.Ratio,7:F2} ")
                + string.Create(CultureInfo.InvariantCulture,
                    $"{m.P99(Targets.Yardstick),8:F2} {m.P99(Targets.Cluster),8:F2} {m.CpuMicroseconds(Targets.Yardstick),8:F2} {m.CpuMicroseconds(Targets.Cluster),8:F2} {m.CpuRatio,5:F2}{baseline}{etcd}{redisRaft}"));
        }
    }

    public static void Write(BenchmarkPlan plan, IReadOnlyList<Measurement> measurements,
        IReadOnlyList<ReplicatedFigures> replicated, IReadOnlyList<OpenLoopFigures> openLoop,
        Dictionary<string, double> atFollower)
    {
        string path = Path.GetFullPath(plan.Output);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, Text(plan, measurements, replicated, openLoop, atFollower) + "\n");
        Draw(path);
    }

    /// <summary>Draws the chart from a run's JSON alone, so that the two cannot disagree.</summary>
    public static void Draw(string path) =>
        File.WriteAllText(Path.ChangeExtension(path, ".svg"), RecordedRatios.Read(path).Chart());

    private static string Text(BenchmarkPlan plan, IReadOnlyList<Measurement> measurements,
        IReadOnlyList<ReplicatedFigures> replicated, IReadOnlyList<OpenLoopFigures> openLoop,
        Dictionary<string, double> atFollower) =>
        JsonSerializer.Serialize(new
        {
            circumstances = BenchmarkEnvironment.Now(),
            redis = Yardstick.Version(),
            nodes = plan.Nodes,
            rounds = plan.Rounds,
            quick = plan.IsQuick,
            loads = measurements.Select(m => new
            {
                name = m.Load.Name,
                yardstick = m.Rounds(Targets.Yardstick),
                cluster = m.Rounds(Targets.Cluster),
                baseline = m.BaselineRatio is null ? null : m.Rounds(Targets.Baseline),
                etcd = m.Rounds(Targets.Etcd),
                ratio = Math.Round(m.Ratio, 3),
            }),
            replicated = replicated.Select(row => new
            {
                name = row.Name,
                redis = row.Redis,
                cluster = row.Cluster,
                ratio = row.Ratio,
                goal = row.Goal,
            }),
            redisRaft = RedisRaftFigures(plan, measurements, atFollower),
            openLoop,
        },
        Indented);

    /// <summary>Few machines have the module, so a run without it keeps the output file's earlier comparison.</summary>
    private static JsonNode? RedisRaftFigures(
        BenchmarkPlan plan, IReadOnlyList<Measurement> measurements, Dictionary<string, double> atFollower) =>
        plan.RedisRaft is not null
            ? JsonSerializer.SerializeToNode(new
            {
                release = ServerVersion.Text,
                loads = measurements.Select(
                    m => new { name = m.Load.Name, ratio = Math.Round(m.RedisRaftRatio!.Value, 3) }),
                atFollower = atFollower.Select(load => new { name = load.Key, ratio = load.Value }),
            })
            : File.Exists(plan.Output) ? JsonNode.Parse(File.ReadAllText(plan.Output))?["redisRaft"] : null;
}
