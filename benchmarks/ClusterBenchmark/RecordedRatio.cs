namespace Benchmarks.ClusterBenchmark;

/// <summary>A load's throughput as a fraction of redis-server's, and its goal if it has one.</summary>
internal sealed record RecordedRatio(string Load, double Ratio, double? Goal);
