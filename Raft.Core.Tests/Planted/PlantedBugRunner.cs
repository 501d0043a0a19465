using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;

namespace Raft.Core.Tests.Planted;

/// <summary>
/// Compiles each bug's library, and swaps it into a copy of the tests. A bug that names a test, or that an exhaustive
/// search names, must be found by that check, and nothing else is run. For any other bug the simulation runs first, and
/// the test suite if the simulation misses it, which can take minutes.
/// </summary>
internal sealed class PlantedBugRunner(IReadOnlyDictionary<string, LibraryCompiler> compilers)
{
    private const string OnlySearches = "searches";

    // The bugs of a batch share their control runs. Batches run in parallel.
    private const int BatchSize = 12;

    private static readonly string Work = SourceTree.PathOf("artifacts", "planted");
    private static readonly BugList Libraries = new("libraries", "planted-bugs.txt", "Raft.Core.Tests");
    private static readonly BugList Server = new("server", "server-bugs.txt", "Redis.Server.Tests");
    private static readonly BugList[] Lists = [Libraries, Server];

    private readonly ConcurrentQueue<(bool IsCaught, string Line)> _results = [];

    public static string ListFile => Libraries.Path;

    /// <param name="words">
    /// The numbers of the bugs to plant, "libraries" or "server"; none for all. The word "searches" leaves out those
    /// that no exhaustive search names. A word such as "2/3" selects the second of three shares of the work.
    /// </param>
    public static int Run(IReadOnlyList<string> words)
    {
        string? share = words.SingleOrDefault(word => word.Contains('/', StringComparison.Ordinal));
        string[] names = [.. words.Where(word => word != OnlySearches && word != share)];
        List<Batch> batches = [.. Lists.SelectMany(list => BatchesOf(list, names))];
        if (words.Contains(OnlySearches))
            batches.RemoveAll(batch => batch.Search is null);

        if (share is not null)
            batches = ShareOf(batches, share);

        if (batches.Count == 0)
            throw new ArgumentException($"No planted bug matches '{string.Join(' ', words)}'.", nameof(words));

        _ = SourceCopy.Prepare();
        PlantedBugRunner runner = new(batches.SelectMany(batch => batch.Projects).Distinct()
            .ToDictionary(project => project, LibraryCompiler.Create));
        Parallel.ForEach(Partitioner.Create(batches, EnumerablePartitionerOptions.NoBuffering),
            new ParallelOptions { MaxDegreeOfParallelism = Environment.ProcessorCount }, runner.Hunt);
        return runner.Report();
    }

    /// <summary>
    /// Checks that every bug fits the source and compiles. All are planted together, so that one build suffices.
    /// </summary>
    public static int CheckList()
    {
        PlantedBug[] bugs = [.. Lists.SelectMany(list => list.Read())];
        string? failure = FindMissingTest(Libraries) ?? FindMissingTest(Server)
            ?? SourceCopy.Prepare(bugs) ?? LibraryCompiler.Check("Redis.Server")
            ?? LibraryCompiler.Check("Raft.Storage/AspNetCore");
        Console.WriteLine(failure ?? $"All {bugs.Length} bugs can be planted, and compile.");
        return failure is null ? 0 : 1;
    }

    private static string? FindMissingTest(BugList list) => list.Read()
        .Where(bug => !bug.HasTestIn(SourceTree.PathOf(list.TestProject)))
        .Select(bug => $"The test of {bug.Number} is not in {list.TestProject}: {bug.Test}").FirstOrDefault();

    private static IEnumerable<Batch> BatchesOf(BugList list, string[] names)
    {
        Search[] searches = [.. Search.ReadAll()];
        return
            from bug in list.Read()
            where names.Length == 0 || names.Contains(list.Name) || names.Contains(bug.Number)
            let search = searches.FirstOrDefault(one => one.Bugs.Contains(bug.Number))?.Name
            group bug by (Search: search, NamesTest: bug.Test is not null, string.Join(' ', bug.Projects)) into alike
            from bugs in alike.Chunk(BatchSize)
            orderby bugs.Length descending
            select new Batch(list, alike.Key.Search, bugs);
    }

