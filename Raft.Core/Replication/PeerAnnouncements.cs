namespace Raft.Core;

/// <summary>What the leader has announced to one peer (<see cref="FollowerCommit"/>).</summary>
internal sealed class PeerAnnouncements
{
    // A run lasts from a start of the peer to its next restart.
    private long _runId; // from the latest acknowledgement that had one
    private long _acknowledgedRound; // the latest round that such an acknowledgement echoed
    private long _announcedToEarlierRun; // Highest when the run id last changed

    /// <summary>The index up to which the peer's forwarded proposals wait for an announcement.</summary>
    public long AwaitedIndex { get; set; }

    /// <summary>The index that the last request announced; 0 if it announced none.</summary>
    public long Latest { get; private set; }

    /// <summary>The highest index that any request of this term announced.</summary>
    public long Highest { get; private set; }

    public void Record(long index)
    {
        Latest = index;
        Highest = Math.Max(Highest, index);
    }

    /// <summary>Records the run id and round of an acknowledgement. A new run id shows a restart of the peer.</summary>
    public void DetectRestart(in AppendReply reply)
    {
        if (!reply.Success || reply.RunId == 0)
            return;

        if (reply.RunId != _runId)
        {
            _runId = reply.RunId;
            _announcedToEarlierRun = Highest;
        }

        _acknowledgedRound = Math.Max(_acknowledgedRound, reply.Round);
    }

    /// <summary>
    /// Whether the peer may have committed beyond the leader's commit index before a round began. If so, reads must
    /// wait for the announced entries.
    /// </summary>
    /// <remarks>
    /// An acknowledgement covers all that the peer has committed early since it started. Suppose that 7 was announced,
    /// and the leader has committed 5. If the peer acknowledges only 5 in this round, it cannot have committed 7
    /// earlier. But a restarted peer has forgotten what it committed, so announcements from before its last restart
    /// remain in doubt.
    /// </remarks>
    public bool MayHaveCommittedBeyond(long committed, long round)
    {
        bool hasAcknowledgedInRound = _acknowledgedRound >= round;
        long highestInDoubt = hasAcknowledgedInRound ? _announcedToEarlierRun : Highest;
        return highestInDoubt > committed;
    }
}
