using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>Logs connections in. Thread-safe.</summary>
internal sealed class Authenticator(IGroupView group, NodeStatus nodeStatus, UserDirectory users,
    NodeLogin nodeLogin, AccessComparison access, PeerRefusalLog refusals)
{
    public PeerRefusalLog Refusals => refusals;

    /// <inheritdoc cref="AccessComparison.RefusalOf"/>
    public Refusal? RefusalOf(ClientSession session) =>
        session.PeerUser is null ? access.RefusalOf(session.Login) : null;

    /// <summary>Authenticates a new or reset connection if, as far as this node knows, no password is needed.</summary>
    public void Admit(ClientSession session)
    {
        session.IsAuthenticated = users.AllowsAnonymous;

        // Record the time of this login by the leader's clock. This node may lag behind the leader. If it later learns
        // that a password was already required at that time, it logs the connection out.
        session.AdmittedAt = session.IsAuthenticated && users.AreReplicated(nodeStatus) ? group.ReadTime() : 0;
    }

    /// <summary>Logs the client in. Returns false, and does nothing, if the credentials are wrong.</summary>
    public bool TryLogIn(ClientConnection client, ReadOnlySpan<byte> user, ReadOnlySpan<byte> password)
    {
        // Other nodes log in with raft.cluster-user, which is checked separately from the ACL users.
        AclUser? node = nodeLogin.Find(user, password);
        AclUser? account = users.Authenticate(user, password) ?? node;
        if (account is null)
            return false;

        client.Session.IsAuthenticated = true;
        client.Session.AdmittedAt = 0; // non-zero only for a client that was let in without a password
        client.Session.Login = new ClientLogin(account, AclPassword.Hash(password), users.Table);
        client.Session.PeerUser = node;
        return true;
    }

    /// <summary>
    /// A client may log in with the credentials that nodes use among themselves. If this node has not yet applied that
    /// password to the ACL user of the same name, the client gets only the rights of a node. This method switches the
    /// client to the ACL user once that user has the password.
    /// </summary>
    public void CompleteLogin(ClientSession session)
    {
        if (session.User != session.PeerUser)
            return;

        AclUser? account = users.Find(session.User.Name);
        if (account is { Rights.IsEnabled: true } && account.Rights.Passwords.Contains(session.Login.Password))
            session.Login = session.Login with { User = account };
    }
}
