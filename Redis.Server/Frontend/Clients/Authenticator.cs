using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>Logs connections in. Thread-safe.</summary>
internal sealed class Authenticator(IGroupView group, NodeStatus nodeStatus, UserDirectory users,
    NodeLogin nodeLogin, AccessComparison access, PeerRefusalLog refusals)
{
    /// <summary>Logs the refused logins and connections that may have come from other nodes.</summary>
    public PeerRefusalLog Refusals => refusals;

    /// <summary>
    /// The error for a client's reads and writes if it lacks a password that the leader requires and this node does
    /// not; otherwise null. A connection that has logged in as a node (it has a PeerUser) is exempt.
    /// </summary>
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
        // Other nodes log in with raft.cluster-user, which is checked separately from the ACL users. Credentials may
        // match both. The ACL user then becomes the session's User, and PeerUser still marks it as a node's.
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
    /// Switches a session that has only the rights of a node to the ACL user of the same name, once that user has the
    /// session's password. A client may have logged in with the nodes' credentials before this node had applied the
    /// entry that gives the ACL user that password. Called before a request's permissions are checked.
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
