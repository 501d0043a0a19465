namespace Benchmarks.ClusterBenchmark;

/// <summary>The p50, p99 and p99.9 latency in milliseconds at a fixed request rate.</summary>
internal sealed record OpenLoopFigures(string Command, bool DuringSnapshot, string Target, double Rate, double P50,
    double P99, double P999);
