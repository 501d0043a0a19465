using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Builds the <see cref="UserPayload"/> header, which names the client's user in a log entry so that permissions can be
/// checked again when the entry is applied. The last header built is cached, and reused while the user name and the
/// revision of the users (which changes with every ACL change) stay the same.
/// </summary>
/// <remarks>
/// The header has three forms:
/// <code>
/// DefaultUser   one byte                   the default user, unless Anonymous applies or the users have ever changed
/// Anonymous     revision, admittedAt       a client without a password, which may turn out to need one
/// User          revision, isShared, name   any other case
/// </code>
/// isShared means that the user is replicated through the log, and not only in one node's configuration.
/// </remarks>
internal sealed class UserHeaders(IGroupView group, NodeStatus nodeStatus, UserDirectory users)
{
    private (string? User, long Revision, long AdmittedAt, string? Password, LoginNeeds Needs) _key;
    private byte[]? _header;

    /// <summary>
    /// The header for the next requests of a client of this node; null if users are not replicated, or the group
    /// version is too old for this header.
    /// </summary>
    /// <param name="user">The name of the client's user.</param>
    /// <param name="admittedAt">
    /// When the connection was accepted without a password, by the leader's clock. It is long.MaxValue if the client is
    /// not logged in, and 0 if there is no time to check.
    /// </param>
    /// <param name="password">The hash of an unconfirmed login's password (<see cref="LoginGuard"/>), or empty.</param>
    /// <param name="needs">What that login needs from the replicated users.</param>
    public byte[]? ForClient(string user, long admittedAt = 0, string password = "", LoginNeeds needs = LoginNeeds.None)
    {
        if (group.AppliedVersion < GroupVersion.OrderedRights || !users.AreReplicated(nodeStatus))
            return null;

        long revision = users.Replicated.Revision;
        if (_key != (user, revision, admittedAt, password, needs))
        {
            _key = (user, revision, admittedAt, password, needs);
            _header = admittedAt > 0 ? UserPayload.AnonymousHeader(revision, admittedAt)
                : UserPayload.Header(user, revision, users.Replicated.TryFind(user, out _), password, needs);
        }

        return _header;
    }

    /// <summary>
    /// The header for requests that another node has forwarded. That node may have checked them against stale users, so
    /// the header has the revision -1, which forces a new check when the entry is applied.
    /// </summary>
    public byte[]? ForForwardedRequest(string user)
    {
        byte[]? own = ForClient(user);

        // Keep the one-byte DefaultUser header: it means that the users have never changed, so they cannot be stale.
        if (own is null or [EntryPayload.DefaultUser])
            return own;

        // An unknown user is marked as shared, so that it counts as deleted if it is still missing when the entry is
        // applied.
        bool isShared = users.Replicated.TryFind(user, out _) || users.Find(user) is null;
        return UserPayload.Header(user, revision: -1, isShared);
    }
}
