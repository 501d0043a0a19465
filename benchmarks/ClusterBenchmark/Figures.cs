namespace Benchmarks.ClusterBenchmark;

/// <summary>The result of one run: requests per second, and p50 and p99 latency in milliseconds.</summary>
internal sealed record Figures(double PerSecond, double P50, double P99);
