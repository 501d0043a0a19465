using System.Diagnostics;
using System.Globalization;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>Runs generated schedules seed after seed, and shrinks those that fail.</summary>
internal static class ServerSoak
{
    private const int ShrinkRuns = 400;

    /// <summary>
    /// Runs seeds on all processors until the soak is over or so many have failed. The soak passes if none has failed,
    /// and at most one percent were late during a fault.
    /// </summary>
    public static bool Run(int firstSeed, SoakLength length, int mostFailures, TextWriter output, int step = 1)
    {
        Stopwatch watch = Stopwatch.StartNew();
        TimeSpan before = Environment.CpuUsage.TotalTime;
        (int seeds, int failures, int late, long requests) = (0, 0, 0, 0);
        Thread[] threads = [.. Enumerable.Range(0, Environment.ProcessorCount).Select(_ => new Thread(RunSeeds))];
        Array.ForEach(threads, thread => thread.Start());
        Array.ForEach(threads, thread => thread.Join());

        double seconds = (Environment.CpuUsage.TotalTime - before).TotalSeconds;
        output.WriteLine(ExemptionCounts.Report(typeof(Exemptions)));
        output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{seeds} seeds from {firstSeed}: {failures} failed, {late} were late during a fault (budget {Budget(seeds)}); {requests} requests in {seconds:0.0} s of processor time, {requests / seconds:0} a second"));
        return failures == 0 && late <= Budget(seeds);

        void RunSeeds()
        {
            while (!length.IsOver(watch.Elapsed, Volatile.Read(ref seeds))
                && Volatile.Read(ref failures) < mostFailures)
            {
                int seed = firstSeed + (step * (Interlocked.Increment(ref seeds) - 1));
                ServerSchedule schedule = ServerScheduleGenerator.Generate(seed);
                RunResult result = GeneratedRun.Run(schedule);
                Interlocked.Add(ref requests, result.Requests);
                if (result.Failure is not { } failure)
                    continue;

                Interlocked.Increment(ref result.IsOnlyLate ? ref late : ref failures);
                output.WriteLine($"seed {seed} ({schedule.Features}) {VerdictOf(result)} after "
                    + $"{watch.Elapsed.TotalSeconds:0} s: {failure.Message}");
            }
        }
    }

    /// <summary>The shortest schedule found that breaks the same rule; the schedule itself if it breaks none.</summary>
    public static ServerSchedule Shrink(ServerSchedule schedule) => GeneratedRun.Run(schedule).Failure is { } failure
        ? schedule.Shrink(shorter => GeneratedRun.Run(shorter).Failure?.Rule == failure.Rule, ShrinkRuns) : schedule;

    /// <summary>Runs a schedule, and prints all that happens. Returns whether every rule held.</summary>
    public static bool Replay(ServerSchedule schedule, TextWriter output)
    {
        RunResult result = GeneratedRun.Run(schedule, output.WriteLine);
        output.WriteLine(result.Failure is null ? "holds" : $"{VerdictOf(result)}: {result.Failure}");
        return result.Failure is null;
    }

    /// <summary>How many schedules may be late: one percent, and one in a soak of fewer than a hundred.</summary>
    private static int Budget(int seeds) => Math.Max(1, seeds / 100);

    private static string VerdictOf(RunResult result) => result.IsOnlyLate ? "is LATE" : "FAILS";
}
