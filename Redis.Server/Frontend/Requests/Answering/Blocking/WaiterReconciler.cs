using Raft.Core;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Removes waiters whose clients are gone. A waiter without a client (an orphan) would pop the next element, and the
/// element would be lost. A removal is a log entry, and proposing it can fail, so it is proposed again for as long as
/// the waiter exists. Apply thread only, except for <see cref="OnTick"/>.
/// </summary>
/// <remarks>
/// Each node removes the waiters of its own clients, including waiters from before its last restart. An election
/// suspends all waiters (<see cref="BlockingCommands.BeginTerm"/>), so that they pop nothing. Each node then removes
/// its orphans and proposes a confirmation (<see cref="SessionEndedPayload"/>). The confirmation resumes the waiters of
/// the node's current session, and removes the waiters of its earlier sessions. The leader removes the waiters of nodes
/// that do not answer.
/// <para>A push only sets elements aside for a waiter, as a <see cref="Reservation"/>. The waiter's node claims them if
/// the client is still there, and otherwise releases them. It repeats that until the reservation is gone.</para>
/// </remarks>
internal sealed class WaiterReconciler(ServerApplyLoop applyLoop, IGroupView group, IProposer proposer,
    CommandContext context, RaftSection options)
{
    // The time between two checks, in milliseconds.
    private const int CheckInterval = 500;

    private const long NoSession = 0;

    private readonly HashSet<EntryPosition> _removalsInFlight = [];
    private readonly HashSet<EntryPosition> _claimsInFlight = [];
    private bool _isConfirming;
    private bool _hasSuspendedOrphans;
    private bool _isClaimPosted;
    private int _isReconcilePosted;
    private long _nextCheck;

    /// <summary>Whether a claim or release has been proposed, and its outcome is not known yet.</summary>
    public bool IsClaiming => _claimsInFlight.Count > 0;

    private BlockedClients Blocked => context.Databases.Blocked;

    private BlockedRequests Requests => applyLoop.Blocked;

    /// <summary>Called at each tick of the Raft clock.</summary>
    public void OnTick()
    {
        long now = Platform.Time.Milliseconds();
        if (now < _nextCheck || applyLoop.WaiterCount == 0)
            return;

        _nextCheck = now + CheckInterval;
        applyLoop.Post(() =>
        {
            if (group.Is(NodeCondition.Overdue))
                FailWaitsInOutage();

            Reconcile();
            RemoveWaitersOfSilentNodes();
        });
    }

    /// <summary>
    /// Schedules a comparison of waiters and clients right after the queued work, instead of at the next periodic
    /// check.
    /// </summary>
    public void ReconcileSoon()
    {
        if (Interlocked.Exchange(ref _isReconcilePosted, 1) == 0)
            applyLoop.Post(Reconcile);
    }

    /// <summary>Schedules the claim or release of this node's reservations right after the queued work.</summary>
    public void ClaimSoon()
    {
        Affinity.Require(ThreadRole.Apply);
        if (_isClaimPosted)
            return;

        _isClaimPosted = true;
        applyLoop.Post(ClaimOrRelease);
    }

    /// <summary>Called when a command has blocked and no client of this node waits for it.</summary>
    /// <param name="session">The session that proposed the command.</param>
    public void OnWaiterWithoutClient(long session)
    {
        Affinity.Require(ThreadRole.Apply);
        if (ProposalHeader.NodeOf(session) == group.Self.NodeId)
            ReconcileSoon();
    }

    /// <summary>Proposes a waiter's removal, unless such a proposal is already in flight.</summary>
    public void Remove(EntryPosition waiter, UnblockReason reason)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!_removalsInFlight.Add(waiter))
            return;

        if (!proposer.ProposeQueued(UnblockPayload.Build(waiter, reason), OnCompleted))
            _removalsInFlight.Remove(waiter);

        void OnCompleted(ProposalFate fate)
        {
            _removalsInFlight.Remove(waiter);
            if (_hasSuspendedOrphans && _removalsInFlight.Count == 0 && fate == ProposalFate.Committed)
                ReconcileSoon(); // the remaining waiters can now be confirmed
        }
    }

    /// <summary>
    /// Removes this node's waiters whose clients have left or were unblocked, and proposes a confirmation if there are
    /// waiters to resume, or leftovers of an earlier session to remove.
    /// </summary>
    private void Reconcile()
    {
        Volatile.Write(ref _isReconcilePosted, 0);
        long session = proposer.Session;
        if (session == NoSession)
            return; // Raft has not started yet

        RemoveOrphans(session, out bool needsConfirmation);

        // Confirm only after the suspended orphans are removed, because the confirmation would resume them too.
        if (needsConfirmation && !_hasSuspendedOrphans && !_isConfirming)
            _isConfirming = proposer.ProposeQueued(SessionEndedPayload.Build(group.Self.NodeId, session), OnConfirmed);

        ClaimOrRelease();
    }

    private void RemoveOrphans(long session, out bool needsConfirmation)
    {
        long ledTerm = group.State is { Role: RaftRole.Leader } state ? state.Term : 0;
        needsConfirmation = HasReservationOfEarlierSession(session);
        _hasSuspendedOrphans = false;
        foreach (BlockedClient waiter in Blocked.InArrivalOrder)
        {
            if (!IsOfThisSession(waiter, session, ledTerm))
            {
                bool isOfEarlierSession = waiter.Node == group.Self.NodeId;
                needsConfirmation |= isOfEarlierSession;
            }
            else if (Requests.DecideRemoval(waiter.Id) is { } reason)
            {
                _hasSuspendedOrphans |= waiter.IsSuspended;
                Remove(waiter.Id, reason);
            }
            else
            {
                needsConfirmation |= waiter.IsSuspended;
            }
        }
    }

    // IncarnationId is the session that proposed the waiter. If that is unknown, the waiter belongs to the leader of
    // its entry's term.
    private static bool IsOfThisSession(BlockedClient waiter, long session, long ledTerm) =>
        waiter.IncarnationId == session || (waiter.IncarnationId == NoSession && waiter.Id.Term == ledTerm);

    private bool HasReservationOfEarlierSession(long session) => Blocked.Reservations.NewestFirst()
        .Any(one => one.Waiter.Node == group.Self.NodeId && one.Waiter.IncarnationId != session);

    /// <summary>Claims or releases, in one entry, this session's reservations that have no entry in flight.</summary>
    private void ClaimOrRelease()
    {
        _isClaimPosted = false;
        List<(EntryPosition Waiter, bool IsClaimed)> decisions = DecideClaims();
        long term = applyLoop.LastApplied.Term;
        if (decisions.Count > 0 && proposer.ProposeQueued(ClaimPayload.Build(term, decisions), OnCompleted))
            decisions.ForEach(one => _claimsInFlight.Add(one.Waiter));

        void OnCompleted(ProposalFate fate)
        {
            decisions.ForEach(one => _claimsInFlight.Remove(one.Waiter));
            if (applyLoop.LastApplied.Term != term)
                ClaimSoon(); // claims count only in their own term
        }
    }

    private List<(EntryPosition Waiter, bool IsClaimed)> DecideClaims()
    {
        List<(EntryPosition Waiter, bool IsClaimed)> decisions = [];
        foreach (Reservation reservation in Blocked.Reservations.NewestFirst())
        {
            EntryPosition id = reservation.Waiter.Id;
            if (reservation.Waiter.IncarnationId != proposer.Session || _claimsInFlight.Contains(id))
                continue;

            // Pending leaves the decision to a later call, as when a node that relays the client has yet to answer.
            ClientPresence presence = Requests.ProbeClient(id);
            if (presence != ClientPresence.Pending)
                decisions.Add((id, presence == ClientPresence.Present));
        }

        // Claims go oldest first, so that clients are answered in the order in which they were served. Releases stay
        // newest first, which puts a list's elements back in their order.
        if (decisions.Count > 1)
            decisions = [.. decisions.Where(one => one.IsClaimed).Reverse(), .. decisions.Where(one => !one.IsClaimed)];

        return decisions;
    }

    private void OnConfirmed(ProposalFate fate)
    {
        _isConfirming = false;
        if (fate == ProposalFate.Committed)
            ReconcileSoon(); // there may have been another election meanwhile
    }

    /// <summary>
    /// In an outage, sends an error for each blocked command whose client has left. Only a log entry can remove its
    /// waiter, but its connection must not stay open for the whole outage. Once the outage has lasted too long (the
    /// stage Expired), relayed commands get the error too, and the relaying node then closes their clients.
    /// </summary>
    private void FailWaitsInOutage()
    {
        foreach ((EntryPosition id, RequestQueue queue) in Requests.Clients.ToArray())
        {
            bool isExpired = queue.Client.IsRelayed && group.Is(NodeCondition.Expired);

            // OutageRules still lets a command wait if it was served, and its claim may commit.
            if (queue.Lifecycle.IsGone || (isExpired && !OutageRules.AnyWaits(OutageEvent.Expiry, queue)))
                Requests.Abandon(id);
        }
    }

    /// <summary>
    /// On the leader, removes the waiters of nodes that have been silent for an election timeout. This covers failures
    /// that do not close the connection, such as a power loss.
    /// </summary>
    private void RemoveWaitersOfSilentNodes()
    {
        if (group.State.Role != RaftRole.Leader)
            return;

        HashSet<int> nodes = [.. Blocked.InArrivalOrder
            .Concat(Blocked.Reservations.NewestFirst().Select(static reservation => reservation.Waiter))
            .Where(waiter => waiter.IncarnationId != NoSession && waiter.Node != group.Self.NodeId)
            .Select(static waiter => waiter.Node)];
        if (nodes.Count == 0 || group.Status is not { } status)
            return;

        nodes.ExceptWith(status.Peers.Where(peer => peer.Silence < options.ElectionTimeout).Select(peer => peer.Id));

        // With no current session, all waiters of the node are removed.
        foreach (int node in nodes)
            proposer.ProposeAsLeader(SessionEndedPayload.Build(node, currentSession: NoSession), static _ => { });
    }
}
