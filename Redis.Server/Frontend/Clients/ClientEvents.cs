using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Disconnects clients when something happens to their node: a change of users or leader, an outage or a freeze.
/// It also switches keyspace notifications on and off with their option.
/// </summary>
internal sealed class ClientEvents(ServerOptions options, Databases databases, Channels channels,
    Invalidations invalidations, IGroupView group, ServerApplyLoop applyLoop, UserDirectory users,
    ClientRegistry clients, ReportedRole role, FreezeDetector freezes)
{
    // As of the previous Raft state change: whether this node was the leader, and whether it knew of any leader.
    private bool _wasLeader;
    private bool _knewLeader;

    // Whether OnTick's pass over the clients is already queued on the apply loop.
    private bool _isSweepPosted;

    public static bool IsObserver(ClientConnection client) => client.ReceivesPushes
        || client.Info.Logins.IsSilenced || client.IsReplica || client.Requests.Tracking is not null;

    public void Subscribe()
    {
        users.Deleted += user => OnUserChanged(user, before: user.Rights);
        users.Changed += OnUserChanged;
        users.Replicated.LoginEdited += OnLoginEdited;

        // A long script holds up the apply loop until the leader tells it to continue or to end, which may be overdue.
        applyLoop.ScriptAnswers.Overdue += what =>
        {
            foreach (ClientConnection client in clients.All)
                LocalClient.Of(client).OnScriptOverdue(what);
        };
        freezes.Resumed += OnResumed;
        freezes.Awake += () =>
        {
            // Behind input that is not parsed yet, more may still lie in the buffers of both kernels.
            const long KernelBuffers = 16 << 20;
            foreach (ClientConnection client in clients.InAnyOrder)
                client.OutdatedInputEnd = client.Socket.BytesReceived + (client.Socket.Length > 0 ? KernelBuffers : 0);
        };
        invalidations.FindClient = id => clients.Find(id) is { } client ? LocalClient.Of(client) : null;
        FollowNotificationOption();
        group.StateChanged += change => OnRaftStateChanged(change);
    }

    /// <summary>
    /// Once an outage has lasted too long, disconnects the clients that subscribe, cache or wait, so that they try
    /// another node. Called by one timer.
    /// </summary>
    public void OnTick()
    {
        freezes.OnTick(options.Data.OnceRetention);
        if (!group.Is(NodeCondition.Expired) || Interlocked.Exchange(ref _isSweepPosted, true))
            return;

        applyLoop.Post(() =>
        {
            Volatile.Write(ref _isSweepPosted, false);
            if (!group.Is(NodeCondition.Expired))
                return;

            foreach (ClientConnection client in clients.All)
                LocalClient.Of(client).OnOutageExpired();
        });
    }

    /// <summary>No request with a token that is in flight may go to a leader again (FreezeDetector).</summary>
    private void OnResumed()
    {
        foreach (RequestQueue queue in clients.All.Select(client => client.Requests).Concat(clients.Relayed))
            queue.LastBeforeFreeze = queue.LastPublished;

        applyLoop.Post(() =>
        {
            foreach (ClientConnection client in clients.All)
                LocalClient.Of(client).OnResumed();
        });
    }

    /// <summary>The ACL is not checked for each push, so this runs within the change of the user.</summary>
    private void OnUserChanged(AclUser user, AclRights before)
    {
        long? protectedSince = ProtectedSince(user, before);
        foreach (ClientConnection client in clients.All)
        {
            ConnectionLogins logins = client.Info.Logins;
            if (logins.IsEndedBy(user, IsObserver(client), protectedSince))
                client.End(ConnectionState.Killed);
            else if (client.Info.User == user && HasForbiddenSubscription(client, user))
                logins.Silence();
        }

        // The time of a lock-out is set after this event, and a client may be owed the reply to its own ACL DELUSER.
        applyLoop.Post(() => DisconnectClientsOf(user));
    }

    /// <summary>
    /// A restart of Redis ends every login with a replaced password. Here such clients could log in again until the
    /// group had decided. A node whose files lack the edit, or still had the password, has yet to restart. An
    /// unconfirmed login is left to its barrier.
    /// </summary>
    private void OnLoginEdited(string name)
    {
        if (users.IsGoverned && users.Find(name) is { Rights: { } rights } && !FilesHaveEdit(name, rights))
            return;

        foreach (ClientConnection client in clients.All.Where(client => client.Info.PeerUser is null))
        {
            ClientLogin login = client.Info.Logins.Current;
            bool isLoggedIn = login.State is LoginState.Confirmed or LoginState.Admitted;
            if (isLoggedIn && login.User.Name == name && !login.IsStillValid && !login.IsConfigured)
                client.End(ConnectionState.Killed);
        }
    }

    private bool FilesHaveEdit(string name, AclRights edited) => edited.IsEnabled
        ? edited.Passwords is [] || users.ConfiguredPasswordsOf(name).Any(edited.Accepts)
        : users.FindLocal(name) is not { IsEnabled: true };

    private void DisconnectClientsOf(AclUser user)
    {
        foreach (ClientConnection client in clients.All)
        {
            ConnectionLogins logins = client.Info.Logins;
            bool isCurrent = client.Info.User == user;
            bool hasObserved = (isCurrent && IsObserver(client)) || logins.Earlier.Any(one => one.User == user);
            if (isCurrent && user.IsDeleted)
                client.OnUserDeleted();
            else if (hasObserved && logins.Refuses(LoginUse.Push))
                client.End(ConnectionState.Killed);
        }
    }

    /// <summary>The time of an entry, such as a restore, that has just made a configured password apply.</summary>
    private long? ProtectedSince(AclUser user, AclRights before)
    {
        if (!before.NeedsNoPassword || user.IsDeleted || user.Rights is { NeedsNoPassword: true, IsEnabled: true })
            return null;
        if (users.Replicated.TimeOfChange is not { } changedAt)
            return null; // the configuration has changed, for example by CONFIG SET

        bool inheritsPassword =
            users.Replicated.InheritsPasswords(user.Name) && users.ConfiguredPasswordsOf(user.Name).Count > 0;
        bool isLockedInLog = users.IsGoverned
            ? users.Replicated.Find(user.Name)?.Rights is { NeedsNoPassword: false } or { IsEnabled: false }
            : users.IsReplicated(user.Name) && !inheritsPassword;
        if (isLockedInLog)
            return null; // the stored user refuses these clients

        return group.IsReplayingLog ? long.MinValue : changedAt;
    }

    private static bool HasForbiddenSubscription(ClientConnection client, AclUser user)
    {
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            bool isPattern = kind == SubscriptionKind.Pattern;
            byte[][] names = LocalClient.Of(client).Subscriptions.NamesOf(kind);
            if (names.Any(name => !user.Rights.AllowsChannel(name, isPattern)))
                return true;
        }

        return false;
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
