namespace Benchmarks.Growth;

/// <summary>The medians at one parameter value: requests per second, and p99 latency in milliseconds.</summary>
internal sealed record GrowthPoint(string Command, int Value, double Yardstick, double Cluster, double YardstickP99,
    double ClusterP99);
