namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// A node as CLUSTER shows it. For a node of another Raft group, <paramref name="IsLeader"/> marks the last known
/// leader.
/// </summary>
internal readonly record struct NodeView(string Id, string Address, bool IsLeader)
{
    /// <summary>Whether the local node has no connection to the node shown.</summary>
    public bool IsDisconnected { get; init; }

    /// <summary>Whether the node shown has been unreachable for a while, although the group has a leader.</summary>
    public bool HasFailed { get; init; }
}

/// <summary>
/// A shard (one Raft group and its hash slots) as the CLUSTER commands show it. The leader is first in the list of
/// nodes. For this node's own group, the list comes from the Raft configuration. For other groups it comes from
/// <see cref="ITopology"/>, which is null without sharding.
/// </summary>
internal sealed record ShardView(string Id, IReadOnlyList<SlotRange> Ranges, IReadOnlyList<NodeView> Nodes, bool IsOwn)
{
    private static readonly IReadOnlyList<SlotRange> AllSlots =
        [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)];

    /// <summary>
    /// The ranges shown to clients. Importing slots are omitted, because clients reach them only through ASK.
    /// </summary>
    public IEnumerable<SlotRange> VisibleRanges => Ranges.Where(range => range.Role != SlotRole.Importing);

    /// <summary>The slots of this node's group.</summary>
    public static IReadOnlyList<SlotRange> RangesOf(ITopology? topology) => topology?.Own.Ranges ?? AllSlots;

    /// <summary>All groups, ordered by id.</summary>
    public static IReadOnlyList<ShardView> Of(GroupMembers members, ITopology? topology, IGroupView group)
    {
        IReadOnlyList<SlotRange> ranges = RangesOf(topology);
        IReadOnlyList<NodeView> nodes = [.. members.LeaderFirst.Select(member => Of(members, member, group))];
        ShardView own = new(members.ClusterId, ranges, nodes, IsOwn: true);
        IEnumerable<ShardView> others = topology?.Groups.Where(other => other.Id != members.ClusterId).Select(Of) ?? [];
        return [.. others.Append(own).OrderBy(shard => shard.Id, StringComparer.Ordinal)];
    }

    private static NodeView Of(GroupMembers members, Raft.Core.Member member, IGroupView group) =>
        new(members.NameOf(member.Id), member.Address, member.Id == members.Leader?.Id)
        {
            IsDisconnected = member.Id != members.Self && !group.IsConnected(member.Id),
            HasFailed = members.Leader is not null
                && (group.LinkTo(member.Id) is { IsDown: true } || group.IsSilent(member.Id)),
        };

    private static ShardView Of(ShardGroup group) =>
        new(group.Id, group.Ranges,
            [.. group.Nodes.Select((node, index) => new NodeView(node.Id, node.Address, index == 0))], IsOwn: false);
}
