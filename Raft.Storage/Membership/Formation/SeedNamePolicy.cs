using System.Globalization;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Bootstrapping from one DNS name that resolves to all nodes. The node with the lowest instance bootstraps once the
/// name resolves to enough nodes, all of them are waiting, and each reports the same set of nodes.
/// </summary>
/// <remarks>
/// While a container engine is still registering nodes, the name may resolve differently on each. Each node therefore
/// reports its view: the set of nodes that it has found. Two clusters could form only from two sets whose nodes all
/// report their own set. A node that is in both sets reports only one view at a time, so it prevents the other set from
/// bootstrapping.
/// </remarks>
/// <param name="address">The name, with its port.</param>
/// <param name="expectedNodes">The least number of nodes.</param>
/// <param name="instance">This node's <see cref="ClusterMembership.Instance"/>, a random id of this process.</param>
/// <param name="terms">The names of settings, for use in messages.</param>
internal sealed class SeedNamePolicy(string address, int expectedNodes, string instance, SettingNames terms)
    : IBootstrapPolicy
{
    private readonly string _setting = string.Create(CultureInfo.InvariantCulture, $"{address}/{expectedNodes}");
    private volatile string _view = "";

    public string Seeds => $"{_setting} {_view}";

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) =>
        HostNames.ResolveAsync(address, cancellation);

    public string? GetWaitReason(IReadOnlyList<SeedReply> replies)
    {
        replies = WithoutUnusedFamily(replies);
        string[] nodes =
            [.. replies.Select(reply => reply.State?.Instance ?? reply.Address).Distinct()
                .Order(StringComparer.Ordinal)];
        _view = string.Join(' ', nodes);
        string[] obstacles = [.. replies.Select(GetWaitReason).OfType<string>()];
        return obstacles.Length > 0 ? string.Join("; ", obstacles)
            : nodes.Length < expectedNodes ? $"{nodes.Length} of {expectedNodes} nodes were found at {address}"
            : !nodes.Contains(instance) ? $"{address} does not lead to this node yet"
            : replies.Any(reply => reply.State!.Seeds != Seeds)
                ? $"the nodes at {address} do not all see each other yet"
            : nodes[0] != instance ? "another node bootstraps the cluster"
            : null;
    }

    /// <summary>
    /// A name may have both A and AAAA records for nodes that are reachable on only one of them. If all addresses of
    /// one IP family reply, and they lead to enough nodes, the addresses of the other family that do not reply are
    /// ignored.
    /// </summary>
    private IReadOnlyList<SeedReply> WithoutUnusedFamily(IReadOnlyList<SeedReply> replies) =>
        replies.GroupBy(reply => reply.Address.StartsWith('['))
            .Any(family => family.All(reply => reply.State is not null)
                && family.DistinctBy(reply => reply.State!.Instance).Count() >= expectedNodes)
            ? [.. replies.Where(reply => reply.State is not null)]
            : replies;

    private string? GetWaitReason(SeedReply reply) =>
        reply.State is { Phase: not BootstrapState.Manual, Seeds: { } seeds }
            && !seeds.StartsWith($"{_setting} ", StringComparison.OrdinalIgnoreCase)
            ? $"{reply.Address} has another {terms.Seeds}, {seeds}"
            : reply.GetWaitReason(terms);
}
