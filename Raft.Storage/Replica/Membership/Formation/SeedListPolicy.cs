namespace Raft.Storage.Membership;

/// <summary>
/// Decides when to bootstrap a cluster from a configured list of addresses, the seeds. Only the first seed bootstraps,
/// and only after every seed, including itself, has replied that it has no cluster and is waiting.
/// </summary>
/// <remarks>
/// A majority of replies would not be enough. Suppose that only the first seed and one other node are members so far.
/// The first seed then loses its disk while the other member is unreachable. The remaining seeds know of no cluster, so
/// a second cluster would form. A waiting node can join only through an existing member, so if all seeds are waiting,
/// no cluster exists.
/// </remarks>
internal sealed class SeedListPolicy(MembershipContext context) : IBootstrapPolicy
{
    private readonly IReadOnlyList<string> _seeds = context.Options.Seeds;

    public string Seeds => string.Join(',', _seeds);

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellation) => Task.FromResult(_seeds);

    /// <summary>Returns why this node must not bootstrap yet, or null if it may.</summary>
    public string? GetWaitReason(IReadOnlyList<SeedReply> replies)
    {
        SettingNames names = context.SettingNames;
        string[] obstacles = [.. replies.Select(GetWaitReason).OfType<string>()];
        string own;
        try
        {
            own = context.Host.Address;
        }
        catch (IOException exception)
        {
            return exception.Message;
        }

        // Every node appends the obstacles to its message, because a seed that refuses its login or certificate is a
        // likelier cause of the wait than a wrong list.
        string also = string.Concat(obstacles.Select(obstacle => $"; {obstacle}"));
        if (!_seeds.Any(seed => HostPort.AreSame(seed, own)))
        {
            return $"no node of {names.Seeds} belongs to a cluster, and this node is not listed, so it can only join. "
                + $"To bootstrap one, {names.Seeds} must also contain this node's own {names.Address}, spelled "
                + $"exactly '{own}'{also}";
        }

        if (!HostPort.AreSame(_seeds[0], own))
        {
            return $"{_seeds[0]} bootstraps the cluster once all nodes of {names.Seeds} are waiting. {names.Seeds} "
                + $"must be the same on all of them, and spell each address exactly as the {names.Address} of that "
                + $"node{also}";
        }

        if (obstacles.Length > 0)
            return string.Join("; ", obstacles);

        if (replies[0].State!.Instance != context.Instance)
            return $"{_seeds[0]} leads to another node: {names.Address} is not this node's";

        return replies.DistinctBy(reply => reply.State!.Instance).Count() < replies.Count
            ? $"several addresses of {names.Seeds} lead to the same node"
            : null;
    }

    private string? GetWaitReason(SeedReply reply)
    {
        if (reply.State is { Phase: not BootstrapState.Manual, Seeds: { } seeds }
            && !string.Equals(seeds, Seeds, StringComparison.OrdinalIgnoreCase))
        {
            return $"{reply.Address} has another list, {seeds}";
        }

        return reply.GetWaitReason(context.SettingNames);
    }
}
