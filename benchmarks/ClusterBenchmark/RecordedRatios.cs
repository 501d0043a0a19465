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

    private RecordedRatios(JsonElement report)
    {
        _ratios = RatiosIn(report.GetProperty("loads"));
        _replicated = report.TryGetProperty("replicated", out JsonElement loads) ? RatiosIn(loads) : [];
    }

    /// <summary>Reads what <see cref="Report.Write"/> wrote.</summary>
    public static RecordedRatios Read(string path)
    {
        using JsonDocument report = JsonDocument.Parse(File.ReadAllText(path));
        return new RecordedRatios(report.RootElement);
    }

    public string Chart() =>
        RatioChart.Draw([.. _ratios.Where(r => Load.Published.Any(load => load.Name == r.Load))], _replicated);

    /// <summary>Whether a load reached less than 60 % of what is recorded for it.</summary>
    public bool IsFarBelow(Measurement m) =>
        _ratios.FirstOrDefault(r => r.Load == m.Load.Name) is { } recorded && m.Ratio < recorded.Ratio * Collapse;

    private static RecordedRatio[] RatiosIn(JsonElement loads) => [.. loads.EnumerateArray().Select(load =>
        new RecordedRatio(load.GetProperty("name").GetString()!, load.GetProperty("ratio").GetDouble()))];
}
