namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Keeps a cluster from replicating from itself with REPLICAOF. Addresses cannot reveal such a loop, because a node has
/// many names. The cluster therefore sends its identity in the replication handshake, with a REPLCONF option of its
/// own. A real Redis rejects that option, which is harmless.
/// </summary>
internal static class LoopDetection
{
    /// <summary>The option in REPLCONF raft-cluster ID[:REPLICATION-ID].</summary>
    public static ReadOnlySpan<byte> Option => "raft-cluster"u8;

    /// <summary>The error with which a node reports a loop.</summary>
    public static ReadOnlySpan<byte> Loop => "LOOP the cluster would follow itself"u8;

    /// <summary>Builds the REPLCONF request.</summary>
    /// <param name="clusterId">The sender's cluster id.</param>
    /// <param name="replicationId">
    /// The replication id of the stream that the sender offers to its own replicas; empty if it has none.
    /// </param>
    public static IReadOnlyList<string> Request(string clusterId, string replicationId) =>
        ["REPLCONF", ByteText.Decode(Option), $"{clusterId}:{replicationId}"];

    public static bool IsLoop(string answer) => answer.StartsWith("-LOOP ", StringComparison.Ordinal);

    /// <summary>
    /// Whether accepting the sender of the option as a replica would form a loop. That is so if the sender belongs to
    /// this cluster, or if it offers the replication stream that this cluster follows (<paramref name="source"/>).
    /// </summary>
    public static bool WouldFormLoop(ReadOnlySpan<byte> sender, string clusterId, ReplicationSource? source)
    {
        string[] parts = ByteText.Decode(sender).Split(':', 2);
        return parts[0] == clusterId
            || (parts is [_, { Length: > 0 } replicationId]
                && DerivedReplicationId.AreSame(source?.ReplicationId ?? "", replicationId));
    }
}
