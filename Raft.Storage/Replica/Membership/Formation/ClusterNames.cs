namespace Raft.Storage.Membership;

internal static class ClusterNames
{
    /// <summary>
    /// The error with which the leader refuses a joining node. Peers parse the prefix "cluster name differs", so it
    /// must not change.
    /// </summary>
    public static string Mismatch(SettingNames settingNames, string clusterName, string joinerName) =>
        $"cluster name differs: {settingNames.ClusterName} is {Quote(clusterName)} in the cluster, "
        + $"and {Quote(joinerName)} on the new node";

    public static string Quote(string name) => name.Length > 0 ? $"'{name}'" : "not set";
}
