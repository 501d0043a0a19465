using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Digests;

/// <summary>
/// The leader's side of the check that all members have the same state (<see cref="StateDigests"/>). Used under the
/// consensus lock.
/// </summary>
internal sealed class DigestCoordinator(
    RaftReplica replica, StateDigests digests, IDigestSource source, IPeerLinks links)
{
    // The pause after a comparison is at least this multiple of its cost, so digests take 0.5 % of one core at most.
    private const int PauseFactor = 200;

    // Once the leader has its own digest, it waits a limited time for those of the followers. The limit is this factor
    // times the longer of two durations: the election timeout, and the time that the leader's own digest took.
    private const int TimeoutFactor = 5;

    private const long NotCompared = 0;

    // For each member that waits for a snapshot, the last entry that the snapshot must hold.
    private readonly Dictionary<int, long> _neededSnapshotIndexes = [];

    // The members that were told to reload their state or have asked to, and have not sent a digest since.
    private readonly HashSet<int> _reloading = [];

    // The comparison in progress, or null.
    private DigestRound? _round;

    // When the last comparison ended, and the minimum pause after it, in milliseconds.
    private long _endedAt = replica.Time.Milliseconds();
    private long _pause;

    // The log index of the last comparison. Periodic comparisons are skipped while the log still ends at this index.
    private long _comparedIndex;
    private bool _isComparisonRequested;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Starts a comparison now, or after the one in progress. Does nothing unless this node leads.</summary>
    public void OnComparisonRequested(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        _isComparisonRequested = server.Role == RaftRole.Leader;
        OnTick(server);
    }

    public void OnTick(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (server.Role != RaftRole.Leader)
            return;

        if (_round is not null && Now >= _round.Deadline)
            Decide(server);
        else if (_round is null && IsDue(server))
            Begin(server);
    }

    /// <summary>
    /// Records a member's reply, which may be the leader's own. The digest is null if the member cannot provide it. The
    /// flag isConfirmed says whether it may count towards the majority (see RepairOneAtATime).
    /// </summary>
    public void OnDigest(RaftServer server, int member, long index, ComputedDigest? digest, bool isConfirmed)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (_round is not { } round || round.Index != index)
            return;

        if (digest is not null)
            _reloading.Remove(member);

        round.Add(member, digest, isConfirmed);
        if (round.IsComplete)
        {
            Decide(server);
        }
        else if (member == server.NodeId)
        {
            long timeout = (long)server.Options.ElectionTimeout.TotalMilliseconds;
            round.Deadline = Now + (TimeoutFactor * Math.Max(timeout, Now - round.StartedAt));
        }
    }

    /// <summary>
    /// Records when a comparison ended and what it cost. Called on every member, so that a newly elected leader also
    /// observes the pause before the next comparison.
    /// </summary>
    public void OnVerdict(DigestVerdict verdict)
    {
        _endedAt = Now;
        _pause = (long)(verdict.Cost.TotalMilliseconds * PauseFactor);

        // After a difference was found, compare again even if the log has not grown, to find out whether the difference
        // has been repaired.
        _comparedIndex = verdict.Comparison.Differing.Count == 0 ? verdict.Comparison.Index : NotCompared;
    }

    /// <summary>
    /// Handles a diverged member's request for a snapshot. The member repeats the request until it has received a
    /// snapshot. Each call of this method does the next of three steps: verify the leader's own state, take a recent
    /// enough snapshot, send it.
    /// </summary>
    public void OnSnapshotRequested(RaftServer server, int member)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (server.Role != RaftRole.Leader || IsReceivingSnapshot(server, member))
            return;

        _reloading.Add(member);

        // The leader may send its state only if it has matched the majority's.
        if (!digests.AgreesWithMajority)
            RequestComparisonIfIdle();
        else
            TakeOrSendSnapshot(server, member);
    }

    public void OnLeaderChanged()
    {
        _round = null;
        _isComparisonRequested = false;
        _neededSnapshotIndexes.Clear();
        _reloading.Clear();
    }

    private void RequestComparisonIfIdle()
    {
        if (_round is null && Now - _endedAt >= _pause)
            _isComparisonRequested = true;
    }

    private void TakeOrSendSnapshot(RaftServer server, int member)
    {
        // The snapshot must cover everything that the member has applied. The member stopped applying before its first
        // request, so the leader's last index at that moment is high enough.
        _neededSnapshotIndexes.TryAdd(member, server.Cursors.Last);
        long needed = _neededSnapshotIndexes[member];
        if (replica.Snapshots.Latest.Last.Index < needed)
        {
            if (replica.Loop.AppliedIndex >= needed)
                replica.Loop.Enqueue(replica.Snapshots.TakeUnlessPaused);

            return;
        }

        // Raft learns of a snapshot shortly after its file is stored, and cannot send it before that.
        bool isKnownToRaft = server.Status().Snapshot?.Last.Index >= needed;
        if (isKnownToRaft && server.SendSnapshot(member))
        {
            _neededSnapshotIndexes.Remove(member);
            _comparedIndex = NotCompared; // the next comparison verifies the repair
        }
    }

    private static bool IsReceivingSnapshot(RaftServer server, int member) =>
        server.Status().Peers.Any(peer => peer.Id == member && peer.State == PeerState.Snapshot);

    private bool IsDue(RaftServer server)
    {
        long interval = (long)source.Interval.TotalMilliseconds;
        bool isPeriodic = interval > 0 && Now - _endedAt >= Math.Max(interval, _pause)
            && server.Cursors.Last != _comparedIndex && server.Configuration.Members.Count > 1;
        return (_isComparisonRequested || isPeriodic) && source.IsSupportedByAll && !server.Configuration.IsJoint;
    }

    /// <summary>
    /// Starts a comparison at the last index of the log. On each link the request is sent before any later entry, so no
    /// member has applied beyond that index when the request arrives.
    /// </summary>
    private void Begin(RaftServer server)
    {
        // Ask the connected members, except witnesses, which have no state.
        int[] others = [.. server.Configuration.Members
            .Where(member => member.Id != server.NodeId && member.Role != MemberRole.Witness)
            .Select(member => member.Id).Where(id => links.LinkTo(id)?.Queue is not null)];
        long index = server.Cursors.Last;
        _isComparisonRequested = false;
        _round = new DigestRound(index, server.Configuration, [server.NodeId, .. others], Now)
        {
            Deadline = Now + StateDigests.MaxRoundMilliseconds,
        };
        foreach (int id in others)
            DigestCodec.WriteRequest(links.LinkTo(id)?.Queue, server.Term, index);

        digests.OnRequest(server, server.NodeId, index);
    }

    /// <summary>Ends the comparison, and sends the verdict. Members that differ then reload from a snapshot.</summary>
    private void Decide(RaftServer server)
    {
        DigestVerdict verdict = _round!.Decide(_reloading);
        bool doesQuorumAgree = _round.IsQuorum(verdict.Comparison.Agreeing);
        _round = null;
        if (doesQuorumAgree)
            SendVerdict(server, verdict, mayActOnIt: static _ => true);
        else
            RepairOneAtATime(server, verdict);
    }

    /// <summary>Lets at most one member reload. If the leader itself differs, it hands over instead.</summary>
    /// <remarks>
    /// The verdict's majority counts only "confirmed" voters, which excludes new ones whose state has never been
    /// verified (<c>StateConfirmation</c>). So one old voter can overrule two new ones, although it is no Raft quorum
    /// and may lack committed entries. If the two new ones reloaded together, there might be nobody to elect, because a
    /// reloading member cannot lead.
    /// </remarks>
    private void RepairOneAtATime(RaftServer server, DigestVerdict verdict)
    {
        int nextToReload = NextToReload(server, verdict);
        if (nextToReload != 0)
            _reloading.Add(nextToReload);

        IReadOnlyList<int> agreeing = verdict.Comparison.Agreeing;
        SendVerdict(server, verdict, mayActOnIt: id => id == nextToReload || agreeing.Contains(id));
        if (verdict.Comparison.Differing.Contains(server.NodeId))
            HandOverToAny(server, agreeing);
    }

    private void SendVerdict(RaftServer server, DigestVerdict verdict, Func<int, bool> mayActOnIt)
    {
        foreach (Member member in server.Configuration.Members.Where(member => member.Id != server.NodeId))
            DigestCodec.WriteVerdict(links.LinkTo(member.Id)?.Queue, VerdictFor(member.Id));

        digests.OnVerdict(server, VerdictFor(server.NodeId));

        // Withholding the majority's digest keeps a member from reloading.
        DigestVerdict VerdictFor(int id) => mayActOnIt(id) ? verdict : verdict with { Majority = null };
    }

    /// <summary>The one differing member that may reload now, or 0.</summary>
    private int NextToReload(RaftServer server, DigestVerdict verdict)
    {
        StateComparison comparison = verdict.Comparison;
        bool doesLeaderAgree = verdict.Majority is not null && comparison.Agreeing.Contains(server.NodeId);
        bool isVoterReloading = _reloading.Any(id => server.Configuration.Find(id) is { IsVoter: true });
        return doesLeaderAgree && !isVoterReloading && comparison.Differing.Count > 0 ? comparison.Differing[0] : 0;
    }

    private static void HandOverToAny(RaftServer server, IReadOnlyList<int> members)
    {
        foreach (int member in members)
        {
            if (server.TransferLeadership(member))
                return;
        }
    }
}
