using System.Globalization;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Modules.Sharding;
using Redis.Server.Tests.Releases;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests;

/// <summary>The simulator of the whole server, outside the test runner.</summary>
internal static class Program
{
    public static int Main(string[] arguments)
    {
        switch (arguments)
        {
            case ["simulate", string length, .. string[] rest] when rest.Length <= 2:
                int first = rest.Length > 0 ? Number(rest[0]) : Random.Shared.Next(1_000_000_000);
                int mostFailures = rest.Length > 1 ? Number(rest[1]) : 1;
                return ServerSoak.Run(first, SoakLength.Parse(length), mostFailures, Console.Out) ? 0 : 1;
            case ["simulate-proxy", string length, string seed, string failures]:
                const int step = ServerScheduleGenerator.ProxySeedStep;
                int start = Math.Max(Number(seed) / step * step, ServerScheduleGenerator.FirstProxySeed);
                return ServerSoak.Run(start, SoakLength.Parse(length), Number(failures), Console.Out, step) ? 0 : 1;
            case ["simulate-groups", string length, string seed]:
                return ShardedScheduleTests.Soak(Number(seed), SoakLength.Parse(length), Console.Out) ? 0 : 1;
            case ["generate-logs", string length, string seed]:
                return GeneratedLogProperties.Soak(Number(seed), SoakLength.Parse(length), Console.Out) ? 0 : 1;
            case ["simulate-access", string length, string seed]:
                return AccessRun.Soak(Number(seed), SoakLength.Parse(length), Console.Out) ? 0 : 1;
            case ["print", string seed]:
                Console.WriteLine(ScheduleOf(seed));
                return 0;
            case ["shrink", string source]:
                Console.WriteLine(ServerSoak.Shrink(ScheduleOf(source)));
                return 0;
            case ["replay", string source]:
                return ServerSoak.Replay(ScheduleOf(source), Console.Out) ? 0 : 1;
            case ["replay-groups", string file]:
                SimulationException? failure =
                    ShardedScheduleTests.FailureOf(ShardedSchedule.Parse(File.ReadAllText(file)), Console.WriteLine);
                Console.WriteLine(failure is null ? "holds" : $"FAILS: {failure}");
                return failure is null ? 0 : 1;
            case ["build-release", string commit]:
                Console.WriteLine(ReleaseBuild.ServerAsync(commit).GetAwaiter().GetResult());
                return 0;
            default:
                Console.Error.WriteLine(
                    "usage: simulate LENGTH [FIRST-SEED [FAILURES]] | print SEED | shrink SEED|FILE | replay SEED|FILE"
                    + " | simulate-groups LENGTH FIRST-SEED | replay-groups FILE | build-release COMMIT"
                    + " | generate-logs LENGTH FIRST-SEED | simulate-access LENGTH FIRST-SEED"
                    + " | simulate-proxy LENGTH FIRST-SEED FAILURES"
                    + "\nLENGTH is SECONDS, or SECONDS,SEEDS for a minimum number of seeds");
                return 2;
        }
    }

    private static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    private static ServerSchedule ScheduleOf(string source) =>
        int.TryParse(source, CultureInfo.InvariantCulture, out int seed)
        ? ServerScheduleGenerator.Generate(seed) : ServerSchedule.Parse(StoredSchedules.Read(source));
}
