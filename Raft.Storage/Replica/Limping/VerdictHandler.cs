using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>
/// Acts on each <see cref="LimpVerdict"/>. It lists the members that limp for operators, replaces a slow leader, and
/// makes this member unready if its requests keep waiting. Used under the consensus lock, unless documented otherwise.
/// </summary>
/// <remarks>
/// If a slow leader does not hand over, the followers ignore its messages and elect another. That does not bear on
/// safety, because to Raft it is a partition.
/// </remarks>
internal sealed class VerdictHandler(
    RaftReplica replica,
    ReplicaOptions options,
    EchoPeers peers,
    LimpingMembers limping,
    RecoveringPeers recovering,
    LeaderReplacement replacement,
    WaitHistory waits)
{
    private volatile bool _isUnready;
    private volatile bool _isHandOverDue;

    /// <summary>
    /// Whether this member reports itself as unready, so that load balancers send its clients to faster members.
    /// Thread-safe.
    /// </summary>
    public bool IsUnready => _isUnready;

    /// <summary>Whether this member leads, and is to hand over. Thread-safe.</summary>
    public bool IsHandOverDue => _isHandOverDue;

    public void Handle(RaftServer server, LimpVerdict verdict, TimeSpan now)
    {
        RecordLimpingMembers(verdict, now);
        AdvanceReplacement(server, verdict, now);
        UpdateReadiness(server, verdict, now);
    }

    public void OnStateChanged(RaftChange change)
    {
        replacement.OnStateChanged(change.Term, change.Leader, options.TimeProvider.Elapsed());

        // A new leader is ready at once, and a former leader has nothing left to hand over.
        if (change.Role == RaftRole.Leader)
            _isUnready = false;
        else
            _isHandOverDue = false;
    }

    public void ResetReadiness() => _isUnready = false;

    public void Stop()
    {
        _isUnready = false;
        _isHandOverDue = false;
    }

    private void RecordLimpingMembers(LimpVerdict verdict, TimeSpan now)
    {
        foreach (LimpingMember member in verdict.Limping)
            limping.Add(member, now);

        recovering.Update(verdict, peers);
    }

    private void AdvanceReplacement(RaftServer server, LimpVerdict verdict, TimeSpan now)
    {
        int leader = replacement.Leader;
        bool wasIgnored = replacement.Ignores(leader);
        replacement.Update(verdict, server.Term, server.Options.ElectionTimeout, now);

        // The slow leader tracks the stages of its own replacement too, but only the others force the election.
        bool isNewlyIgnored = !wasIgnored && replacement.Ignores(leader);
        if (isNewlyIgnored && leader != server.NodeId)
            ForceElection(server, leader);

        _isHandOverDue = server.Role == RaftRole.Leader && replacement.IsAttemptRunning;
    }

    private void ForceElection(RaftServer server, int leader)
    {
        options.Logger.LogWarning(
            "Node {NodeId} is slow and has not handed over, so another leader is elected", leader);
        replica.Steps.AdvanceTime(server); // timeouts that begin here must count from now
        server.PeerDisconnected(leader);
    }

    /// <summary>
    /// A verdict covers the waits of one round. The member turns unready only when they have been too long for seconds.
    /// </summary>
    private void UpdateReadiness(RaftServer server, LimpVerdict verdict, TimeSpan now)
    {
        if (SelfMonitor.ServesRequests(server))
            waits.OnVerdict(verdict.WaitsTooLong, now);

        // A load balancer may know only the leader, so a slow leader stays ready until an election is forced.
        // WaitComparison has the same rule, but the history may hold waits from before this member became leader.
        bool mustStayReady = server.Role == RaftRole.Leader && !replacement.IsForcedElectionPending;
        _isUnready = waits.HasLastingWaits && !mustStayReady;
    }
}
