namespace Redis.Server.Frontend;

/// <summary>Builds the <see cref="UserPayload"/> header of a connection, and caches it until users change.</summary>
internal sealed class UserHeaders(ClientServices services)
{
    private (string? User, long Revision, long AdmittedAt) _key;
    private byte[]? _header;

    /// <summary>
    /// The header for the requests that are checked from now on; null if users are not replicated, or the group version
    /// does not support it.
    /// </summary>
    /// <param name="user">The name of the client's user.</param>
    /// <param name="admittedAt">See <see cref="ClientSession.AdmittedAt"/>.</param>
    public byte[]? Of(string user, long admittedAt = 0)
    {
        if (services.Host.AppliedGroupVersion < GroupVersion.OrderedRights || !services.ReplicatesUsers)
            return null;

        // Cluster time never decreases, so no entry that is still to be applied can lock such a connection out.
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
    /// The header for relayed requests. Their node may have lagged, so they are always checked again, and a user that
    /// this node does not know counts as deleted.
    /// </summary>
    public byte[]? OfProxied(string user)
    {
        byte[]? own = Of(user);
        return own is null or [EntryPayload.DefaultUser] ? own : UserPayload.Header(user, revision: -1,
            isShared: services.Users.Replicated.TryFind(user, out _) || services.Users.Find(user) is null);
    }
}
