using System.Diagnostics;
using System.Text.Json;
using BenchmarkDotNet.Columns;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Diagnosers;
using BenchmarkDotNet.Exporters.Json;
using BenchmarkDotNet.Jobs;
using BenchmarkDotNet.Loggers;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;
using BenchmarkDotNet.Toolchains.InProcess.Emit;
using Benchmarks.Measuring;

namespace Benchmarks;

/// <summary>
/// Runs every BenchmarkDotNet class briefly, and fails if a benchmark crashes or allocates more than is recorded. Times
/// are reported, but never judged, because they depend on the machine.
/// </summary>
internal static class AllocationCheck
{
    private const string Recorded = "benchmarks/allocations.json";
    private const string Tiering = "DOTNET_TieredCompilation";
    private const int Calls = 32;

    // Allocations are counted for the whole process, so timers and the runtime may add this many bytes to all calls of
    // a benchmark together. With a thousand operations in a call, that is one byte for each.
    private const double Noise = 32_000;

    // Now and then they add more. They never subtract, so every benchmark is measured this often, and the least counts.
    private const int Measurements = 2;

    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true, NewLine = "\n" };

    /// <summary>Returns the exit code: 1 if a benchmark has crashed, allocates more, or has no record.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        (Plan plan, _) = PlanArguments.Read("allocations", new Plan(), arguments, static (plan, name, value) =>
            name switch
            {
                "--record" => plan with { Records = true },
                "--output" => plan with { Output = value() },
                _ => null,
            });

        // Optimized code allocates less, and with tiers it would depend on timing which code is measured.
        if (Environment.GetEnvironmentVariable(Tiering) != "0")
            return RunWithoutTiers(arguments);

        SortedDictionary<string, long> recorded = new(
            JsonSerializer.Deserialize<Dictionary<string, long>>(File.ReadAllText(Recorded))!, StringComparer.Ordinal);
        Directory.CreateDirectory(plan.Output);
        List<Row> rows = Measure(plan.Output);
        if (plan.Records && rows.TrueForAll(row => row.Bytes is not null))
        {
            recorded = new(rows.ToDictionary(row => row.Name, row => row.Bytes!.Value), StringComparer.Ordinal);
            File.WriteAllText(Recorded, JsonSerializer.Serialize(recorded, Indented) + "\n");
        }

        rows.AddRange([.. recorded.Keys.Except(rows.Select(row => row.Name)).Select(name => new Row(name))]);
        rows = rows.ConvertAll(row => row with { Recorded = recorded.TryGetValue(row.Name, out long b) ? b : null });
        int failed = rows.Count(row => row.Fault is not null);
        string table = string.Join('\n', [
            "| benchmark | ns per operation | bytes per operation | recorded | fault |", "|---|--:|--:|--:|---|",
            .. rows.Select(row => FormattableString.Invariant(
                $"| {row.Name} | {row.Nanoseconds:N1} | {row.Bytes} | {row.Recorded} | {row.Fault} |")),
            "", $"{failed} of {rows.Count} benchmarks failed.", ""]);
        File.WriteAllText(Path.Combine(plan.Output, "allocations.md"), table);
        Console.Write(table);
        if (failed > 0)
            Console.WriteLine($"The log is in {plan.Output}. After an intended change, run this with --record.");

        return failed == 0 ? 0 : 1;
    }

    private static int RunWithoutTiers(IReadOnlyList<string> arguments)
    {
        string program = Path.ChangeExtension(
            typeof(AllocationCheck).Assembly.Location, OperatingSystem.IsWindows() ? "exe" : null);
        using Process child = Process.Start(
            new ProcessStartInfo(program, ["allocations", .. arguments]) { Environment = { [Tiering] = "0" } })!;
        if (child.WaitForExit(TimeSpan.FromMinutes(10)))
            return child.ExitCode == 0 ? 0 : 1;

        child.Kill();
        Console.Error.WriteLine("The benchmarks have not ended within ten minutes.");
        return 1;
    }

    private static List<Row> Measure(string output)
    {
        // The number of calls is fixed, so that occasional allocations, as for a table that grows, are the same on
        // every machine.
        Job job = Job.Default.WithToolchain(new InProcessEmitToolchain(TimeSpan.FromMinutes(1), logOutput: true))
            .WithUnrollFactor(1).WithInvocationCount(Calls).WithWarmupCount(1).WithIterationCount(3)
            .WithEvaluateOverhead(false).WithGcForce(false);
        IConfig config = ManualConfig.CreateEmpty().AddJob(job).AddDiagnoser(MemoryDiagnoser.Default)
            .AddColumnProvider(DefaultColumnProviders.Instance)
            .AddExporter(JsonExporter.Brief).AddLogger(NullLogger.Instance).WithArtifactsPath(output);
        BenchmarkRunInfo[] classes = [.. typeof(AllocationCheck).Assembly.GetExportedTypes()
            .Select(type => BenchmarkConverter.TypeToBenchmarks(type, config))
            .Where(info => info.BenchmarksCases.Length > 0)];

        // One class at a time, because BenchmarkDotNet runs nothing if any class is invalid.
        return [.. classes.SelectMany(info =>
        {
            Summary[] summaries = [.. Enumerable.Range(0, Measurements).Select(_ => BenchmarkRunner.Run(info))];

            // A crash in any of them counts.
            return info.BenchmarksCases.Select(one => summaries
                .Select(summary => ToRow(one, summary.HasReport(one) ? summary[one] : null))
                .MinBy(row => row.Bytes ?? -1)!);
        })];
    }

    private static Row ToRow(BenchmarkCase one, BenchmarkReport? report)
    {
        Row row = new(string.Join(' ', [
            $"{one.Descriptor.Type.Name}.{one.Descriptor.WorkloadMethod.Name}",
            .. one.Parameters.Items.Select(parameter => $"{parameter.Name}={parameter.Value}")]));
        return report is not { Success: true, ResultStatistics: { } times } ? row : row with
        {
            Nanoseconds = times.Median,
            Bytes = report.GcStats.GetBytesAllocatedPerOperation(one),
            Tolerance = Noise / (Calls * one.Descriptor.OperationsPerInvoke),
        };
    }

    private sealed record Plan(bool Records = false, string Output = "artifacts/benchmarks");

    private sealed record Row(string Name, double? Nanoseconds = null, long? Bytes = null, long? Recorded = null)
    {
        public double Tolerance { get; init; }

        public string? Fault => Bytes is null ? "**crashed, or did not run**"
            : Recorded is null ? "**not recorded**"
            : Bytes > Recorded + Tolerance ? "**allocates more**" : null;
    }
}
