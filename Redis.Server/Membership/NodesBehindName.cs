namespace Redis.Server;

/// <summary>
/// raft.bootstrap with one name for all nodes: they begin a cluster when enough of them are there, all that the name
/// leads to wait, and each sees the same others. The one with the lowest instance begins it.
/// </summary>
/// <remarks>
/// A name may lead to other nodes for each of them, while engines are still entering them. Two clusters would need two
/// sets of nodes that know nothing of each other: whoever is in both has one view at a time, and disagrees with one.
/// </remarks>
internal sealed class NodesBehindName(
    BootstrapName name, string instance, Func<CancellationToken, Task<IReadOnlyList<string>>> resolve) : IBootstrapPlan
{
    private volatile string _seen = "";

    public string Text => $"{name} {_seen}";

    public Task<IReadOnlyList<string>> FindAsync(CancellationToken cancellation) => resolve(cancellation);

    public string? Obstacle(IReadOnlyList<BootstrapAnswer> answers)
    {
        answers = WithoutUnusedFamily(answers);
        string[] seen =
            [.. answers.Select(answer => answer.State?.Instance ?? answer.Address).Distinct().Order(StringComparer.Ordinal)];
        _seen = string.Join(' ', seen);
        string[] obstacles = [.. answers.Select(Obstacle).OfType<string>()];
        return obstacles.Length > 0 ? string.Join("; ", obstacles)
            : seen.Length < name.Count
                ? $"of {name.Count} nodes {seen.Length} can be found at {name.Address}"
            : !seen.Contains(instance) ? $"{name.Address} does not lead to this node yet"
            : answers.Any(answer => answer.State!.Addresses != Text)
                ? $"not all nodes at {name.Address} see the same others yet"
            : seen[0] != instance ? "another node begins the cluster"
            : null;
    }

    /// <summary>
    /// A name may have A and AAAA records for nodes that listen, or can be reached, on only one of them. If enough
    /// nodes answer at all addresses of one family, the silent addresses of the other are not waited for.
    /// </summary>
    private IReadOnlyList<BootstrapAnswer> WithoutUnusedFamily(IReadOnlyList<BootstrapAnswer> answers) =>
        answers.GroupBy(answer => answer.Address.StartsWith('['))
            .Any(family => family.All(answer => answer.State is not null)
                && family.DistinctBy(answer => answer.State!.Instance).Count() >= name.Count)
            ? [.. answers.Where(answer => answer.State is not null)]
            : answers;

    private string? Obstacle(BootstrapAnswer answer) =>
        answer.State is { } state && state.Phase != BootstrapState.Manual
            && !state.Addresses.StartsWith($"{name} ", StringComparison.OrdinalIgnoreCase)
            ? $"{answer.Address} has another raft.bootstrap, {state.Addresses}"
            : answer.Obstacle;
}
