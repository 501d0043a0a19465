namespace Benchmarks.ClusterBenchmark;

/// <summary>The result of one run: requests per second, and p50 and p99 latency in milliseconds.</summary>
internal sealed record Figures(double PerSecond, double P50, double P99)
{
    /// <summary>The processor time per request of the process that answered; null if it was not measured.</summary>
    public double? CpuMicroseconds { get; init; }
}
