namespace Raft.Storage.LowLevel;

/// <summary>
/// Bootstrapping from a list of addresses. Only the first node bootstraps, and only after every listed node, including
/// itself, has replied that it is waiting.
/// </summary>
/// <remarks>
/// A majority of replies would not be enough. Suppose the cluster consists of the first node and one other so far, and
/// the first loses its disk while the other is unreachable: the remaining seeds know of no cluster, so a second cluster
/// would form. A waiting node can join only through an existing member, so if all seeds are waiting, no cluster exists.
/// </remarks>
internal sealed class SeedListPolicy(MembershipContext context) : IBootstrapPolicy
{
    private readonly IReadOnlyList<string> _seeds = context.Options.Seeds;

    public string Seeds => string.Join(',', _seeds);

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) => Task.FromResult(_seeds);

    public string? GetWaitReason(IReadOnlyList<SeedReply> replies)
    {
        SettingNames terms = context.SettingNames;
        string own;
        try
        {
            own = context.Host.Address;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }

        if (!_seeds.Any(seed => HostPort.AreSame(seed, own)))
        {
            return $"no node of {terms.Seeds} belongs to a cluster, and this node is not listed, so it can only join. "
                + $"To bootstrap one, {terms.Seeds} must also contain this node's own {terms.Address}, spelled "
                + $"exactly '{own}'";
        }

        if (!HostPort.AreSame(_seeds[0], own))
        {
            return $"{_seeds[0]} bootstraps the cluster once all nodes of {terms.Seeds} are waiting. {terms.Seeds} "
                + $"must be the same on all of them, and spell each address exactly as the {terms.Address} of that "
                + "node";
        }

        string[] obstacles = [.. replies.Select(GetWaitReason).OfType<string>()];
        if (obstacles.Length > 0)
            return string.Join("; ", obstacles);

        if (replies[0].State!.Instance != context.Instance)
            return $"{_seeds[0]} leads to another node: {terms.Address} is not this node's";

        return replies.DistinctBy(reply => reply.State!.Instance).Count() < replies.Count
            ? $"several addresses of {terms.Seeds} lead to the same node"
            : null;
    }

    private string? GetWaitReason(SeedReply reply) =>
        reply.State is { Phase: not BootstrapState.Manual, Seeds: { } seeds }
            && !string.Equals(seeds, Seeds, StringComparison.OrdinalIgnoreCase)
            ? $"{reply.Address} has another list, {seeds}"
            : reply.GetWaitReason(context.SettingNames);
}
