using Raft.Core;
using Raft.Storage.Membership;

namespace Raft.Storage.LowLevel;

/// <summary>Whether a node can serve requests. Load balancers and rolling updates wait for that.</summary>
/// <param name="Role">The node's role; null outside a cluster.</param>
/// <param name="NotReadyReason">
/// Null if the node is ready; otherwise one word: uninitialized, removed, joining, loading, held, electing,
/// disconnected, stalled, behind or slow. A held node has stopped before an entry that crashes or hangs it. A stalled
/// one has a stuck apply loop, one that is behind has yet to catch up, and a slow one serves more slowly than the rest.
/// </param>
/// <param name="WasRecentlyReady">
/// Whether the node was ready within about the last request timeout. A load balancer uses this to keep a node through a
/// short election, during which its requests just wait, and to drop a node that stays partitioned.
/// </param>
internal readonly record struct NodeReadiness(RaftRole? Role, string? NotReadyReason, bool WasRecentlyReady);

/// <summary>
/// Decides a node's <see cref="NodeReadiness"/>. A node is ready if it is not waiting to be promoted to voter, has
/// loaded its data, reaches the leader, and has caught up since the last setback. A "setback" is a change of role, term
/// or leader, a request that timed out, or a stall of the apply loop. A follower is also not ready while its requests
/// wait much longer than those of the others.
/// </summary>
internal sealed class ReadinessMonitor
{
    private const long NotCaughtUp = -1;
    private const long MinStallMilliseconds = 1000;

    private static readonly TimeSpan IntervalWhenNotReady = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan IntervalWhenReady = TimeSpan.FromSeconds(1);

    // A catch-up that takes longer than this does not make the node ready, because many more entries may have been
    // committed meanwhile.
    private static readonly TimeSpan MaxCatchUpTime = TimeSpan.FromSeconds(1);

    private readonly MembershipContext _context;
    private readonly ClusterFormation _formation;
    private readonly ApplyStallTimer _stallTimer = new();
    private Completion _nextSetback = new();
    private long _changesAndStalls;
    private long _readyAt = long.MinValue;
    private long _setbacksWhenCaughtUp = NotCaughtUp;
    private volatile bool _isPastStartup;
    private volatile bool _isStalled;

    public ReadinessMonitor(MembershipContext context, ClusterFormation formation)
    {
        _context = context;
        _formation = formation;
        context.Replica.StateChanged += _ => OnSetback();
        context.Replica.Housekeeping += DetectStall;
    }

    /// <summary>
    /// The number of setbacks so far. The node is caught up while this equals <see cref="_setbacksWhenCaughtUp"/>.
    /// </summary>
    private long Setbacks => Volatile.Read(ref _changesAndStalls) + _context.Replica.Timeouts;

    /// <summary>All ready nodes of a process check at the same moment, so that the thread pool wakes once.</summary>
    private static TimeSpan UntilCommonCheck =>
        IntervalWhenReady - TimeSpan.FromMilliseconds(Platform.TickCount % IntervalWhenReady.TotalMilliseconds);

    private bool WasRecentlyReady => Volatile.Read(ref _readyAt)
        > Platform.TickCount - (long)(IntervalWhenReady + _context.Options.RequestTimeout).TotalMilliseconds;

    /// <summary>
    /// Returns the current readiness. Thread-safe and lock-free. Each call that finds the node ready restarts the
    /// period of <see cref="NodeReadiness.WasRecentlyReady"/>.
    /// </summary>
    public NodeReadiness Check()
    {
        MembershipPhase phase = _context.Host.Phase;
        RaftChange state = _context.Replica.State;
        if (phase != MembershipPhase.Loading)
            _isPastStartup = true;

        bool isTooSlow = _context.Replica.Limping.IsUnready;
        string? reason = phase switch
        {
            MembershipPhase.None => _formation.WasRemoved ? "removed" : "uninitialized",
            MembershipPhase.Joining => "joining",
            MembershipPhase.Loading => ReasonWhileLoading(),
            _ => ReasonOfMember(state, isTooSlow),
        };

        // WasRecentlyReady is meant to bridge an election. It ends at once for a node that has been slow for seconds
        // while the others serve.
        if (reason is null)
            Volatile.Write(ref _readyAt, Platform.TickCount);
        else if (isTooSlow && phase == MembershipPhase.Member && (reason is "behind" or "slow"))
            Volatile.Write(ref _readyAt, long.MinValue);

        bool isInCluster = phase is MembershipPhase.Loading or MembershipPhase.Member;
        return new NodeReadiness(isInCluster ? state.Role : null, reason, WasRecentlyReady);
    }

