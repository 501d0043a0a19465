using System.Diagnostics;

namespace Raft.Core.Tests.Soaking;

/// <summary>Runs exhaustive searches outside the test runner, on one thread, and prints a line for each.</summary>
internal static class Exploration
{
    /// <summary>Begins the line that reports a broken rule.</summary>
    public const string Violation = "VIOLATION ";

    /// <param name="depth">"night", or "gate" for the quick and gate searches.</param>
    /// <param name="names">The configurations; none for all.</param>
    public static int Run(string depth, IReadOnlyList<string> names)
    {
        Search[] searches =
        [
            .. Search.ReadAll().Where(search => (search.Depth == "night" ? "night" : "gate") == depth)
                .Where(search => names.Count == 0 || names.Contains(search.Name)),
        ];
        if (searches.Length == 0)
            Console.Error.WriteLine("There is no such search.");

        int passed = searches.Count(Run);
        return passed > 0 && passed == searches.Length ? 0 : 1;
    }

    private static bool Run(Search search)
    {
        TimeSpan began = Process.GetCurrentProcess().TotalProcessorTime;
        ClusterExplorer explorer = new(search);
        try
        {
            explorer.Run();
        }
        catch (SafetyViolationException violation)
        {
            Console.WriteLine($"{Violation}in state {explorer.States:N0} of {search}: {violation.Message}");
            return false;
        }
        catch (InvalidOperationException unfinished)
        {
            Console.WriteLine($"UNFINISHED {search}: {unfinished.Message}");
            return false;
        }

        double seconds = (Process.GetCurrentProcess().TotalProcessorTime - began).TotalSeconds;
        string milestones = string.Join(' ', explorer.Milestones.Order(StringComparer.Ordinal));
        Console.WriteLine($"{explorer.States,11:N0} states {seconds,6:F1} s  {search} [{milestones}]");
        return true;
    }
}
