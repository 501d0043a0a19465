namespace Benchmarks.ClusterBenchmark;

/// <summary>The p50, p99 and p99.9 latency in milliseconds at a fixed request rate.</summary>
internal sealed record OpenLoopFigures(string Command, string Target, double Rate, double P50, double P99, double P999)
{
    public OpenLoopFigures(string command, string target, double rate, (double P50, double P99, double P999) within)
        : this(command, target, rate, within.P50, within.P99, within.P999)
    {
    }
}