    // The batches are ordered by their size, so the shares get about as many bugs.
    private static List<Batch> ShareOf(List<Batch> batches, string share)
    {
        int[] numbers = [.. share.Split('/').Select(number => int.Parse(number, CultureInfo.InvariantCulture))];
        return [.. batches.Where((_, index) => (index % numbers[1]) + 1 == numbers[0])];
    }

    private static Func<string?>[] SharedChecksOf(Batch batch, BugChecks checks)
    {
        if (batch.Search is { } search)
            return [() => checks.Explore(search)];

        if (batch.List == Server)
            return checks.ForServer();

        return batch.Projects is ["Raft.Core"] ? checks.ForCore() : checks.ForStorage();
    }

    private static void CopyFolder(string from, string to)
    {
        foreach (string file in Directory.EnumerateFiles(from, "*", SearchOption.AllDirectories))
        {
            string copy = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.Copy(file, copy, overwrite: true);
        }
    }

    /// <summary>Only the projects with a change are compiled; the others come from the regular build.</summary>
    private void Hunt(Batch batch)
    {
        string folder = Path.Combine(Work, $"tests-{batch.Bugs[0].Number}");
        CopyFolder(SourceTree.PathOf(batch.List.TestProject, "bin", "Release", "net11.0"), folder);
        BugChecks checks = new(Path.Combine(folder, $"{batch.List.TestProject}.dll"));
        Func<string?>[] shared = SharedChecksOf(batch, checks);
        Func<string?> allNamedTests = () => checks.RunTestsOf(batch.Bugs);
        BugHunt hunt = new((bug, projects) => Compile(bug, projects, folder));
        foreach (PlantedBug bug in batch.Bugs)
        {
            Stopwatch watch = Stopwatch.StartNew();
            (bool isCaught, string how) = bug.Test is null || batch.Search is not null
                ? hunt.Run(bug, batch.Projects, shared)
                : hunt.Run(bug, batch.Projects, [() => checks.RunTestsOf(bug)], allNamedTests);
            string verdict = isCaught ? "caught" : "SURVIVED";
            string line = $"{bug.Number,4} {verdict,-8} {watch.Elapsed.TotalSeconds,3:0} s {bug.Title}: {how}";
            Console.WriteLine(line);
            _results.Enqueue((isCaught, line));
        }

        Directory.Delete(folder, recursive: true);
    }

    private string? Compile(PlantedBug bug, IReadOnlyList<string> projects, string destination)
    {
        if (bug.Changes.FirstOrDefault(change => !change.Fits(SourceTree.Root)) is { } misfit)
            return $"its passage is not exactly once in {misfit.File}";

        foreach (string project in projects)
        {
            if (compilers[project].Compile(bug, destination) is { } failure)
                return $"does not build: {failure}";
        }

        return null;
    }

    private int Report()
    {
        File.WriteAllLines(Path.Combine(Work, "results.txt"),
            _results.Select(result => result.Line).Order(StringComparer.Ordinal));
        List<string> survivors = [.. _results.Where(result => !result.IsCaught).Select(result => result.Line)];
        Console.WriteLine($"\n{_results.Count - survivors.Count} of {_results.Count} planted bugs were caught.");
        survivors.ForEach(Console.WriteLine);
        return survivors.Count == 0 ? 0 : 1;
    }

    private sealed record BugList(string Name, string FileName, string TestProject)
    {
        public string Path => SourceTree.PathOf("Raft.Core.Tests", "Planted", FileName);

        public IReadOnlyList<PlantedBug> Read() => PlantedBug.ReadAll(Path);
    }

    /// <summary>Bugs in the same projects, for which the same kind of check looks.</summary>
    private sealed record Batch(BugList List, string? Search, PlantedBug[] Bugs)
    {
        public IReadOnlyList<string> Projects => Bugs[0].Projects;
    }
}
