using Raft.Core.Tests.Soaking;

namespace Raft.Core.Tests.Planted;

/// <summary>
/// The checks that look for a bug in a copy of a test project's build. Each returns its failure, or null. The first
/// seeds are a check of their own, because a check that fails must then pass in full without the bug.
/// </summary>
/// <param name="assembly">The path of the copied test assembly.</param>
internal sealed class BugChecks(string assembly)
{
    private const int FirstSeeds = 300;
    private const int FirstSeedsOfNodes = 12;

    private static readonly TimeSpan LongestNamedTest = TimeSpan.FromMinutes(2);

    public Func<string?>[] ForCore() =>
    [
        () => Simulate($"find-seed 0 {FirstSeeds}"),
        () => RunTests("test =~ /Tests[.](Core|Scenarios)[.]/"),
        () => Simulate($"find-seed {FirstSeeds} {SuiteSeeds.Count - FirstSeeds}"),
        () => RunTests("test =~ /Tests[.]Simulation[.]/ and cat != Long"),
        TestDriver,
        TestStorage,
    ];

    public Func<string?>[] ForStorage() =>
    [
        () => Simulate($"nodes 0 {FirstSeedsOfNodes}"),
        TestDriver,
        () => Simulate($"nodes {FirstSeedsOfNodes} {SuiteSeeds.OfNodes - FirstSeedsOfNodes}"),
        TestStorage,
    ];

    public Func<string?>[] ForServer() =>
    [
        () => Simulate("simulate 60 0"),
        () => RunTests("(test =~ /Frontend.Requests/ and cat != Long) or test =~ /Simulated/"),
        () => RunTests("cat != Long"),
        () => RunTests("cat == Gate"),
    ];

    public string? RunTestsOf(params PlantedBug[] bugs) =>
        RunTests(string.Join(" or ", bugs.Select(SelectTest)), bugs.Length * LongestNamedTest);

    /// <summary>Only a broken rule counts. A search that crashes or grows too large has found nothing.</summary>
    public string? Explore(string search) =>
        FindLine(Run(assembly, "explore", "gate", search).Output, Exploration.Violation);

    private static string SelectTest(PlantedBug bug) => bug.Test!.Split('.') is [string fixture, string method]
        ? $"(class =~ /[.]{fixture}$/ and method == {method})" : $"class =~ /[.]{bug.Test}$/";

    private static (int Code, string Output) Run(params string[] arguments) =>
        ChildProcess.Run("dotnet", arguments, SourceTree.Root);

    private static string? FindLine(string output, params string[] beginnings) => output
        .Split('\n', StringSplitOptions.TrimEntries)
        .FirstOrDefault(line => beginnings.Any(beginning => line.StartsWith(beginning, StringComparison.Ordinal)));

    private static string? FailureOf((int Code, string Output) run, params string[] beginnings)
    {
        if (run.Code == 0)
            return null;

        return FindLine(run.Output, beginnings) ?? "it crashed or hung";
    }

    private string? Simulate(string arguments) =>
        FailureOf(Run([assembly, .. arguments.Split(' ')]), "seed ", "nodes, seed ");

    private string? TestDriver() => RunTests($"class =~ /{nameof(Storage.Driver.RaftDriverTests)}/");

    private string? TestStorage() => RunTests("test =~ /Tests.Storage/");

    private string? RunTests(string selection, TimeSpan? maxWait = null)
    {
        string settings = $"--Settings:{SourceTree.PathOf("Raft.Core.Tests", "quick.runsettings")}";
        string[] line = ["vstest", assembly, settings, "--", $"NUnit.Where={selection}", "NUnit.StopOnError=true"];
        return FailureOf(ChildProcess.Run("dotnet", line, SourceTree.Root, maxWait), "Failed ");
    }
}
