using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>A node as CLUSTER shows it.</summary>
/// <param name="Id">40 characters.</param>
/// <param name="Address">host:port.</param>
/// <param name="Leads">Whether it leads its group, as far as is known.</param>
internal readonly record struct NodeView(string Id, string Address, bool Leads)
{
    /// <summary>This node looks for it, and has no connection to it.</summary>
    public bool IsDisconnected { get; init; }

    /// <summary>It is missed, and there is a majority without it.</summary>
    public bool HasFailed { get; init; }
}

/// <summary>A group as CLUSTER shows it: the own one with the members that Raft knows.</summary>
/// <param name="Id">Its 32 characters.</param>
/// <param name="Ranges">Its slots.</param>
/// <param name="Nodes">Its nodes, the leader first.</param>
/// <param name="IsOwn">Whether this node belongs to it.</param>
internal sealed record ShardView(string Id, IReadOnlyList<SlotRange> Ranges, IReadOnlyList<NodeView> Nodes, bool IsOwn)
{
    private static readonly IReadOnlyList<SlotRange> All = [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)];

    /// <summary>
    /// Ranges that clients are told of: who takes slots over is asked only by those whom the other group sends.
    /// </summary>
    public IEnumerable<SlotRange> Shown => Ranges.Where(range => range.Role != SlotRole.Importing);

    /// <summary>The own group's slots.</summary>
    public static IReadOnlyList<SlotRange> RangesOf(ITopology? table) => table?.Own.Ranges ?? All;

    /// <summary>All groups in the order of their ids.</summary>
    public static IReadOnlyList<ShardView> Of(GroupView group, ITopology? table, PeerMesh mesh)
    {
        ShardView own = new(
            group.ClusterId, RangesOf(table), [.. group.LeaderFirst.Select(member => Of(group, member, mesh))],
            IsOwn: true);
        IEnumerable<ShardView> others = table?.Groups.Where(other => other.Id != group.ClusterId).Select(Of) ?? [];
        return [.. others.Append(own).OrderBy(shard => shard.Id, StringComparer.Ordinal)];
    }

    private static NodeView Of(GroupView group, Raft.Core.Member member, PeerMesh mesh) =>
        new(group.NameOf(member.Id), member.Address, member.Id == group.Leader?.Id)
        {
            IsDisconnected = member.Id != group.Self && !mesh.IsConnected(member.Id),
            HasFailed = group.Leader is not null && mesh.LinkTo(member.Id) is { IsMissed: true },
        };

    private static ShardView Of(ShardGroup group) =>
        new(group.Id, group.Ranges,
            [.. group.Nodes.Select((node, index) => new NodeView(node.Id, node.Address, index == 0))], IsOwn: false);
}
