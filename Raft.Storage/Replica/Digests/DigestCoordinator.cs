using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Digests;

/// <summary>
/// The leader's side of the check that all members have the same state (<see cref="StateDigests"/>). In a comparison,
/// the leader names a log index, and each member replies with a digest (hash) of its state at that index. The leader
/// then sends all members the verdict: the digest that a majority has. A member whose digest differs has diverged, and
/// requests a snapshot. Used under the consensus lock.
/// </summary>
internal sealed class DigestCoordinator(
    RaftReplica replica, StateDigests digests, IDigestSource source, IPeerLinks links)
{
    // The pause after a comparison is at least this multiple of its cost, so digests take 0.5 % of one core at most.
    private const int PauseFactor = 200;

    // Once the leader has its own digest, it waits a limited time for those of the followers. The limit is this factor
    // times the longer of two durations: the election timeout, and the time that the leader's own digest took.
    private const int TimeoutFactor = 5;

    // For each member that waits for a snapshot, the last entry that the snapshot must hold.
    private readonly Dictionary<int, long> _reloads = [];

    // The members that were told to reload their state or have asked to, and have not sent a digest since.
    private readonly HashSet<int> _diverged = [];

    // The comparison in progress, or null.
    private DigestRound? _round;

    // When the last comparison ended, and the minimum pause after it, in milliseconds.
    private long _endedAt = replica.Time.Milliseconds();
    private long _pause;

    // The log index of the last comparison. Periodic comparisons are skipped while the log still ends at this index.
    // The value 0 forces a comparison.
    private long _comparedIndex;
    private bool _isComparisonRequested;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Starts a comparison now, or after the one in progress.</summary>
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
    /// Records a member's reply, which may be the leader's own. The digest is null if the member cannot provide it.
    /// </summary>
    public void OnDigest(RaftServer server, int member, long index, ComputedDigest? digest, bool isConfirmed)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (_round is not { } round || round.Index != index)
            return;

        if (digest is not null)
            _diverged.Remove(member);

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
        _comparedIndex = verdict.Comparison.Differing.Count == 0 ? verdict.Comparison.Index : 0;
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

        _diverged.Add(member);

        // The leader may send its state only if a comparison has confirmed that state. Otherwise request a comparison.
        if (!digests.AgreesWithMajority)
        {
            _isComparisonRequested |= _round is null && Now - _endedAt >= _pause;
            return;
        }

        // The snapshot must cover everything that the member has applied. The member stopped applying before its first
        // request, so the leader's last index at that moment is high enough. A stored snapshot can be sent only once
        // the Raft server has learned of it, so both are checked.
        _reloads.TryAdd(member, server.Cursors.Last);
        if (replica.Snapshots.Latest.Last.Index < _reloads[member])
        {
            if (replica.Loop.AppliedIndex >= _reloads[member])
                replica.Loop.Enqueue(replica.Snapshots.TakeUnlessPaused);
        }
        else if (server.Status().Snapshot?.Last.Index >= _reloads[member] && server.SendSnapshot(member))
        {
            _reloads.Remove(member);
            _comparedIndex = 0; // the next comparison verifies the repair
        }
    }

    public void OnLeaderChanged()
    {
        _round = null;
        _isComparisonRequested = false;
        _reloads.Clear();
        _diverged.Clear();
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

    private void Decide(RaftServer server)
    {
        DigestVerdict verdict = _round!.Decide(_diverged);
        (_, _, IReadOnlyList<int> agreeing, IReadOnlyList<int> differing) = verdict.Comparison;
        bool isQuorum = _round.IsQuorum(agreeing);
        _round = null;

        // The verdict's majority counts only confirmed voters (StateConfirmation), and need not be a Raft quorum.
        // A diverged member cannot lead. If the agreeing members are not a quorum, the differing ones may hold
        // committed entries that the agreeing ones lack, and then nobody could be elected. So the differing members
        // reload one at a time, and only under a leader that agrees.
        bool reloadsInTurn = verdict.Majority is not null && !isQuorum && agreeing.Contains(server.NodeId);
        bool isVoterReloading = _diverged.Any(id => server.Configuration.Find(id) is { IsVoter: true });
        int next = 0; // the member whose turn it is to reload, if any
        if (reloadsInTurn && !isVoterReloading && differing.Count > 0)
            next = differing[0];
        if (next != 0)
            _diverged.Add(next);

        foreach (Member member in server.Configuration.Members.Where(member => member.Id != server.NodeId))
            DigestCodec.WriteVerdict(links.LinkTo(member.Id)?.Queue, VerdictFor(member.Id));

        digests.OnVerdict(server, VerdictFor(server.NodeId));
        // A leader that differs hands over to a member that agrees and can direct the reloads.
        if (!isQuorum && differing.Contains(server.NodeId))
            _ = agreeing.Any(server.TransferLeadership); // stops at the first transfer that begins

        // A member that differs reloads its state only if its verdict has the majority's digest.
        DigestVerdict VerdictFor(int id) =>
            isQuorum || id == next || agreeing.Contains(id) ? verdict : verdict with { Majority = null };
    }
}
