using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Disconnects clients when something happens to their node: a change of users or leader, or an outage. It also
/// switches keyspace notifications on and off with their option.
/// </summary>
internal sealed class ClientEvents(ServerOptions options, Databases databases, Channels channels,
    Invalidations invalidations, IGroupView group, ServerApplyLoop applyLoop, UserDirectory users,
    ClientRegistry clients, ReportedRole role)
{
    // As of the previous Raft state change: whether this node was the leader, and whether it knew of any leader.
    private bool _wasLeader;
    private bool _knewLeader;

    // Whether OnTick's pass over the clients is already queued on the apply loop.
    private bool _isSweepPosted;

    public static bool IsObserver(ClientConnection client) => client.ApplySide.ReceivesPushes
        || client.ApplySide.IsRevoked || client.IsReplica || client.Requests.Tracking is not null;

    public void Subscribe()
    {
        users.Deleted += user => applyLoop.Post(() => DisconnectClientsOf(user));
        users.Changed += (user, _) => RevokeObserversOf(user);
        users.Changed += DisconnectIfAdmittedWhileBehind;
        users.Deleted += DisconnectEarlierLoginsOf;
        users.Changed += (user, _) => DisconnectEarlierLoginsOf(user);
        users.Changed += (user, _) => applyLoop.Post(() => DisconnectObserversOf(user));

        // A long script holds up the apply loop until the leader tells it to continue or to end, which may be overdue.
        applyLoop.ScriptAnswers.Overdue += what =>
        {
            foreach (ClientConnection client in clients.All)
                client.ApplySide.OnScriptOverdue(what);
        };
        invalidations.FindClient = id => clients.Find(id)?.ApplySide;
        FollowNotificationOption();
        group.StateChanged += change => OnRaftStateChanged(change);
    }

    /// <summary>
    /// Once an outage has lasted too long, disconnects the clients that subscribe, cache or wait, so that they try
    /// another node. Called by one timer.
    /// </summary>
    public void OnTick()
    {
        if (group.Outage != OutageStage.Expired || Interlocked.Exchange(ref _isSweepPosted, true))
            return;

        applyLoop.Post(() =>
        {
            Volatile.Write(ref _isSweepPosted, false);
            if (group.Outage != OutageStage.Expired)
                return;

            foreach (ClientConnection client in clients.All)
                client.ApplySide.OnOutageExpired();
        });
    }

    /// <summary>
    /// The ACL is not checked for each message, so this runs within the change of the user: the very next entry may
    /// publish one. Other unconfirmed logins are left to their barrier, because a later entry may make them valid.
    /// </summary>
    private void RevokeObserversOf(AclUser user)
    {
        foreach (ClientConnection client in ObserversOf(user))
        {
            if (users.IsRevoked(client.Session.Login))
                client.End(ConnectionState.Killed);
            else if (HasForbiddenSubscription(client, user))
                client.ApplySide.IsRevoked = true;
        }
    }

    /// <summary>A lagging node may also have admitted a client without the password that was required.</summary>
    private void DisconnectObserversOf(AclUser user)
    {
        foreach (ClientConnection client in ObserversOf(user))
        {
            if (client.ApplySide.IsRevoked || users.Replicated.LocksOut(client.Session.AdmittedAt))
                client.End(ConnectionState.Killed);
        }
    }

    /// <summary>Checks the observers that have since logged in as another user.</summary>
    private void DisconnectEarlierLoginsOf(AclUser user)
    {
        foreach (ClientConnection client in clients.InAnyOrder)
        {
            foreach ((ClientLogin login, long admittedAt) in client.Session.EarlierLogins)
            {
                if (login.User != user)
                    continue;

                if (user.IsDeleted ? login.IsUnconfirmed : users.IsRevoked(login))
                    client.End(ConnectionState.Killed);
                else if (admittedAt > 0)
                    applyLoop.Post(() => DisconnectIfLockedOut(client, admittedAt)); // LockedAt is set after this event
            }
        }
    }

    private void DisconnectIfLockedOut(ClientConnection client, long admittedAt)
    {
        if (users.Replicated.LocksOut(admittedAt))
            client.End(ConnectionState.Killed);
    }

    /// <summary>
    /// An entry can make a configured password apply: a restore does, and so does the first change of the default user
    /// if requirepass stands beside "user default nopass". The log does not have that password, so nothing else would
    /// end the clients that came while the node started, joined or lagged.
    /// </summary>
    private void DisconnectIfAdmittedWhileBehind(AclUser user, AclRights before)
    {
        if (!before.NeedsNoPassword || user.Rights is { NeedsNoPassword: true, IsEnabled: true })
            return;
        if (users.Replicated.TimeOfChange is not { } changedAt)
            return; // the configuration has changed, for example by CONFIG SET

        bool inheritsPassword =
            users.Replicated.InheritsPasswords(user.Name) && users.ConfiguredPasswordsOf(user.Name).Count > 0;
        if (users.IsReplicated(user.Name) && !inheritsPassword)
            return; // the stored user refuses these clients

        foreach (ClientConnection client in clients.InAnyOrder)
        {
            if (client.Session is { IsAuthenticated: true, PeerUser: null } session && session.Logins.Any(HasEvaded))
                client.End(ConnectionState.Killed);
        }

        bool HasEvaded((ClientLogin Login, long AdmittedAt) one)
        {
            if (one.Login.User != user || one.Login.IsStillValid)
                return false;

            return group.IsReplayingLog || one.Login.IsUnconfirmed || one.AdmittedAt > changedAt;
        }
    }

    private IEnumerable<ClientConnection> ObserversOf(AclUser user) =>
        clients.All.Where(client => client.Session.User == user && IsObserver(client));

    private static bool HasForbiddenSubscription(ClientConnection client, AclUser user)
    {
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            bool isPattern = kind == SubscriptionKind.Pattern;
            if (client.ApplySide.Subscriptions.NamesOf(kind).Any(name => !user.Rights.AllowsChannel(name, isPattern)))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Disconnects the clients of a deleted user. Each client first gets its pending reply, because one of them may be
    /// waiting for the reply to its own ACL DELUSER.
    /// </summary>
    private void DisconnectClientsOf(AclUser user)
    {
        foreach (ClientConnection client in clients.All.Where(client => client.Session.User == user))
            client.OnUserDeleted();
    }

    /// <summary>
    /// Keeps keyspace notifications in line with notify-keyspace-events. Their observer is registered only while the
    /// option is set, so that they cost nothing otherwise.
    /// </summary>
    private void FollowNotificationOption()
    {
        KeyspaceNotifications notifications = new(channels, () => options.Data.NotifyKeyspaceEvents);
        options.Table.Changed += _ => Apply();
        Apply();

        void Apply()
        {
            bool wanted = (options.Data.NotifyKeyspaceEvents & EventClass.Channels) != 0;
            if (wanted && channels.Notifications is null)
                databases.AddObserver(notifications);
            else if (!wanted && channels.Notifications is not null)
                databases.RemoveObserver(notifications);

            channels.Notifications = wanted ? notifications : null;
        }
    }

    /// <summary>
    /// When this node gains or loses leadership, disconnects the clients to which it has reported its old role (master
    /// or replica). When it loses track of the leader, it may miss writes, so it invalidates all client-side caches.
    /// This method runs under the consensus lock, so both actions are queued before any entry of the next leader.
    /// </summary>
    private void OnRaftStateChanged(in RaftChange change)
    {
        Affinity.Require(ThreadRole.Consensus);
        bool leads = change.Role == RaftRole.Leader;
        if (leads != _wasLeader)
            applyLoop.Add(Work.Run(role.DisconnectMisinformed));

        if (_knewLeader && change.Leader == 0)
            applyLoop.Add(Work.Run(invalidations.InvalidateAll));

        _wasLeader = leads;
        _knewLeader = change.Leader != 0;
    }
}
