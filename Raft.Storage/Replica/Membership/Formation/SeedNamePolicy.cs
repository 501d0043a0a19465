using System.Globalization;

namespace Raft.Storage.Membership;

/// <summary>
/// Decides which node bootstraps a cluster when one DNS name resolves to all nodes. The node with the lowest instance
/// id bootstraps, on three conditions: the name resolves to enough nodes, all of them are waiting to form a cluster,
/// and each reports the same set of nodes.
/// </summary>
/// <remarks>
/// While a container engine is still registering nodes, the name may resolve differently on each. Each node therefore
/// reports its view: the set of nodes that it has found. A set bootstraps only if every node in it reports exactly
/// that set. A node reports one view at a time, so two overlapping sets cannot both form a cluster.
/// </remarks>
/// <param name="address">The name, with its port.</param>
/// <param name="expectedNodes">The least number of nodes.</param>
/// <param name="instance">This node's <see cref="ClusterMembership.Instance"/>, a random id of this process.</param>
/// <param name="settingNames">The names of settings, for use in messages.</param>
internal sealed class SeedNamePolicy(string address, int expectedNodes, string instance, SettingNames settingNames)
    : IBootstrapPolicy
{
    private readonly string _setting = string.Create(CultureInfo.InvariantCulture, $"{address}/{expectedNodes}");
    private volatile string _view = "";

    /// <summary>The text that nodes compare: the configured name and count, followed by this node's view.</summary>
    public string Seeds => $"{_setting} {_view}";

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) =>
        HostNames.ResolveAsync(address, cancellation);

    /// <summary>Updates this node's view. Returns why this node must not bootstrap yet, or null if it should.</summary>
    public string? GetWaitReason(IReadOnlyList<SeedReply> replies)
    {
        replies = WithoutUnusedFamily(replies);
        string[] nodes =
            [.. replies.Select(reply => reply.State?.Instance ?? reply.Address).Distinct()
                .Order(StringComparer.Ordinal)];
        _view = string.Join(' ', nodes);
        string[] obstacles = [.. replies.Select(GetWaitReason).OfType<string>()];
        if (obstacles.Length > 0)
            return string.Join("; ", obstacles);
        if (nodes.Length < expectedNodes)
            return $"{nodes.Length} of {expectedNodes} nodes were found at {address}";
        if (!nodes.Contains(instance))
            return $"{address} does not lead to this node yet";
        if (replies.Any(reply => reply.State!.Seeds != Seeds))
            return $"the nodes at {address} do not all see each other yet";
        if (nodes[0] != instance)
            return "another node bootstraps the cluster";
        return null;
    }

    /// <summary>
    /// Drops unreachable addresses of an unused IP family. A name may have both A and AAAA records although the nodes
    /// are reachable over only IPv4 or only IPv6. If all addresses of one family reply, and they lead to enough nodes,
    /// the addresses that do not reply are dropped. An IPv6 address starts with '['.
    /// </summary>
    private IReadOnlyList<SeedReply> WithoutUnusedFamily(IReadOnlyList<SeedReply> replies)
    {
        bool hasCompleteFamily = replies.GroupBy(reply => reply.Address.StartsWith('[')).Any(IsComplete);
        return hasCompleteFamily ? [.. replies.Where(reply => reply.State is not null)] : replies;

        bool IsComplete(IGrouping<bool, SeedReply> family) =>
            family.All(reply => reply.State is not null)
            && family.DistinctBy(reply => reply.State!.Instance).Count() >= expectedNodes;
    }

    /// <summary>
    /// Why one node prevents the bootstrap, for example because it is configured with another name or count; null if it
    /// does not.
    /// </summary>
    private string? GetWaitReason(SeedReply reply)
    {
        if (reply.State is { Phase: not BootstrapState.Manual, Seeds: { } seeds }
            && !seeds.StartsWith($"{_setting} ", StringComparison.OrdinalIgnoreCase))
        {
            return $"{reply.Address} has another {settingNames.Seeds}, {seeds}";
        }

        return reply.GetWaitReason(settingNames);
    }
}
