namespace Benchmarks.ClusterBenchmark;

/// <summary>A load's throughput as a fraction of redis-server's.</summary>
internal sealed record RecordedRatio(string Load, double Ratio);
