using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>The results of one load, by target and round.</summary>
internal sealed class Measurement(Load load)
{
    private readonly List<Figures>[] _rounds =
        [.. Enumerable.Range(0, Targets.Replicated + 1).Select(_ => new List<Figures>())];

    public Load Load { get; } = load;

    /// <summary>The cluster's median throughput as a fraction of redis-server's.</summary>
    public double Ratio => PerSecond(Targets.Cluster) / PerSecond(Targets.Yardstick);

    /// <summary>The baseline build's throughput as a fraction of redis-server's, or null.</summary>
    public double? BaselineRatio =>
        _rounds[Targets.Baseline].Count > 0 ? PerSecond(Targets.Baseline) / PerSecond(Targets.Yardstick) : null;

    /// <summary>The cluster's throughput as a multiple of RedisRaft's, or null.</summary>
    public double? RedisRaftRatio =>
        _rounds[Targets.RedisRaft].Count > 0 ? PerSecond(Targets.Cluster) / PerSecond(Targets.RedisRaft) : null;

    /// <summary>The leader's processor time per request as a multiple of redis-server's, or null.</summary>
    public double? CpuRatio => CpuMicroseconds(Targets.Cluster) / CpuMicroseconds(Targets.Yardstick);

    public IReadOnlyList<Figures> Rounds(int target) => _rounds[target];

    public void Add(int target, Figures figures) => _rounds[target].Add(figures);

    public double PerSecond(int target) => Medians.Of(_rounds[target].Select(f => f.PerSecond));

    public double P99(int target) => Medians.Of(_rounds[target].Select(f => f.P99));

    public double? CpuMicroseconds(int target) =>
        _rounds[target].Select(f => f.CpuMicroseconds).OfType<double>().ToArray() is { Length: > 0 } measured
            ? Medians.Of(measured) : null;
}
