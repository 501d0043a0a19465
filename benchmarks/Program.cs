using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Diagnosers;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Running;
using BenchmarkDotNet.Toolchains.InProcess.Emit;
using Benchmarks;
using Benchmarks.ClientLibraries;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Endurance;
using Benchmarks.LargeData;
using Benchmarks.Limping;
using Benchmarks.MemoryBenchmark;
using Benchmarks.Proxy;
using Benchmarks.RoundTrips;
using Benchmarks.Workloads;

// The first argument selects one of the benchmarks in README.md. Anything else goes to BenchmarkDotNet
// (--filter '*Name*', --list flat).
try
{
    if (args is ["allocations", .. string[] options])
        return AllocationCheck.Run(options);
    if (args is ["client-libraries", .. string[] libraries])
        return ClientLibraryBenchmark.Run(libraries);
    if (args is ["cluster", .. string[] rest])
        return ClusterBenchmark.Run(rest);
    if (args is ["bystander", .. string[] work])
        return BystanderBenchmark.Run(work);
    if (args is ["density", .. string[] rows])
        return DensityBenchmark.Run(rows);
    if (args is ["endurance", .. string[] hours])
        return EnduranceBenchmark.Run(hours);
    if (args is ["first-seconds", .. string[] programs])
        return FirstSecondsBenchmark.Run(programs);
    if (args is ["idle", .. string[] window])
        return IdleBenchmark.Run(window);
    if (args is ["large-cluster", .. string[] size])
        return LargeClusterBenchmark.Run(size);
    if (args is ["leader-loss", .. string[] rounds])
        return LeaderLossBenchmark.Run(rounds);
    if (args is ["limping", .. string[] faults])
        return LimpingBenchmark.Run(faults);
    if (args is ["memory", .. string[] kinds])
        return MemoryBenchmark.Run(kinds);
    if (args is ["proxy", .. string[] forwarders])
        return ProxyBenchmark.Run(forwarders);
    if (args is ["round-trips", .. string[] links])
        return RoundTripBenchmark.Run(links);
    if (args is ["sockets", .. string[] paths])
        return SocketBenchmark.Run(paths);
    if (args is ["workloads", .. string[] loads])
        return WorkloadBenchmark.Run(loads);
}
catch (ArgumentException badOption)
{
    Console.Error.WriteLine(badOption.Message);
    return 1;
}

// BenchmarkDotNet 0.15 does not know .NET 11, so it cannot build a program of its own for each benchmark.
Job job = Job.ShortRun.WithToolchain(InProcessEmitToolchain.Instance).AsDefault();
IConfig config = DefaultConfig.Instance.AddJob(job).AddDiagnoser(MemoryDiagnoser.Default);
return BenchmarkSwitcher.FromAssembly(typeof(Program).Assembly).Run(args, config)
    .Any(summary => summary.HasCriticalValidationErrors || summary.Reports.Any(report => !report.Success)) ? 1 : 0;
