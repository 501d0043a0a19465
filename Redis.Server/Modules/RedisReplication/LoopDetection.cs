namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Keeps a cluster from replicating from itself. Addresses cannot reveal such a loop, because a node has many names, so
/// the cluster sends its identity in the handshake. A real Redis rejects the option, which is harmless.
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

    /// <summary>Whether the sender is this cluster, or the cluster that this one replicates from.</summary>
    public static bool LeadsBack(ReadOnlySpan<byte> sender, string clusterId, ReplicationSource? source)
    {
        string[] parts = ByteText.Decode(sender).Split(':', 2);
        return parts[0] == clusterId
            || (parts is [_, { Length: > 0 } replicationId]
                && DerivedReplicationId.AreSame(source?.ReplicationId ?? "", replicationId));
    }
}
