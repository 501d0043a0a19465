namespace Redis.Server.Frontend;

/// <summary>
/// Builds the <see cref="UserPayload"/> header, which names the client's user in a log entry so that permissions can be
/// checked again when the entry is applied. The header is cached until a user changes.
/// </summary>
internal sealed class UserHeaders(ClientServices services)
{
    private (string? User, long Revision, long AdmittedAt) _key;
    private byte[]? _header;

    /// <summary>
    /// The header for the next requests of a client of this node; null if users are not replicated, or the group
    /// version does not support it.
    /// </summary>
    /// <param name="user">The name of the client's user.</param>
    /// <param name="admittedAt">
    /// When the connection was accepted without a password, by the leader's clock; otherwise 0.
    /// </param>
    public byte[]? ForClient(string user, long admittedAt = 0)
    {
        if (services.Host.AppliedGroupVersion < GroupVersion.OrderedRights || !services.ReplicatesUsers)
            return null;

        // A connection without a password is rejected if it was accepted after the entry that set a password. Entry
        // timestamps never decrease, so once an entry as late as admittedAt has been applied, no future entry can cause
        // that, and the header can omit the time.
        if (admittedAt <= services.Host.ApplyLoop.ClusterTime)
            admittedAt = 0;

        ReplicatedUsers users = services.Users.Replicated;
        long revision = users.Revision;
        if (_key != (user, revision, admittedAt))
        {
            _key = (user, revision, admittedAt);
            _header = admittedAt > 0 ? UserPayload.AnonymousHeader(revision, admittedAt)
                : UserPayload.Header(user, revision, users.TryFind(user, out _));
        }

        return _header;
    }

    /// <summary>
    /// The header for requests that another node has forwarded. That node may have checked them against stale users, so
    /// the revision -1 forces a new check, and a user that this node does not know counts as deleted.
    /// </summary>
    public byte[]? ForForwardedRequest(string user)
    {
        byte[]? own = ForClient(user);
        return own is null or [EntryPayload.DefaultUser] ? own : UserPayload.Header(user, revision: -1,
            isShared: services.Users.Replicated.TryFind(user, out _) || services.Users.Find(user) is null);
    }
}
