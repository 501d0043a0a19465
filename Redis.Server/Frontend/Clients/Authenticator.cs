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
    private const long NoAdmissionTime = 0;

    /// <summary>The log in which callers record failed logins and handshakes.</summary>
    public PeerRefusalLog RefusalLog => refusalLog;

    public LoginVerifier Verifier => verifier;

    /// <summary>Whether the log may have a user or a password that this node has yet to apply.</summary>
    public bool MayLackUsers => !users.UsesFile && group.IsReplayingLog;

    /// <summary>Logs the client in. Returns false, and does nothing, if the credentials are wrong.</summary>
    public bool TryLogIn(ClientConnection client, ReadOnlySpan<byte> userName, ReadOnlySpan<byte> password)
    {
        bool isRequirePassPending = users.IsRequirePassPending;
        AclUser? peerUser = peerCredentials.Find(userName, password);
        AclUser? aclUser = users.Authenticate(userName, password);
        AclUser? user = aclUser ?? peerUser;
        if (user is null)
            return false;

        ClientSession session = client.Session;
        if (ClientEvents.IsObserver(client))
            KeepDoubtfulLogins(session, user);
        else
            session.EarlierLogins = [];

        string hash = AclPassword.Hash(password);
        LoginNeeds needs = users.NeedsOf(user.Name, hash);
        bool isConfigured = !needs.HasFlag(LoginNeeds.StoredPassword);
        session.IsAuthenticated = true;
        session.AdmittedAt = NoAdmissionTime;
        session.Login = new ClientLogin(user, hash, users.Table) // also sets session.User
        {
            IsUnconfirmed = aclUser is not null && !users.UsesFile,
            Needs = needs,
            LacksRequirePass = isRequirePassPending && user == users.Default && !isConfigured && peerUser is null,
        };
        session.PeerUser = peerUser;
        return true;
    }

    /// <summary>Authenticates a new or reset connection if the default user needs no password.</summary>
    /// <remarks>
    /// This node may not yet have applied an entry that sets a password. AdmittedAt therefore records the leader's
    /// time, so that the connection can be logged out if an earlier entry turns out to require one.
    /// </remarks>
    public void AdmitIfAnonymousAllowed(ClientSession session)
    {
        if (users.IsRequirePassPending)
            session.Login = users.Anonymous with { IsUnconfirmed = true, LacksRequirePass = true };

        session.IsAuthenticated = users.AllowsAnonymous;
        bool mayBeRevoked = session.IsAuthenticated && !users.UsesFile; // also by a cluster that it joins later
        session.AdmittedAt = mayBeRevoked ? group.ReadTime() : NoAdmissionTime;
    }

    /// <summary>
    /// Gives the ACL user's permissions to a session whose credentials matched only the options at login, but now match
    /// both. That happens if this node applies an ACL SETUSER late.
    /// </summary>
    public void UpgradePeerToAclUser(ClientSession session)
    {
        bool matchedOnlyOptions = session.User == session.PeerUser;
        if (!matchedOnlyOptions)
            return;

        AclUser? aclUser = users.Find(session.User.Name);
        string passwordHash = session.Login.Password;
        if (aclUser is { Rights.IsEnabled: true } && aclUser.Rights.Passwords.Contains(passwordHash))
        {
            session.Login = session.Login with
            {
                User = aclUser,
                IsUnconfirmed = !users.UsesFile,
                Needs = users.NeedsOf(aclUser.Name, passwordHash),
            };
        }
    }

    /// <summary>
    /// If only the leader is configured with a password, this node's clients must give that password too. Returns the
    /// error for the reads and writes of a client that has not done so, and otherwise null.
    /// </summary>
    public Refusal? CheckLeaderPassword(ClientSession session)
    {
        bool isPeer = session.PeerUser is not null;
        return isPeer ? null : accessComparison.RefusalOf(session.Login);
    }

    /// <summary>MONITOR and tracking outlast a login, so a login as another user must not end its check.</summary>
    private void KeepDoubtfulLogins(ClientSession session, AclUser next)
    {
        session.EarlierLogins =
        [
            .. session.Logins
                .Where(one => one.Login.User != next)
                .Where(one => one.Login.IsUnconfirmed || one.AdmittedAt != NoAdmissionTime),
        ];
        verifier.VerifyAtNextTick();
    }
}
