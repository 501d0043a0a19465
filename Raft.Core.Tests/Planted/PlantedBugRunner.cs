using System.Diagnostics;
using Raft.Core.Tests.Soaking;

namespace Raft.Core.Tests.Planted;

/// <summary>
/// Plants each bug in a copy of the source, builds the library, and swaps it into a copy of these tests. The simulation
/// runs first, and the test suite if the simulation misses the bug. A bug that an exhaustive search names must
/// also be found by that search. A bug that names a test must be found by that test, and nothing else is run.
/// </summary>
internal sealed class PlantedBugRunner
{
    private static readonly string Work = Path.Combine(SourceTree.Root, "artifacts", "planted");

    private static readonly string Tests = Path.Combine(Work, "tests", "Raft.Core.Tests.dll");

    private static readonly string ServerFolder = Path.Combine(Work, "server-tests");

    private static readonly string ServerTests = Path.Combine(ServerFolder, "Redis.Server.Tests.dll");

    private static readonly Func<string?>[] CoreChecks = [SimulateCore, TestCore, TestDriver, TestStorage];

    private static readonly Func<string?>[] StorageChecks = [SimulateNodes, TestDriver, TestStorage];

    private static readonly Func<string?>[] ServerChecks =
        [SimulateServer, TestServerInProcess, TestServer, TestSlowCasesOfServer];

    private readonly Dictionary<(string Project, string Destination), LibraryCompiler> _compilers = [];

    private readonly List<string> _table = [];

    /// <param name="numbers">
    /// The bugs to plant; none for all. With the word "searches", only the exhaustive searches look for them.
    /// </param>
    public static int Run(IReadOnlyList<string> numbers)
    {
        bool isOnlySearches = numbers.Contains("searches");
        bool IsNamed(PlantedBug bug) => numbers.Count == (isOnlySearches ? 1 : 0) || numbers.Contains(bug.Number);
        bool IsChosen(PlantedBug bug) => !isOnlySearches && IsNamed(bug);
        static bool NamesTest(PlantedBug bug) => bug.Test is not null;

        PlantedBugRunner runner = new();
        BugHunt inLibraries = new(runner.BuildLibraries);
        BugHunt inServer = new(runner.BuildServer);
        int survivors = 0;
        foreach (Search search in Search.ReadAll().DistinctBy(search => search.Name))
        {
            Func<string?>[] checks = [() => Explore(search.Name)];
            foreach (PlantedBug bug in PlantedBug.ReadAll(ListFile).Where(IsNamed))
            {
                if (search.Bugs.Contains(bug.Number))
                    survivors += runner.Tell(bug, inLibraries.Run(bug, ["Raft.Core"], checks)) ? 0 : 1;
            }
        }

        ILookup<bool, PlantedBug> ofLibraries = PlantedBug.ReadAll(ListFile).Where(IsChosen).ToLookup(NamesTest);
        survivors += runner.PlantForNamedTests(inLibraries, [.. ofLibraries[true]], Tests);
        survivors += ofLibraries[false].Count(bug => !runner.PlantInLibraries(inLibraries, bug));

        ILookup<bool, PlantedBug> ofServer = PlantedBug.ReadAll(ServerListFile).Where(IsChosen).ToLookup(NamesTest);
        survivors += runner.PlantForNamedTests(inServer, [.. ofServer[true]], ServerTests);
        survivors += ofServer[false].Count(bug => !runner.PlantInServer(inServer, bug));

        Console.WriteLine();
        runner._table.ForEach(Console.WriteLine);
        File.WriteAllLines(Path.Combine(Work, "results.txt"), runner._table);
        Console.WriteLine(survivors == 0 ? "Every planted bug was caught." : $"{survivors} planted bugs survived.");
        return survivors == 0 ? 0 : 1;
    }

    /// <summary>
    /// Checks that every bug fits the source and compiles. All are planted together, so that one build suffices.
    /// </summary>
    public static int CheckList()
    {
        PlantedBug[] bugs = [.. PlantedBug.ReadAll(ListFile), .. PlantedBug.ReadAll(ServerListFile)];
        string? failure = FindMissingTest(ListFile, "Raft.Core.Tests")
            ?? FindMissingTest(ServerListFile, "Redis.Server.Tests")
            ?? PrepareSource(bugs) ?? LibraryCompiler.Check(Path.Combine(Work, "source"), "Redis.Server");
        Console.WriteLine(failure ?? $"All {bugs.Length} bugs can be planted, and compile.");
        return failure is null ? 0 : 1;
    }

    public static string ListFile => Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Planted", "planted-bugs.txt");

    private static string ServerListFile => Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Planted", "server-bugs.txt");

    private bool PlantInLibraries(BugHunt hunt, PlantedBug bug)
    {
        // Raft.Storage is rebuilt only if the bug is in it; the regular build works with either Raft.Core.
        return Tell(bug, bug.Changes.All(c => c.File.StartsWith("Raft.Core", StringComparison.Ordinal))
            ? hunt.Run(bug, ["Raft.Core"], CoreChecks)
            : hunt.Run(bug, ["Raft.Core", "Raft.Storage"], StorageChecks));
    }

