using Benchmarks.LibraryBenchmark;
using Benchmarks.LibraryBenchmark.Records;
using Benchmarks.Measuring;

// Compares RaftNode with other .NET Raft libraries, and the store with PostgreSQL; "node ..." is one of the processes
// that it starts. Linux only.
if (args is ["node", .. string[] node])
{
    bool isBaseline = node[0].EndsWith(Baseline.Suffix, StringComparison.Ordinal);
    return await (isBaseline ? Baseline.RunAsync(node) : NodeProcess.RunAsync(node));
}

try
{
    return args switch
    {
        ["store-data"] => Run(args[0], StoreData.RunAsync),
        ["index-fill"] => Run(args[0], IndexFill.RunAsync),
        ["idle-worker"] => Run(args[0], IdleWorker.RunAsync),
        ["store-growth", string text] when int.TryParse(text, out int millions) && millions > 0 =>
            Run(args[0], directory => StoreGrowth.RunAsync(directory, millions)),
        ["typed-snapshot"] => Scratch.Use(args[0], directory => TypedSnapshot.Run(directory, megabytes: 100)),
        _ => Compare(Plan.Parse(args)),
    };
}
catch (Exception exception) when (exception is ArgumentException or TimeoutException or InvalidDataException)
{
    Console.Error.WriteLine(exception.Message);
    return 1;
}

static int Compare(Plan plan) => Run("library-benchmark", directory => plan switch
{
    { Postgres: { } programs } => RecordsComparison.RunAsync(plan, programs, directory),
    { Verifies: true } => SyncCheck.RunAsync(plan, directory),
    _ => Comparison.RunAsync(plan, directory),
});

static int Run(string name, Func<string, Task<int>> benchmark) =>
    Scratch.Use(name, directory => benchmark(directory).GetAwaiter().GetResult());
