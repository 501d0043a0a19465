using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Pauses or disconnects clients when something happens to their node: a change of users or leader, an outage, its
/// removal from the cluster, or a stop. It also switches keyspace notifications on and off with their option.
/// </summary>
/// <remarks>
/// The other nodes apply whatever this one has proposed, so a pop whose reply is never sent loses its element. A node
/// therefore drains its requests before a stop (StopAsync) or a removal (PauseAsync). That includes its claims: a push
/// only reserves an element for a blocked client, and the client's node pops it with a further entry, the claim.
/// </remarks>
internal sealed class ClientEvents(ServerOptions options, Databases databases, Channels channels,
    Invalidations invalidations, IGroupView group, ServerApplyLoop applyLoop, UserDirectory users,
    ClientRegistry clients, ReportedRole role, ModuleHooks hooks)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    // As of the previous Raft state change: whether this node was the leader, and whether it knew of any leader.
    private bool _wasLeader;
    private bool _knewLeader;

    // Whether OnTick's pass over the clients is already queued on the apply loop.
    private bool _isSweepPosted;

    /// <summary>
    /// Whether stopping now could lose a popped element whose reply has not been sent. It is true until
    /// <see cref="StopAsync"/> has checked, and each of its checks updates it.
    /// </summary>
    public bool MayLoseElements { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); } =
        true;

    // The requests of this node's own clients, except Redis replicas, and those that other shard groups relay here.
    private IEnumerable<RequestQueue> LocalAndRelayedQueues =>
        clients.All.Where(static client => !client.IsReplica).Select(static client => client.Requests)
            .Concat(clients.Relayed);

    private IEnumerable<ClientConnection> IdleClients =>
        clients.All.Where(static client => IsOrdinary(client) && client.Requests.InFlight == 0);

    public void Subscribe()
    {
        users.Deleted += user => applyLoop.Post(() => DisconnectClientsOf(user));
        users.Changed += (user, _) => applyLoop.Post(() => DisconnectSubscribersOf(user));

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
    /// Pauses all new requests for good, ends the blocked commands without a result (withdraws them), and waits until
    /// all replies are sent. Returns false if <paramref name="mayWait"/>, which is polled, ended the wait first.
    /// </summary>
    public Task<bool> StopAsync(Func<bool> mayWait)
    {
        clients.IsStopping = true;
        return RepeatOnApplyLoopAsync(mayWait, TryDrainForStop);
    }

    // All these steps are repeated, because a CLIENT UNPAUSE or other requests may have been in flight.
    private bool TryDrainForStop()
    {
        PauseClients(PauseKind.All, milliseconds: int.MaxValue);
        EndUsedConnections();
        WithdrawBlockedCommands();
        MayLoseElements = applyLoop.Blocked.Reconciler.IsClaiming || LocalAndRelayedQueues.Any(MayHavePopInFlight);
        return LocalAndRelayedQueues.All(IsDrained) && clients.InAnyOrder.All(HasSentReplies);
    }

    /// <summary>
    /// Holds back writes, and the claims of elements reserved for blocked clients, for the given time. Waits until
    /// those in flight are answered, and returns false if the time runs out first. A node needs this before its removal
    /// is proposed, because it then receives no more entries. If the node is not removed, the pause simply expires.
    /// </summary>
    public Task<bool> PauseAsync(TimeSpan duration)
    {
        long until = Platform.TickCount + (long)duration.TotalMilliseconds;
        clients.DrainsUntil = until;
        PauseClients(PauseKind.Write, (long)duration.TotalMilliseconds);
        return RepeatOnApplyLoopAsync(mayWait: () => Platform.TickCount < until, () => TryDrainWrites(until));
    }

    private bool TryDrainWrites(long pausedUntil)
    {
        applyLoop.Blocked.ClaimsResumeAt = pausedUntil;
        return applyLoop.Blocked.Reconciler is { IsClaiming: false }
            && !LocalAndRelayedQueues.Any(static queue => queue.IsSubmitting || queue.HasProposal);
    }

    /// <summary>Ends the connections without a request in flight, so that their clients turn to another node.</summary>
    public void CloseIdle()
    {
        foreach (ClientConnection client in IdleClients)
            client.Lifecycle.EndStream(ConnectionState.Lingering);
    }

    /// <summary>Like <see cref="CloseIdle"/>, but only for the connections whose next request is paused.</summary>
    public void ClosePaused()
    {
        foreach (ClientConnection client in IdleClients.Where(static client => client.IsPaused))
            client.Lifecycle.EndStream(ConnectionState.Lingering);
    }

    /// <summary>
    /// Ends the ordinary connections that have been used. A connection pool notices a closed connection before it uses
    /// it, whereas a held request would fail. Connections without a request so far stay open, because they may be
    /// health checks or come from other nodes.
    /// </summary>
    private void EndUsedConnections()
    {
        foreach (ClientConnection client in clients.All.Where(IsOrdinary))
        {
            bool isPausedOrPeer = client.IsPaused || client.Session.PeerUser is not null;
            if (isPausedOrPeer || client.Requests.IsSubmitting)
                continue;

            bool hasBeenUsed = client.Requests.LastPublished > 0; // the number of its last submitted request
            if (hasBeenUsed)
                client.End(ConnectionState.Stopping);
        }
    }

    private void WithdrawBlockedCommands()
    {
        foreach (RequestQueue queue in LocalAndRelayedQueues.Where(static queue => queue.InFlight > 0))
        {
            applyLoop.Blocked.Withdraw(queue);

            // A command that blocks in another shard group must be ended there.
            if (queue.Head is { State: RequestState.Relayed, MayBlock: true })
                hooks.Router?.Unblock(queue, UnblockReason.TimedOut);
        }
    }

    // An ordinary client is neither a Redis replica, nor a subscriber, nor a monitor.
    private static bool IsOrdinary(ClientConnection client) => !client.IsReplica && !client.ApplySide.ReceivesPushes;

    // OutageRules decides which requests the node waits for before it disconnects a client (a Dismissal). Those are the
    // pops and scripts that may still take effect, which are also the requests that matter here.
    private static bool MayHavePopInFlight(RequestQueue queue) => OutageRules.AnyWaits(OutageEvent.Dismissal, queue);

    /// <summary>Whether a stop would cut off none of the queue's requests.</summary>
    private static bool IsDrained(RequestQueue queue)
    {
        if (queue.Output.IsClosed)
            return true;
        if (queue.IsSubmitting)
            return false;

        // Wait for the oldest unanswered request, unless it is a local command that has deferred its reply. Such a
        // command, like WAIT or SHUTDOWN itself, has nothing to lose.
        if (queue.Head is { State: not RequestState.Deferred })
            return false;

        // HasSentReplies checks the output of local clients, but not of those that another group relays.
        return !queue.Client.IsProxied || queue.Output.QueuedBytes == 0;
    }

    private static bool HasSentReplies(ClientConnection client) =>
        !IsOrdinary(client) || client.Output.IsClosed || client.Output.QueuedBytes == 0;

    private void PauseClients(PauseKind kind, long milliseconds)
    {
        clients.Pause.Begin(kind, milliseconds);

        // A network thread sets IsSubmitting while it builds a batch of requests. After this barrier, it either sees
        // the pause, or its flag is visible here. The network threads thus need no barrier of their own for each batch.
        Interlocked.MemoryBarrierProcessWide();
    }

    /// <summary>
    /// Repeats a check on the apply thread until it returns true, or mayWait returns false. Each attempt is polled
    /// instead of awaited, because the apply thread may be stuck in a script.
    /// </summary>
    private async Task<bool> RepeatOnApplyLoopAsync(Func<bool> mayWait, Func<bool> check)
    {
        Task<bool> attempt = Post(check);
        while (true)
        {
            bool hasSucceeded = attempt.IsCompleted && await attempt.ConfigureAwait(false);
            if (hasSucceeded)
                return true;
            if (!mayWait())
                return false;

            bool isAttemptOver = attempt.IsCompleted;
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            if (isAttemptOver)
                attempt = Post(check);
        }
    }

    private Task<bool> Post(Func<bool> check)
    {
        TaskCompletionSource<bool> result = new(); // it is only polled, so it has no continuation
        applyLoop.Post(() => result.SetResult(check()));
        return result.Task;
    }

    /// <summary>
    /// Called when an ACL user has changed. Disconnects the user's clients that are subscribed to a channel that is no
    /// longer permitted, because the ACL is not checked for each message. A lagging node may also have admitted a
    /// subscriber or monitor without a password although the cluster already required one. Such a client is
    /// disconnected too.
    /// </summary>
    private void DisconnectSubscribersOf(AclUser user)
    {
        foreach (ClientConnection client in clients.All.Where(
            client => client.Session.User == user && client.ApplySide.ReceivesPushes))
        {
            if (HasForbiddenSubscription(client, user) || users.Replicated.LocksOut(client.Session.AdmittedAt))
                client.End(ConnectionState.Killed);
        }
    }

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
