using Raft.Core.Tests.Planted;
using Raft.Core.Tests.Soaking;

namespace Raft.Core.Tests;

/// <summary>The simulator outside the test runner: soak it, run one seed, replay a schedule.</summary>
internal static class Program
{
    public static int Main(string[] arguments) => arguments switch
    {
        ["soak", string minutes] => Soak.Run(Minutes(minutes) * 0.75, Environment.TickCount) is > 0 and int failed
            ? failed : NodeSoak.Run(Minutes(minutes) * 0.25, Environment.TickCount),
        ["seeds", string first, string count] => Soak.RunSeeds(Number(first), Number(count)),
        ["find-seed", string first, string count] => Soak.FindSeed(Number(first), Number(count)),
        ["nodes", string first, string count] => NodeSoak.RunSeeds(Number(first), Number(count)),
        ["node", string seed] => Show(NodeWorld.Play(NodeWorldSettings.Draw(Number(seed)), Console.Out)),
        ["stores", string first, string count] => NodeSoak.RunStoreSeeds(Number(first), Number(count)),
        ["store", string seed] => Show(StoreWorld.Play(Number(seed), Console.Out)),
        ["jobs", string seed] => Show(JobWorld.Play(Number(seed), Console.Out)),
        ["show", string seed] => Replay(ScheduleGenerator.Generate(Number(seed))),
        ["replay", string file] => Replay(Schedule.Parse(File.ReadAllText(file))),
        ["replay-nodes", string file] => Show(NodeSchedule.Parse(File.ReadAllText(file)).Run(Console.Out)),
        ["explore", string depth, .. string[] names] => Exploration.Run(depth, names),
        ["planted-list"] => PlantedBugRunner.CheckList(),
        ["planted", .. string[] numbers] => PlantedBugRunner.Run(numbers),
        ["deployed", string build, .. string[] addresses] =>
            Storage.StateMachines.DeployTests.RunNodeAsync(build, addresses).GetAwaiter().GetResult(),
        ["versioned", string build, string offer, .. string[] addresses] => Storage.StateMachines.VersionedDeployTests
            .RunNodeAsync(Number(build), Number(offer), addresses).GetAwaiter().GetResult(),
        _ => Usage(),
    };

    private static TimeSpan Minutes(string word) =>
        TimeSpan.FromMinutes(double.Parse(word, System.Globalization.CultureInfo.InvariantCulture));

    private static int Number(string word) => int.Parse(word, System.Globalization.CultureInfo.InvariantCulture);

    private static int Show(Exception? failure)
    {
        Console.WriteLine(failure is null ? "holds" : $"FAILS: {failure}");
        return failure is null ? 0 : 1;
    }

    private static int Replay(Schedule schedule)
    {
        Console.WriteLine(schedule);
        Console.WriteLine();
        ScheduleOutcome outcome = schedule.Run(new ConsoleTrace());
        Console.WriteLine(outcome.Failure is null ? "holds" : $"FAILS: {outcome.Failure}");
        return outcome.Failure is null ? 0 : 1;
    }

    private static int Usage()
    {
        Console.Error.WriteLine(
            "usage: soak MINUTES | seeds|find-seed FIRST COUNT | nodes|stores FIRST COUNT | node|store|jobs|show SEED"
            + " | replay[-nodes] FILE | explore gate|night [NAME…]"
            + " | planted [searches] [libraries|server|NUMBER…] [SHARE/SHARES] | planted-list");
        return 2;
    }
}