    /// <summary>Only the projects with a change are compiled; the others come from the regular build.</summary>
    private bool PlantInServer(BugHunt hunt, PlantedBug bug) =>
        Tell(bug, hunt.Run(bug, ProjectsOf(bug), ServerChecks));

    /// <summary>Each bug costs one compilation and one test. Returns the number of survivors.</summary>
    private int PlantForNamedTests(BugHunt hunt, PlantedBug[] bugs, string tests)
    {
        Func<string?> control = () => HuntByTests(string.Join('|', bugs.Select(FilterOf)), tests);
        return bugs.Count(bug =>
            !Tell(bug, hunt.Run(bug, ProjectsOf(bug), [() => HuntByTests(FilterOf(bug), tests)], control)));

        // The arguments of a fixture come between its name and the method's.
        static string FilterOf(PlantedBug bug) =>
            $"({string.Join('&', bug.Test!.Split('.').Select(name => $"FullyQualifiedName~.{name}"))})";
    }

    private static string? FindMissingTest(string list, string project) =>
        PlantedBug.ReadAll(list).Where(bug => !bug.HasTestIn(Path.Combine(SourceTree.Root, project)))
            .Select(bug => $"The test of {bug.Number} is not in {project}: {bug.Test}").FirstOrDefault();

    private static string[] ProjectsOf(PlantedBug bug) =>
        [.. bug.Changes.Select(change => ProjectOf(change.File)).Distinct()];

    private string? BuildLibraries(PlantedBug bug, IReadOnlyList<string> projects)
    {
        CopyFolder(AppContext.BaseDirectory, Path.Combine(Work, "tests"));
        return Compile(bug, projects, Path.Combine(Work, "tests"));
    }

    private string? BuildServer(PlantedBug bug, IReadOnlyList<string> projects)
    {
        string built = Path.Combine(SourceTree.Root, "Redis.Server.Tests", "bin", "Release", "net10.0");
        foreach (string folder in Directory.EnumerateDirectories(built, "*", SearchOption.AllDirectories).Append(built))
            CopyFolder(folder, Path.Combine(ServerFolder, Path.GetRelativePath(built, folder)));

        return Compile(bug, projects, ServerFolder);
    }

    /// <summary>The innermost folder above a source file that has a project file.</summary>
    private static string ProjectOf(string path)
    {
        string folder = path[..path.LastIndexOf('/')];
        return Directory.GetFiles(Path.Combine(SourceTree.Root, folder), "*.csproj").Length > 0
            ? folder
            : ProjectOf(folder);
    }

    private string? Compile(PlantedBug bug, IReadOnlyList<string> projects, string destination)
    {
        if (PrepareSource(bug) is { } misfits)
            return misfits;

        foreach (string project in projects)
        {
            if (!_compilers.TryGetValue((project, destination), out LibraryCompiler? library))
                _compilers[(project, destination)] = library = new(Path.Combine(Work, "source"), project, destination);

            if (library.Compile() is not { } failure)
                continue;
            Console.WriteLine($"{bug.Number}: {failure}");
            return "does not build";
        }

        return null;
    }

    private static string? SimulateServer()
    {
        (int simulated, string found) = ChildProcess.Run("dotnet", [ServerTests, "simulate", "60", "0"], SourceTree.Root);
        if (simulated == 0)
            return null;

        return "simulation: " + (found.Split('\n').FirstOrDefault(l => l.StartsWith("seed ", StringComparison.Ordinal))
            ?? "it crashed or hung");
    }

    private static string? TestServerInProcess() => HuntByTests(
        "(FullyQualifiedName~Frontend.Requests&TestCategory!=Long)|FullyQualifiedName~Simulated", ServerTests);

    private static string? TestServer() => HuntByTests("TestCategory!=Long", ServerTests);

    private static string? TestSlowCasesOfServer() => HuntByTests("TestCategory=Gate", ServerTests);

    private static string? SimulateCore()
    {
        Stopwatch watch = Stopwatch.StartNew();
        (int simulated, string found) = ChildProcess.Run("dotnet", [Tests, "seeds", "0", $"{SuiteSeeds.Count}"],
            SourceTree.Root);
        if (simulated != 0)
        {
            Console.WriteLine(found);
            string rule = found.Split('\n').FirstOrDefault(l => l.StartsWith("seed ", StringComparison.Ordinal))
                ?? "it crashed or hung";
            return $"simulation, {watch.Elapsed.TotalSeconds:F1} s with shrinking: {rule}";
        }

        return null;
    }

