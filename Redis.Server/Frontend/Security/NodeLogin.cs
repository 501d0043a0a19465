namespace Redis.Server.Frontend;

/// <summary>
/// Authenticates peers with raft.cluster-user and raft.cluster-password, independently of the ACL users.
/// </summary>
/// <remarks>
/// After a restart a node knows only its configured users until it has applied the log, and after a restore only the
/// users in the backup. If peers were checked against these stale users, a cluster whose password had changed could not
/// elect a leader, and so would never apply the change.
/// </remarks>
internal sealed class NodeLogin(RaftSection options, UserDirectory users)
{
    private static readonly string[] Commands =
    [
        "raft.peer", "raft.node", "raft.nodeshutdown", "raft.bootstrap", "raft.access", "raft.shardgroup",
        "raft.import", "raft.answers", "raft.backup", "cluster|nodes", "cluster|myid", "replconf", "sync",
    ];

    // Some of the commands belong to modules that a build may lack.
    private AclRights Rights => field ??= users.Rules.Parse("on -@all" + string.Concat(Commands
        .Where(name => users.Table.Find(ByteText.Encode(name.Split('|')[0])) is not null).Select(name => $" +{name}")));

    /// <summary>
    /// Returns a user restricted to the inter-node commands, or null if the credentials do not match this node's
    /// options.
    /// </summary>
    public AclUser? Find(ReadOnlySpan<byte> name, ReadOnlySpan<byte> password) =>
        options.ClusterPassword.Length > 0
        && name.SequenceEqual(ByteText.Encode(options.ClusterUser))
        && AclPassword.AreEqual(password, ByteText.Encode(options.ClusterPassword))
            ? new AclUser(AclText.Decode(name), Rights)
            : null;
}
