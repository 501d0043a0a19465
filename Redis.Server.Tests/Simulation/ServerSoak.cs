using System.Diagnostics;
using System.Globalization;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>Runs generated schedules seed after seed, and shrinks those that fail.</summary>
internal static class ServerSoak
{
    private const int ShrinkRuns = 400;

    /// <summary>
    /// Runs seeds on one thread until the time is up or so many have failed. Returns how many failed.
    /// </summary>
    public static int Run(int firstSeed, TimeSpan duration, int mostFailures, TextWriter output)
    {
        Stopwatch watch = Stopwatch.StartNew();
        TimeSpan before = Environment.CpuUsage.TotalTime;
        (int seed, int failures, long requests) = (firstSeed, 0, 0);
        for (; watch.Elapsed < duration && failures < mostFailures; seed++)
        {
            ServerSchedule schedule = ServerScheduleGenerator.Generate(seed);
            RunResult result = GeneratedRun.Run(schedule);
            requests += result.Requests;
            if (result.Failure is { } failure)
            {
                failures++;
                output.WriteLine($"seed {seed} ({schedule.Features}) FAILS after "
                    + $"{watch.Elapsed.TotalSeconds:0} s: {failure.Message}");
            }
        }

        double seconds = (Environment.CpuUsage.TotalTime - before).TotalSeconds;
        output.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{seed - firstSeed} seeds from {firstSeed}, {failures} failed; {requests} requests in {seconds:0.0} s of processor time, {requests / seconds:0} a second"));
        output.WriteLine(ExemptionCounts.Report(typeof(Exemptions)));
        return failures;
    }

    /// <summary>The shortest schedule found that breaks the same rule; the schedule itself if it breaks none.</summary>
    public static ServerSchedule Shrink(ServerSchedule schedule) => GeneratedRun.Run(schedule).Failure is { } failure
        ? schedule.Shrink(shorter => GeneratedRun.Run(shorter).Failure?.Rule == failure.Rule, ShrinkRuns) : schedule;

    /// <summary>Runs a schedule, and prints all that happens. Returns whether every rule held.</summary>
    public static bool Replay(ServerSchedule schedule, TextWriter output)
    {
        SimulationException? failure = GeneratedRun.Run(schedule, output.WriteLine).Failure;
        output.WriteLine(failure is null ? "holds" : $"FAILS: {failure}");
        return failure is null;
    }
}
