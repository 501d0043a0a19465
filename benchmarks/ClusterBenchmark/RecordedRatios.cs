using System.Text.Json;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// Ratios of an earlier run. Machines differ and are noisy, so only a drop below 60 % counts as a regression.
/// </summary>
internal sealed class RecordedRatios
{
    private const double Collapse = 0.6;

    private readonly IReadOnlyList<RecordedRatio> _ratios;
    private readonly IReadOnlyList<RecordedRatio> _replicated;
    private readonly IReadOnlyList<RecordedRatio> _redisRaft = [];
    private readonly string? _release;
    private readonly string? _redisRaftRelease;

    private RecordedRatios(JsonElement report)
    {
        _release = report.GetProperty("circumstances").GetProperty("version").GetString();
        _ratios = RatiosIn(report.GetProperty("loads"));
        _replicated = report.TryGetProperty("replicated", out JsonElement loads) ? RatiosIn(loads) : [];
        if (report.TryGetProperty("redisRaft", out JsonElement peer) && peer.ValueKind == JsonValueKind.Object)
        {
            _redisRaft = RatiosIn(peer.GetProperty("loads"));
            _redisRaftRelease = peer.GetProperty("release").GetString();
        }
    }

    /// <summary>Reads what <see cref="Report.Write"/> wrote.</summary>
    public static RecordedRatios Read(string path)
    {
        using JsonDocument report = JsonDocument.Parse(File.ReadAllText(path));
        return new RecordedRatios(report.RootElement);
    }

    public string Chart() => RatioChart.Draw(
        ($"Release {_redisRaftRelease} against three nodes of RedisRaft", Published(_redisRaft)),
        ($"Release {_release} against a Redis with two replicas, appendfsync always and WAIT 1", _replicated),
        ($"Release {_release} against one Redis with appendfsync always and no replica", Published(_ratios)));

    /// <summary>Whether a load reached less than 60 % of what is recorded for it.</summary>
    public bool IsFarBelow(Measurement m) =>
        _ratios.FirstOrDefault(r => r.Load == m.Load.Name) is { } recorded && m.Ratio < recorded.Ratio * Collapse;

    private static RecordedRatio[] Published(IEnumerable<RecordedRatio> ratios) =>
        [.. ratios.Where(ratio => Load.Published.Any(load => load.Name == ratio.Load))];

    private static RecordedRatio[] RatiosIn(JsonElement loads) => [.. loads.EnumerateArray().Select(load =>
        new RecordedRatio(load.GetProperty("name").GetString()!, load.GetProperty("ratio").GetDouble()))];
}