    /// <summary>Only a broken rule counts. A search that crashes or grows too large has found nothing.</summary>
    private static string? Explore(string configuration)
    {
        (_, string output) = ChildProcess.Run("dotnet", [Tests, "explore", "gate", configuration], SourceTree.Root);
        Console.WriteLine(output);
        return output.Split('\n').FirstOrDefault(l => l.StartsWith(Exploration.Violation, StringComparison.Ordinal))
            ?.Replace(Exploration.Violation, "search, ", StringComparison.Ordinal)
            .Replace(", after", "", StringComparison.Ordinal).Trim();
    }

    private static string? TestCore() =>
        HuntByTests("FullyQualifiedName!~SimulationProperties&FullyQualifiedName!~Storage");

    /// <summary>Simulates complete nodes with the seeds of the suite.</summary>
    private static string? SimulateNodes()
    {
        Stopwatch watch = Stopwatch.StartNew();
        (int simulated, string found) = ChildProcess.Run("dotnet", [Tests, "nodes", "0", $"{SuiteSeeds.OfNodes}"],
            SourceTree.Root, TimeSpan.FromMinutes(5));
        if (simulated == 0)
            return null;

        Console.WriteLine(found);
        string[] lines = found.Split('\n');
        int at = Array.FindIndex(lines, line => line.StartsWith("nodes, seed ", StringComparison.Ordinal));
        return $"nodes, {watch.Elapsed.TotalSeconds:F1} s: {(at < 0 ? "it crashed or hung" : lines[at + 1].Trim())}";
    }

    /// <summary>The driver's own tests come first, because they take seconds and the others minutes.</summary>
    private static string? TestDriver() => HuntByTests($"FullyQualifiedName~{nameof(Storage.Driver.RaftDriverTests)}");

    private static string? TestStorage() => HuntByTests("FullyQualifiedName~Tests.Storage");

    private static string? HuntByTests(string filter, string? tests = null)
    {
        Stopwatch watch = Stopwatch.StartNew();
        (int tested, string failures) = ChildProcess.Run("dotnet",
            ["test", tests ?? Tests, "--filter", filter, "--", "NUnit.StopOnError=true"], SourceTree.Root);
        if (tested == 0)
            return null;

        Console.WriteLine(failures);
        string test = failures.Split('\n')
            .FirstOrDefault(l => l.TrimStart().StartsWith("Failed ", StringComparison.Ordinal))?.Trim()
            ?? "it crashed or hung";
        return $"tests, {watch.Elapsed.TotalSeconds:F1} s: {test}";
    }

    /// <summary>Plants bugs in a copy of the source. Returns the passages that do not fit, or null.</summary>
    private static string? PrepareSource(params PlantedBug[] bugs)
    {
        string source = Path.Combine(Work, "source");
        foreach (string file in Directory.EnumerateFiles(SourceTree.Root)
            .Where(f => Path.GetExtension(f) is ".props" or ".json" || Path.GetFileName(f) == ".editorconfig"))
        {
            Directory.CreateDirectory(source);
            File.Copy(file, Path.Combine(source, Path.GetFileName(file)), overwrite: true);
        }

        // The server embeds files of docs.
        foreach (string project in (string[])["Raft.Core", "Raft.Storage", "Redis.Server", "docs"])
            CopySources(Path.Combine(SourceTree.Root, project), Path.Combine(source, project));

        string? misfits = null;
        foreach (PlantedBug bug in bugs)
        {
            foreach (SourceChange change in bug.Changes)
            {
                string file = Path.Combine(source, change.File);
                if (change.Fits(source))
                    File.WriteAllText(file, change.ApplyTo(File.ReadAllText(file)));
                else
                    misfits += $"The passage of {bug.Number} is not exactly once in {change.File}:\n{change.Find}\n";
            }
        }

        return misfits;
    }

    /// <summary>Unchanged files keep their timestamps, so that only planted changes are rebuilt.</summary>
    private static void CopySources(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (string stale in Directory.EnumerateFiles(to)
            .Where(f => !File.Exists(Path.Combine(from, Path.GetFileName(f)))))
        {
            File.Delete(stale);
        }

        foreach (string file in Directory.EnumerateFiles(from))
        {
            string copy = Path.Combine(to, Path.GetFileName(file));
            if (!File.Exists(copy) || File.ReadAllText(copy) != File.ReadAllText(file))
            {
                File.Copy(file, copy, overwrite: true);
                File.SetLastWriteTimeUtc(copy, DateTime.UtcNow);
            }
        }

        foreach (string folder in Directory.EnumerateDirectories(from)
            .Where(d => Path.GetFileName(d) is not ("bin" or "obj")))
        {
            CopySources(folder, Path.Combine(to, Path.GetFileName(folder)));
        }
    }

    private static void CopyFolder(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (string file in Directory.EnumerateFiles(from))
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)), overwrite: true);
    }

    private bool Tell(PlantedBug bug, (bool IsCaught, string How) outcome)
    {
        (bool caught, string how) = outcome;
        string line = $"{bug.Number,4} {(caught ? "caught" : "SURVIVED"),-8} {bug.Title}: {how}";
        Console.WriteLine(line);
        _table.Add(line);
        return caught;
    }
}
