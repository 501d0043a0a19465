using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Peers;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>Logs connections in. Thread-safe.</summary>
/// <remarks>
/// Credentials are checked against the ACL users, and also against the options raft.cluster-user and
/// raft.cluster-password, with which the other nodes (peers) log in. A "peer user" may run only the nodes' commands.
/// </remarks>
internal sealed class Authenticator(IGroupView group, UserDirectory users, LoginVerifier verifier,
    NodeLogin peerCredentials, AccessComparison accessComparison, PeerRefusalLog refusalLog)
{
    /// <summary>The log in which callers record failed logins and handshakes.</summary>
    public PeerRefusalLog RefusalLog => refusalLog;

    public LoginVerifier Verifier => verifier;

    /// <summary>Whether the log may have a user or a password that this node has yet to apply.</summary>
    public bool MayLackUsers => !users.UsesFile && group.IsReplayingLog;

    /// <summary>Logs the client in. Returns false, and does nothing, if the credentials are wrong.</summary>
    public bool TryLogIn(ClientConnection client, ReadOnlySpan<byte> userName, ReadOnlySpan<byte> password)
    {
        AclUser? peerUser = peerCredentials.Find(userName, password);
        AclUser? aclUser = users.Authenticate(userName, password);
        AclUser? user = aclUser ?? peerUser;
        if (user is null)
            return false;

        bool isObserver = ClientEvents.IsObserver(client);
        client.Info.Logins.LogIn(user, peerUser, AclPassword.Hash(password), isObserver);
        if (isObserver)
            verifier.VerifyAtNextTick(); // its earlier logins

        return true;
    }

    /// <summary>Logs in a member whose credentials the caller has checked, with only the nodes' commands.</summary>
    public void LogInMember(ClientConnection client, ReadOnlySpan<byte> userName, ReadOnlySpan<byte> password)
    {
        AclUser peerUser = peerCredentials.Create(userName);
        string hash = password.IsEmpty ? "" : AclPassword.Hash(password);
        client.Info.Logins.LogIn(peerUser, peerUser, hash, isObserver: false);
    }

    /// <summary>
    /// If only the leader is configured with a password, this node's clients must give that password too. Returns the
    /// error for the reads and writes of a client that has not done so, and otherwise null.
    /// </summary>
    public Refusal? CheckLeaderPassword(ClientInfo info)
    {
        bool isPeer = info.PeerUser is not null;
        return isPeer ? null : accessComparison.RefusalOf(info.Logins.Current);
    }
}
