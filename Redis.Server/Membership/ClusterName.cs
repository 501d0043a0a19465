namespace Redis.Server;

/// <summary>raft.cluster-name: a new node and the cluster that it joins have the same one, or both have none.</summary>
internal static class ClusterName
{
    /// <summary>How the leader's refusal begins, after "ERR ". It is on the wire and never changes.</summary>
    public const string Mismatch = "cluster name differs";

    /// <summary>Why a node may not join a cluster; null if it may.</summary>
    public static string? Objection(string ofCluster, string ofNode) => ofCluster == ofNode ? null
        : $"{Mismatch}: raft.cluster-name is {Describe(ofCluster)} in the cluster, "
            + $"and {Describe(ofNode)} on the new node";

    /// <summary>The name in a message.</summary>
    public static string Describe(string name) => name.Length > 0 ? $"'{name}'" : "not set";
}
