using System.Globalization;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Bootstrapping from one DNS name that resolves to all nodes. The node with the lowest instance bootstraps once enough
/// nodes are behind the name, all of them are waiting, and each reports the same set of nodes.
/// </summary>
/// <remarks>
/// While a container engine is still registering nodes, the name may resolve differently on each. Two clusters would
/// need two sets that each agree on their view. A node in both sets reports one view at a time, and so blocks one.
/// </remarks>
/// <param name="address">The name, with its port.</param>
/// <param name="expectedNodes">The least number of nodes.</param>
/// <param name="instance">This node's instance.</param>
/// <param name="terms">For messages.</param>
internal sealed class SeedNamePolicy(string address, int expectedNodes, string instance, MembershipTerms terms)
    : IBootstrapPolicy
{
    private readonly string _setting = string.Create(CultureInfo.InvariantCulture, $"{address}/{expectedNodes}");
    private volatile string _view = "";

    public string Seeds => $"{_setting} {_view}";

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) =>
        HostNames.ResolveAsync(address, cancellation);

    public string? Obstacle(IReadOnlyList<SeedReply> replies)
    {
        replies = WithoutUnusedFamily(replies);
        string[] nodes =
            [.. replies.Select(reply => reply.State?.Instance ?? reply.Address).Distinct()
                .Order(StringComparer.Ordinal)];
        _view = string.Join(' ', nodes);
        string[] obstacles = [.. replies.Select(Obstacle).OfType<string>()];
        return obstacles.Length > 0 ? string.Join("; ", obstacles)
            : nodes.Length < expectedNodes ? $"{nodes.Length} of {expectedNodes} nodes were found at {address}"
            : !nodes.Contains(instance) ? $"{address} does not lead to this node yet"
            : replies.Any(reply => reply.State!.Seeds != Seeds)
                ? $"the nodes at {address} do not all see each other yet"
            : nodes[0] != instance ? "another node bootstraps the cluster"
            : null;
    }

    /// <summary>
    /// A name may have both A and AAAA records for nodes that are reachable on only one of them. If enough nodes reply
    /// at all addresses of one family, the silent addresses of the other are ignored.
    /// </summary>
    private IReadOnlyList<SeedReply> WithoutUnusedFamily(IReadOnlyList<SeedReply> replies) =>
        replies.GroupBy(reply => reply.Address.StartsWith('['))
            .Any(family => family.All(reply => reply.State is not null)
                && family.DistinctBy(reply => reply.State!.Instance).Count() >= expectedNodes)
            ? [.. replies.Where(reply => reply.State is not null)]
            : replies;

    private string? Obstacle(SeedReply reply) =>
        reply.State is { Phase: not BootstrapState.Manual, Seeds: { } seeds }
            && !seeds.StartsWith($"{_setting} ", StringComparison.OrdinalIgnoreCase)
            ? $"{reply.Address} has another {terms.Seeds}, {seeds}"
            : reply.Obstacle(terms);
}
