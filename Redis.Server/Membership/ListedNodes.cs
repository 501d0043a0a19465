using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// raft.bootstrap with the address of each node: only the one whose address stands first begins a cluster, and only
/// after every node of the list, itself by its own address among them, has said that it waits, with the same list.
/// </summary>
/// <remarks>
/// A majority would not do: a cluster may consist of the first node and one more, and when the first one then loses its
/// disk while the other one cannot be reached, those that are left know of no cluster. With all of the list there is
/// always somebody who would know: in the moment the last answer was given no node of the list was a member, because a
/// waiting node becomes one only through a member.
/// </remarks>
internal sealed class ListedNodes(ServerOptions options, string instance) : IBootstrapPlan
{
    private readonly IReadOnlyList<string> _addresses = options.Raft.Bootstrap;

    public string Text => string.Join(',', _addresses);

    public Task<IReadOnlyList<string>> FindAsync(CancellationToken cancellation) => Task.FromResult(_addresses);

    public string? Obstacle(IReadOnlyList<BootstrapAnswer> answers)
    {
        string own;
        try
        {
            own = options.AdvertisedAddress;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }

        if (!HostPort.AreSame(_addresses[0], own))
        {
            string stranger = _addresses.Any(address => HostPort.AreSame(address, own))
                ? "" : $"; this node's address, {own}, is not among them, so it can only join";
            return $"{_addresses[0]}, the first of raft.bootstrap, begins a cluster when all of them wait{stranger}";
        }

        string[] obstacles = [.. answers.Select(Obstacle).OfType<string>()];
        return obstacles.Length > 0 ? string.Join("; ", obstacles)
            : answers[0].State!.Instance != instance
                ? $"{_addresses[0]} leads to another node: raft.addr is not this node's"
            : answers.DistinctBy(answer => answer.State!.Instance).Count() < answers.Count
                ? "several addresses of raft.bootstrap lead to the same node"
            : null;
    }

    private string? Obstacle(BootstrapAnswer answer) =>
        answer.State is { } state && state.Phase != BootstrapState.Manual
            && !string.Equals(state.Addresses, Text, StringComparison.OrdinalIgnoreCase)
            ? $"{answer.Address} has another list, {state.Addresses}"
            : answer.Obstacle;
}