    /// <summary>Catches up with the leader after each setback, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        try
        {
            while (true)
            {
                // Both are read before catching up, so that a setback during the wait causes another round.
                Completion nextSetback = Volatile.Read(ref _nextSetback);
                long setbacks = Setbacks;
                if (_context.Host.Phase != MembershipPhase.Member)
                    Volatile.Write(ref _setbacksWhenCaughtUp, NotCaughtUp);
                else if (_setbacksWhenCaughtUp != setbacks && await TryCatchUpAsync(stopping).ConfigureAwait(false))
                    Volatile.Write(ref _setbacksWhenCaughtUp, setbacks);

                TimeSpan pause = Check().NotReadyReason is null ? UntilCommonCheck : IntervalWhenNotReady;
                await Task.WhenAny(nextSetback.Task, Platform.Delay(pause, stopping)).ConfigureAwait(false);
                stopping.ThrowIfCancellationRequested();
            }
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
    }

    /// <summary>
    /// Health probes tolerate a long "loading" state only at startup. Later, Docker Swarm would kill a container that
    /// keeps reporting it, so a long load of a snapshot is reported as "behind".
    /// </summary>
    private string ReasonWhileLoading() => _isPastStartup && !WasRecentlyReady ? "behind" : "loading";

    private string? ReasonOfMember(in RaftChange state, bool isTooSlow)
    {
        if (_context.Replica.Holds?.Held is not null)
            return "held";
        if (state.Leader == 0)
            return "electing";
        if (!_formation.IsComplete)
            return "joining";
        if (!_context.Replica.ReachesLeader)
            return "disconnected";
        if (_isStalled)
            return "stalled";
        if (Volatile.Read(ref _setbacksWhenCaughtUp) != Setbacks)
            return "behind";
        return isTooSlow ? "slow" : null;
    }

    /// <summary>Counts a setback other than a timeout, which the replica counts, and wakes RunAsync.</summary>
    private void OnSetback()
    {
        Interlocked.Increment(ref _changesAndStalls);
        Interlocked.Exchange(ref _nextSetback, new Completion()).SetResult();
    }

    /// <summary>
    /// The apply loop is stalled if, for half the request timeout, it has run the same item or has applied none of the
    /// committed entries. Nothing else reveals that: heartbeats continue, and requests do not time out while they wait
    /// for the loop. Called under the consensus lock.
    /// </summary>
    private void DetectStall(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        long stalledFor = _stallTimer.Sample(_context.Replica.Loop, server.Cursors.Committed);
        bool isStalled =
            stalledFor >= Math.Max(MinStallMilliseconds, _context.Options.RequestTimeout.TotalMilliseconds / 2);
        if (isStalled && !_isStalled)
            OnSetback();

        _isStalled = isStalled;
    }

    /// <summary>
    /// Waits until this node has applied the leader's commit index. Returns false if that fails or is too slow, or if
    /// the node still awaits its promotion.
    /// </summary>
    private async Task<bool> TryCatchUpAsync(CancellationToken stopping)
    {
        if (_context.Configuration.Find(_context.NodeId) is not { } self || !self.HasIntendedRole())
            return false;

        // A witness has no data to catch up on, and Raft gives it no read index.
        if (self.Role == MemberRole.Witness)
            return true;

        Completion<bool> caughtUp = new();
        long began = Platform.TickCount;
        return _context.Host.CatchUp(caughtUp.SetResult)
            && await caughtUp.Task.WaitAsync(stopping).ConfigureAwait(false)
            && Platform.TickCount - began < MaxCatchUpTime.TotalMilliseconds;
    }
}
