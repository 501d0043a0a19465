using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Diagnosers;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Running;
using Benchmarks;
using Benchmarks.BareLoop;
using Benchmarks.Budget;
using Benchmarks.ClusterBenchmark;
using Benchmarks.EmbeddedBenchmark;
using Benchmarks.Endurance;
using Benchmarks.Eviction;
using Benchmarks.Growth;
using Benchmarks.LargeData;
using Benchmarks.MemoryBenchmark;
using Benchmarks.RoundTrips;
using Benchmarks.StorageBenchmark;
using Benchmarks.StreamBenchmark;
using Benchmarks.Workloads;

// The first argument selects a benchmark: "cluster" (against redis-server), "budget" (cost per request), "growth"
// (scaling), "embedded" (RaftNode), "storage" (snapshots and restarts), "memory" (small values), "streams", "tokens"
// (RAFT.ONCE), "subscriptions", "endurance" (memory over an hour) or "sockets" (epoll against System.IO.Pipelines).
// "large-data" and "large-cluster" measure gigabytes of data in one node and in three, and "eviction" hit rates.
// "bystander" measures how long small requests wait while another client does something large.
// "round-trips" measures latency over delayed links, and "workloads" the processor time of applications' requests.
// "warm-up" compares the latency of scripts at a new node with their later latency.
// "allocations" runs the BenchmarkDotNet classes briefly, and compares their allocations with the recorded ones.
// "bare-loop" and "embedded-node" are child processes of "cluster" and "embedded". Anything else goes to
// BenchmarkDotNet (--filter '*Name*', --list flat).
try
{
    if (args is ["allocations", .. string[] options])
        return AllocationCheck.Run(options);
    if (args is ["cluster", .. string[] rest])
        return ClusterBenchmark.Run(rest);
    if (args is ["budget", .. string[] costs])
        return BudgetBenchmark.Run(costs);
    if (args is ["bystander", .. string[] work])
        return BystanderBenchmark.Run(work);
    if (args is ["embedded", .. string[] programs])
        return EmbeddedBenchmark.Run(programs);
    if (args is ["embedded-node", .. string[] program])
        return await EmbeddedNode.RunAsync(program);
    if (args is ["endurance", .. string[] hours])
        return EnduranceBenchmark.Run(hours);
    if (args is ["eviction", .. string[] policies])
        return EvictionBenchmark.Run(policies);
    if (args is ["growth", .. string[] curves])
        return GrowthBenchmark.Run(curves);
    if (args is ["large-cluster", .. string[] size])
        return LargeClusterBenchmark.Run(size);
    if (args is ["large-data", .. string[] rows])
        return LargeDataBenchmark.Run(rows);
    if (args is ["memory", .. string[] kinds])
        return MemoryBenchmark.Run(kinds);
    if (args is ["bare-loop", .. string[] node])
        return BareLoopNode.Run(node);
    if (args is ["round-trips", .. string[] links])
        return RoundTripBenchmark.Run(links);
    if (args is ["sockets", .. string[] paths])
        return SocketBenchmark.Run(paths);
    if (args is ["storage", .. string[] others])
        return StorageBenchmark.Run(others);
    if (args is ["streams", .. string[] entries])
        return StreamBenchmark.Run(entries);
    if (args is ["subscriptions", .. string[] rounds])
        return SubscriptionBenchmark.Run(rounds);
    if (args is ["tokens", .. string[] writes])
        return TokenBenchmark.Run(writes);
    if (args is ["warm-up", .. string[] nodes])
        return WarmUpBenchmark.Run(nodes);
    if (args is ["workloads", .. string[] loads])
        return WorkloadBenchmark.Run(loads);
}
catch (ArgumentException badOption)
{
    Console.Error.WriteLine(badOption.Message);
    return 1;
}

IConfig config = DefaultConfig.Instance.AddJob(Job.ShortRun.AsDefault()).AddDiagnoser(MemoryDiagnoser.Default);
return BenchmarkSwitcher.FromAssembly(typeof(Program).Assembly).Run(args, config)
    .Any(summary => summary.HasCriticalValidationErrors || summary.Reports.Any(report => !report.Success)) ? 1 : 0;
