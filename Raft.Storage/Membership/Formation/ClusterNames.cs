namespace Raft.Storage.LowLevel;

/// <summary>Messages about a <see cref="MembershipOptions.ClusterName"/> that differs between two nodes.</summary>
internal static class ClusterNames
{
    /// <summary>The leader's refusal of a joining node. Its first three words are on the wire.</summary>
    public static string Mismatch(MembershipTerms terms, string ofCluster, string ofNode) =>
        $"cluster name differs: {terms.ClusterName} is {Quote(ofCluster)} in the cluster, "
        + $"and {Quote(ofNode)} on the new node";

    public static string Quote(string name) => name.Length > 0 ? $"'{name}'" : "not set";
}
