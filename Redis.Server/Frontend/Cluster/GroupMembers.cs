namespace Redis.Server.Frontend.Cluster;

/// <summary>The members and the leader of this node's Raft group, at one moment.</summary>
/// <param name="ClusterId">The cluster id, 32 characters.</param>
/// <param name="Self">This node's id.</param>
/// <param name="Term">Current term.</param>
/// <param name="Leader">The leader, or null.</param>
/// <param name="LeaderFirst">All members, the leader first.</param>
internal sealed record GroupMembers(string ClusterId, int Self, long Term, Raft.Core.Member? Leader,
    IReadOnlyList<Raft.Core.Member> LeaderFirst)
{
    /// <summary>The name (<see cref="NameOf"/>) and address of each member, as other shard groups know them.</summary>
    public List<ShardNode> Nodes => [.. LeaderFirst.Select(member => new ShardNode(NameOf(member.Id), member.Address))];

    /// <summary>The 40 characters that name a node in CLUSTER replies: cluster id and node id.</summary>
    public string NameOf(int nodeId) => $"{ClusterId}{nodeId:x8}";
}
