namespace Raft.Storage.LowLevel;

/// <summary>What a node reports to other nodes that want to form or join a cluster.</summary>
/// <param name="Instance">A random id of this run of the node. It tells nodes apart before they have node ids.</param>
/// <param name="Phase">One of the constants of this type.</param>
/// <param name="ClusterId">Its cluster; empty if it has none, or does not report it.</param>
/// <param name="Seeds">
/// Its seeds as text. All initial members must report the same text; null skips that comparison.
/// </param>
/// <param name="ClusterName">Its <see cref="MembershipOptions.ClusterName"/>.</param>
internal sealed record BootstrapState(
    string Instance, string Phase, string ClusterId, string? Seeds, string ClusterName = "")
{
    /// <summary>The node has no cluster, and waits for its seeds.</summary>
    public const string Waiting = "waiting";

    /// <summary>The node has asked to join a cluster, and may become a member at any moment.</summary>
    public const string Joining = "joining";

    /// <summary>The node belongs to a cluster.</summary>
    public const string Member = "member";

    /// <summary>The node has no cluster, and does not form one by itself.</summary>
    public const string Manual = "manual";
}

internal sealed class SeedRefusalException(string reply) : IOException(reply);

/// <summary>The result of asking one seed for its state.</summary>
/// <param name="Address">The seed.</param>
/// <param name="State">Null if it did not report one.</param>
/// <param name="Failure">Why it did not.</param>
/// <param name="IsRefusal">Whether the failure is the seed's own reply.</param>
internal sealed record SeedReply(string Address, BootstrapState? State, string Failure, bool IsRefusal = false)
{
    /// <summary>Why this seed cannot be an initial member now; null if it can.</summary>
    public string? GetWaitReason(SettingNames terms) => State?.Phase switch
    {
        null when IsRefusal => $"{Address} answers: {Failure}",
        null => $"{Address} does not answer ({Failure})",
        BootstrapState.Waiting => null,
        BootstrapState.Manual =>
            $"{Address} does not take part: it has no {terms.Seeds}, or was removed from a cluster",
        _ => $"{Address} is {State.Phase}",
    };
}
