using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Authenticates peers with raft.cluster-user and raft.cluster-password, independently of the ACL users.
/// </summary>
/// <remarks>
/// A node's ACL users can be stale. After a restart it knows only the users in its configuration until it has applied
/// the log. After a restore it knows only the users in the backup. If peers logged in as ACL users, a changed password
/// could cause a deadlock: the nodes would reject each other, elect no leader, and so never apply the password change.
/// </remarks>
internal sealed class NodeLogin(RaftSection options, UserDirectory users)
{
    private static readonly string[] Commands =
    [
        "raft.peer", "raft.node", "raft.nodeshutdown", "raft.bootstrap", "raft.access", "raft.shardgroup",
        "raft.import", "raft.answers", "raft.backup", "cluster|nodes", "cluster|myid", "replconf", "sync",
    ];

    // Allows only the commands above.
    private AclRights Rights =>
        field ??= users.Rules.Parse("on -@all" + string.Concat(Commands.Where(IsKnown).Select(name => $" +{name}")));

    /// <summary>
    /// Returns a user restricted to the inter-node commands, or null if the credentials do not match this node's
    /// options.
    /// </summary>
    public AclUser? Find(ReadOnlySpan<byte> name, ReadOnlySpan<byte> password) =>
        options.ClusterPassword.Length > 0
        && name.SequenceEqual(ByteText.Encode(options.ClusterUser))
        && AclPassword.AreEqual(password, ByteText.Encode(options.ClusterPassword))
            ? Create(name)
            : null;

    /// <summary>Returns a user restricted to the inter-node commands.</summary>
    public AclUser Create(ReadOnlySpan<byte> name) => new(AclText.Decode(name), Rights);

    /// <summary>False for the commands of a module that this build lacks.</summary>
    private bool IsKnown(string fullName) => users.Table.Find(ByteText.Encode(fullName.Split('|')[0])) is not null;
}
