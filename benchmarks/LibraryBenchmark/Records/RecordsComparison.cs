using System.Diagnostics;
using System.Globalization;
using System.Runtime;
using Benchmarks.Measuring;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>
/// Measures the store and PostgreSQL in interleaved rounds, and prints each row of a Markdown table when it is known.
/// The store's callers run in its leader's process, and those of PostgreSQL in this one.
/// </summary>
internal sealed class RecordsComparison(Plan plan, Cluster store, PostgresRecords postgres)
{
    private const int MaxWarmUps = 40;

    // Reads come first, while both systems have the same rows.
    private static readonly Load[] Loads =
    [
        new(64, 0, Work.Get), new(64, 0, Work.LookUp), new(1, 0, Work.LookUp), new(64, 0, Work.Page),
        new(64, 0, Work.Transfer), new(1, 0, Work.Transfer), new(64, 0, Work.Job), new(1, 0, Work.Job),
        new(64, 0, Work.Insert), new(1, 0, Work.Insert),
    ];

    private static readonly int[] PoolSizes = [8, 16, 32, 64];

    private int TrialMilliseconds => plan.Milliseconds / 2;

    /// <exception cref="InvalidDataException">A call has failed, or a system has given a wrong result.</exception>
    public static async Task<int> RunAsync(Plan plan, string programs, string directory)
    {
        using Cluster store = new(StoreRecords.Name, directory);
        using PostgresCluster servers = new(programs, directory);
        servers.Start();
        PostgresRecords postgres = new(servers.Port);
        string version = await postgres.CreateAsync();
        int leader = await store.LeaderAsync();
        await store.RequestAsync<bool>(leader, "create");

        RecordsComparison comparison = new(plan, store, postgres);
        List<string> table = [];
        Print($"| load | store, calls/s | PostgreSQL {version}, calls/s | its pool | ratio | p99, ms | its p99, ms |");
        Print("|---|---|---|---|---|---|---|");
        foreach (Load load in Loads.Where(load => plan.Only.Split('|').Any(load.Name.Contains)))
            Print(await comparison.MeasureAsync(leader, load));

        string differences = await store.RequestAsync<string>(leader, "check") + await postgres.CheckAsync();
        if (differences.Length > 0)
            throw new InvalidDataException(differences);

        Print($"\nMedians (and ranges) of {plan.Rounds} rounds on {Environment.ProcessorCount} processors. "
            + "Both systems hold exactly what they have acknowledged.");
        if (plan.Output is { } file)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(file))!);
            await File.WriteAllLinesAsync(file, table);
        }

        return 0;

        void Print(string line)
        {
            Console.WriteLine(line);
            table.Add(line);
        }
    }

    private static double Rate(LoadResult result) => result.Failures == 0 ? result.Answers / result.Seconds
        : throw new InvalidDataException($"{result.Failures} calls have failed: {result.Failure}");

    private static string Rates(List<LoadResult> rounds) => $"{Comparison.Format(Medians.Of(rounds.Select(Rate)))} "
        + $"({Comparison.Format(rounds.Min(Rate))} to {Comparison.Format(rounds.Max(Rate))})";

    private static string P99(List<LoadResult> rounds) => Comparison.Format(Medians.Of(rounds.Select(one => one.P99)));

    /// <summary>Waits up to 3 s for an idle machine, so that no system pays for the other's late work.</summary>
    private static async Task SettleAsync()
    {
        const int ticks = 10; // of 10 ms
        for (Stopwatch watch = Stopwatch.StartNew(); watch.Elapsed.TotalSeconds < 3;)
        {
            long before = IdleTicks();
            await Task.Delay(10 * ticks);
            if (IdleTicks() - before >= ticks * (Environment.ProcessorCount - 0.4))
                return;
        }

        static long IdleTicks() => long.Parse(
            File.ReadLines("/proc/stat").First().Split(' ', StringSplitOptions.RemoveEmptyEntries)[4],
            CultureInfo.InvariantCulture);
    }

    private async Task<string> MeasureAsync(int leader, Load load)
    {
        await WarmUpAsync(
            () => postgres.RunAsync(load, Math.Min(load.Callers, PoolSizes[0]), TrialMilliseconds),
            () => Task.FromResult(JitInfo.GetCompilationTime().TotalMilliseconds));
        int pool = await BestPoolAsync(load);
        await WarmUpAsync(
            () => store.RunAsync(leader, load, TrialMilliseconds),
            async () => (await store.UsageAsync()).CompilerMilliseconds);

        List<LoadResult> ours = [];
        List<LoadResult> theirs = [];
        for (int round = 0; round < plan.Rounds; round++)
        {
            await SettleAsync();
            ours.Add(await store.RunAsync(leader, load, plan.Milliseconds));
            await SettleAsync();
            theirs.Add(await postgres.RunAsync(load, pool, plan.Milliseconds));
        }

        if (await store.LeaderAsync() != leader)
            Console.Error.WriteLine("The store has elected another leader: do not trust the next row.");

        string ratio = Comparison.Format(Medians.Of(ours.Select(Rate)) / Medians.Of(theirs.Select(Rate)));
        return $"| {load.Name} | {Rates(ours)} | {Rates(theirs)} | {pool} | {ratio} | {P99(ours)} | {P99(theirs)} |";
    }

    /// <summary>Runs a load until the JIT compiler takes under a tenth of the time.</summary>
    private async Task WarmUpAsync(Func<Task<LoadResult>> run, Func<Task<double>> compilerMilliseconds)
    {
        for (int round = 0; round < MaxWarmUps; round++)
        {
            double before = await compilerMilliseconds();
            _ = Rate(await run());
            if (await compilerMilliseconds() - before < TrialMilliseconds / 10.0)
                return;
        }

        Console.Error.WriteLine("The JIT compiler is still at work in the next row.");
    }

    private async Task<int> BestPoolAsync(Load load)
    {
        if (load.Callers == 1)
            return 1;

        Dictionary<int, double> rates = [];
        foreach (int size in PoolSizes)
            rates[size] = Rate(await postgres.RunAsync(load, size, TrialMilliseconds));

        Console.Error.WriteLine($"{load.Name}, by the size of PostgreSQL's pool: "
            + string.Join(", ", rates.Select(trial => $"{trial.Key}: {trial.Value:0}")));
        return rates.MaxBy(trial => trial.Value).Key;
    }
}
