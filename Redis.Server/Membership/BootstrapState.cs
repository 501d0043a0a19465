namespace Redis.Server;

/// <summary>How far a node has come on the way to a cluster; what RAFT.BOOTSTRAP answers.</summary>
/// <param name="Instance">A random number of each process: tells two nodes apart, and a node before and after a
/// restart.</param>
/// <param name="Phase">One of the constants.</param>
/// <param name="ClusterId">Empty outside of a cluster.</param>
/// <param name="Addresses">Its raft.bootstrap.</param>
/// <param name="ClusterName">Its raft.cluster-name.</param>
internal sealed record BootstrapState(
    string Instance, string Phase, string ClusterId, string Addresses, string ClusterName = "")
{
    /// <summary>It has no cluster and waits for the other nodes of its list.</summary>
    public const string Waiting = "waiting";

    /// <summary>It has asked for a place in a cluster, and may get it at any moment.</summary>
    public const string Joining = "joining";

    /// <summary>It belongs to a cluster.</summary>
    public const string Member = "member";

    /// <summary>It has no cluster, and does not form one by itself.</summary>
    public const string Manual = "manual";

    /// <summary>The name is sent only if there is one, because release 0.2.0 accepts exactly four items.</summary>
    public IReadOnlyList<string> Words => ClusterName.Length == 0
        ? [Instance, Phase, ClusterId, Addresses] : [Instance, Phase, ClusterId, Addresses, ClusterName];

    /// <summary>Null where the reply is none of a node that knows the command.</summary>
    public static BootstrapState? Of(RespReply reply) =>
        reply.Items is [var instance, var phase, var clusterId, var addresses, ..]
            ? new BootstrapState(instance.Text, phase.Text, clusterId.Text, addresses.Text,
                reply.Items.Count > 4 ? reply.Items[4].Text : "")
            : null;
}
