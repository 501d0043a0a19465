namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// What a cluster tells the server that it is about to follow, so that it never follows itself: addresses cannot show
/// that, as a node has many names. A Redis does not know the option, and says so.
/// </summary>
internal static class ClusterIdentity
{
    /// <summary>REPLCONF raft-cluster ID[:HISTORY]</summary>
    public static ReadOnlySpan<byte> Option => "raft-cluster"u8;

    /// <summary>The answer of a server that has its data from who asks.</summary>
    public static ReadOnlySpan<byte> Loop => "LOOP the cluster would follow itself"u8;

    /// <param name="clusterId">Of who asks.</param>
    /// <param name="history">The replication id under which it feeds replicas; empty: it has none.</param>
    public static IReadOnlyList<string> Question(string clusterId, string history) =>
        ["REPLCONF", ByteText.Of(Option), $"{clusterId}:{history}"];

    public static bool IsLoop(string answer) => answer.StartsWith("-LOOP ", StringComparison.Ordinal);

    /// <summary>Whether who asks is this cluster, or the one that it follows.</summary>
    public static bool LeadsBack(ReadOnlySpan<byte> asking, string clusterId, FollowedSource? source)
    {
        string[] parts = ByteText.Of(asking).Split(':', 2);
        return parts[0] == clusterId || (parts is [_, { Length: > 0 } history] && ReplicaHistory.AreSame(source?.History ?? "", history));
    }
}
