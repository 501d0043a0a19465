namespace Raft.Core.Tests.Planted;

/// <summary>
/// Decides whether the checks catch a bug. Freshly compiled projects run among the assemblies of the regular build. If
/// those are stale, a check can crash whatever the bug. So a failure counts only after a control run: the same check
/// must pass with the same projects compiled without the bug.
/// </summary>
/// <param name="build">Compiles projects with a bug. Returns what went wrong, or null.</param>
internal sealed class BugHunt(Func<PlantedBug, IReadOnlyList<string>, string?> build)
{
    private static readonly PlantedBug NoBug = new("0", "No bug", []);

    // The failure of each control run, or null if it has passed.
    private readonly Dictionary<(string Projects, Func<string?> Check), string?> _controls = [];

    /// <param name="bug">The bug to plant.</param>
    /// <param name="projects">The projects to compile.</param>
    /// <param name="checks">Run in order until one fails. Each returns its failure, or null.</param>
    /// <param name="sharedControl">A check that includes these, so that one control run serves many bugs.</param>
    public (bool IsCaught, string How) Run(PlantedBug bug, IReadOnlyList<string> projects,
        IReadOnlyList<Func<string?>> checks, Func<string?>? sharedControl = null)
    {
        if (build(bug, projects) is { } problem)
            return (false, problem);

        foreach (Func<string?> check in checks)
        {
            if (check() is not { } failure)
                continue;

            return RunControl(projects, sharedControl ?? check) is { } control
                ? (false, $"the check fails without the bug too, so the build may be stale: {control}")
                : (true, failure);
        }

        return (false, "SURVIVED");
    }

    private string? RunControl(IReadOnlyList<string> projects, Func<string?> check)
    {
        (string, Func<string?>) key = (string.Join(' ', projects), check);
        if (!_controls.TryGetValue(key, out string? failure))
            _controls[key] = failure = build(NoBug, projects) ?? check();

        return failure;
    }
}
