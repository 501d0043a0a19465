namespace Raft.Storage;

/// <summary>A node's persistent state apart from its log (Raft paper, figure 2).</summary>
/// <param name="Term">The current term.</param>
/// <param name="VotedFor">Node voted for in the term, or 0.</param>
/// <param name="NodeId">The node's id, or 0 if it has none yet.</param>
/// <param name="ClusterId">
/// The id of the node's cluster, at most 32 ASCII characters; empty while the node has no cluster.
/// </param>
/// <param name="StoreId">
/// A non-zero random number, chosen when the data directory is created. It reveals a node that returns under its old id
/// with a wiped disk.
/// </param>
/// <param name="IsFounding">
/// Whether the node is bootstrapping a cluster and its first configuration entry may not be durable yet. After a crash,
/// the flag tells the node to resume the bootstrap. Otherwise it would have a cluster id but no configuration.
/// </param>
public sealed record Metadata(long Term, int VotedFor, int NodeId, string ClusterId, long StoreId,
    bool IsFounding = false)
{
    /// <summary>Longest <see cref="ClusterId"/>.</summary>
    internal const int MaxClusterIdLength = 32;

    /// <summary>
    /// The oldest protocol version that the cluster accepts (<see cref="Node.ClusterProtocol"/>), or 0.
    /// </summary>
    internal int RequiredProtocol { get; init; }

    internal static string NewClusterId() =>
        Convert.ToHexStringLower(Platform.RandomBytes(MaxClusterIdLength / 2));
}
