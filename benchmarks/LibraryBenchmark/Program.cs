using Benchmarks.LibraryBenchmark;
using Benchmarks.Measuring;

// Compares RaftNode with other .NET Raft libraries; "node ..." is one of the processes that it starts. Linux only.
if (args is ["node", .. string[] node])
{
    bool isBaseline = node[0].EndsWith(Baseline.Suffix, StringComparison.Ordinal);
    return await (isBaseline ? Baseline.RunAsync(node) : NodeProcess.RunAsync(node));
}

if (args is ["store-data"])
    return Scratch.Use("store-data", directory => StoreData.RunAsync(directory).GetAwaiter().GetResult());

if (args is ["typed-snapshot"])
    return Scratch.Use("typed-snapshot", directory => TypedSnapshot.Run(directory, megabytes: 100));

try
{
    Plan plan = Plan.Parse(args);
    return Scratch.Use("library-benchmark", directory =>
        (plan.Verifies ? SyncCheck.RunAsync(plan, directory) : Comparison.RunAsync(plan, directory))
        .GetAwaiter().GetResult());
}
catch (Exception exception) when (exception is ArgumentException or TimeoutException)
{
    Console.Error.WriteLine(exception.Message);
    return 1;
}
