namespace Redis.Server.Frontend;

/// <summary>Makes the <see cref="UserPayload"/> header of a connection, and keeps it until users change.</summary>
internal sealed class UserHeaders(ClientServices services)
{
    private (string? User, long Revision, long AdmittedAt) _key;
    private byte[]? _header;

    /// <summary>
    /// The header for requests that are checked from now on; null where users are not replicated, or the group does not
    /// know the header yet.
    /// </summary>
    /// <param name="user">Whose requests.</param>
    /// <param name="admittedAt">See <see cref="ClientSession.AdmittedAt"/>.</param>
    public byte[]? Of(string user, long admittedAt = 0)
    {
        if (services.Host.AppliedGroupVersion < GroupVersion.OrderedRights || !services.SharesUsers)
            return null;

        // Cluster time never decreases, so no entry that is still to be applied can lock such a connection out.
        if (admittedAt <= services.Host.Application.ClusterTime)
            admittedAt = 0;

        SharedUsers users = services.Users.Shared;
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
    /// The header for requests that another node has checked. It may have lagged, so they are always checked again, and
    /// a user that this node does not know has been deleted.
    /// </summary>
    public byte[]? OfProxied(string user)
    {
        byte[]? own = Of(user);
        return own is null or [EntryPayload.DefaultUser] ? own : UserPayload.Header(user, revision: -1,
            isShared: services.Users.Shared.TryFind(user, out _) || services.Users.Find(user) is null);
    }
}
