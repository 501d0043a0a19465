using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Reconciles the blocked commands in the replicated state with the clients that wait for them. A waiter without a
/// client would take the next element, which would be lost. Any proposal can fail, so this asks for a waiter's removal
/// for as long as the state has it. On the application's turn, except for <see cref="Look"/>.
/// </summary>
/// <remarks>
/// Each node removes its own waiters, those of its earlier runs included, and confirms the rest after an election
/// (<see cref="Waiting.BeginTerm"/>). The leader removes those of nodes that do not answer.
/// </remarks>
internal sealed class OrphanedWaits(Application application, Consensus consensus, NodeIdentity self,
    CommandContext context, RaftSection options, TimeProvider time) : IWaiterReconciler
{
    // Milliseconds.
    private const int Interval = 500;

    private readonly HashSet<EntryPosition> _beingRemoved = [];
    private readonly StallTimer _cutOff = new(time);
    private readonly StallTimer _overdue = new(time);
    private Dictionary<EntryPosition, long> _dueAt = [];
    private bool _isConfirming;
    private bool _hasSuspendedOrphans;
    private int _isPosted;
    private long _nextLook;

    private BlockedClients Blocked => context.Databases.Blocked;

    private BlockedRequests Requests => application.Blocked;

    /// <summary>Called by the clock.</summary>
    public void Look()
    {
        bool isCutOff = _cutOff.HasExpired(consensus.Replica.ReachesLeader ? 0 : 1, options.ProxyResponseTimeout);
        long now = time.Milliseconds();
        if ((now < _nextLook && !isCutOff) || Blocked.Count == 0)
            return;

        _nextLook = now + Interval;
        application.Post(() =>
        {
            AbandonStalledWaits(isCutOff);
            Reconcile();
            RemoveWaitersOfSilentNodes();
        });
    }

    /// <summary>Reconciles after the work that is queued, without waiting for the clock. Any thread.</summary>
    public void ReconcileSoon()
    {
        if (Interlocked.Exchange(ref _isPosted, 1) == 0)
            application.Post(Reconcile);
    }

    /// <summary>A command has begun to wait, and no client of this node waits for it.</summary>
    /// <param name="run">The run of the node that proposed it.</param>
    public void OnWaiterWithoutClient(long run)
    {
        if (ProposalHeader.NodeOf(run) == self.NodeId)
            ReconcileSoon();
    }

    /// <summary>Proposes a waiter's removal, unless that is in flight already.</summary>
    public void Remove(EntryPosition waiter, UnblockReason reason)
    {
        if (!_beingRemoved.Add(waiter))
            return;

        if (!consensus.ProposeQueued(UnblockPayload.Build(waiter, reason), OnCompleted))
            _beingRemoved.Remove(waiter);

        void OnCompleted(ProposalFate fate)
        {
            _beingRemoved.Remove(waiter);
            if (_hasSuspendedOrphans && _beingRemoved.Count == 0 && fate == ProposalFate.Committed)
                ReconcileSoon(); // the confirmation of the other waiters has waited for this
        }
    }

    private void Reconcile()
    {
        Volatile.Write(ref _isPosted, 0);
        long run = consensus.Run;
        if (run == 0)
            return;

        // A waiter that names no node belongs to the leader that appended it.
        long ownTerm = consensus.State is { Role: RaftRole.Leader } state ? state.Term : 0;
        bool needsConfirmation = false;
        _hasSuspendedOrphans = false;
        foreach (BlockedClient waiter in Blocked.InOrderOfArrival)
        {
            if (waiter.Run != run && (waiter.Run != 0 || waiter.Id.Term != ownTerm))
            {
                needsConfirmation |= waiter.Node == self.NodeId; // of an earlier run, which the confirmation ends
            }
            else if (Requests.ReasonToRemove(waiter.Id) is { } reason)
            {
                _hasSuspendedOrphans |= waiter.IsSuspended;
                Remove(waiter.Id, reason);
            }
            else
            {
                needsConfirmation |= waiter.IsSuspended;
            }
        }

        if (needsConfirmation && !_hasSuspendedOrphans && !_isConfirming)
            _isConfirming = consensus.ProposeQueued(RunOverPayload.Build(self.NodeId, run), OnConfirmed);
    }

    private void OnConfirmed(ProposalFate fate)
    {
        _isConfirming = false;
        if (fate == ProposalFate.Committed)
            ReconcileSoon(); // there may have been another election meanwhile
    }

    /// <summary>
    /// Only an entry ends a wait. Clients get an error, and can try another node, when this one has had no leader for
    /// raft.proxy-response-timeout, or their own timeout passed that long ago.
    /// </summary>
    private void AbandonStalledWaits(bool isCutOff)
    {
        // Timeouts are measured by the monotonic clock, since this node's wall clock may differ from the leader's.
        long now = time.Milliseconds();
        Dictionary<EntryPosition, long> dueAt = [];
        foreach ((EntryPosition id, _) in Requests.Clients)
        {
            if (Blocked.Find(id) is { Deadline: < long.MaxValue } waiter)
                dueAt[id] = _dueAt.GetValueOrDefault(id, now + (waiter.Deadline - application.ClusterTime));
        }

        _dueAt = dueAt;
        EntryPosition[] overdue = [.. dueAt.Where(wait => wait.Value < now).Select(static wait => wait.Key).Order()];
        bool hasStalled = _overdue.HasExpired(overdue.FirstOrDefault().Index, options.ProxyResponseTimeout);
        foreach (EntryPosition id in isCutOff ? [.. Requests.Clients.Select(static wait => wait.Key)] : hasStalled ? overdue : [])
            Requests.Abandon(id);
    }

    /// <summary>A closed connection tells the leader at once. This finds the rest, such as a loss of power.</summary>
    private void RemoveWaitersOfSilentNodes()
    {
        if (consensus.State.Role != RaftRole.Leader)
            return;

        HashSet<int> nodes = [.. Blocked.InOrderOfArrival
            .Where(waiter => waiter.Run != 0 && waiter.Node != self.NodeId).Select(static waiter => waiter.Node)];
        if (nodes.Count == 0)
            return;

        nodes.ExceptWith(consensus.Read(static (server, _) => Answering(server), []));
        foreach (int node in nodes)
            consensus.ProposePayload(RunOverPayload.Build(node, except: 0), static _ => { });
    }

    private static IEnumerable<int> Answering(RaftServer server) =>
        [.. server.Status().Peers.Where(peer => peer.Silence < server.Options.ElectionTimeout).Select(peer => peer.Id)];
}
