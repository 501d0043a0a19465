namespace Raft.Storage.Limping;

/// <summary>
/// Turns a peer's late answers into a <see cref="Finding"/>, by comparing their share with that of the other voters.
/// It has no side effects.
/// </summary>
internal static class PeerFindings
{
    public static Finding Of(EchoPeer peer, EchoPeers peers)
    {
        LateEchoes late = peer.Late;
        if (late.IsPersistent && IsWorseThanOthers(peer, peers, late.StreakLength) && !MayBeSharedLoss(peer, peers))
            return Finding.Slow;

        if (peer.HasStoppedAnswering)
            return Finding.Unanswered;

        if (late.IsFrequent && IsWorseThanOthers(peer, peers, LateEchoes.WindowLength))
            return Finding.OftenLate;

        return Finding.Answers;
    }

    /// <summary>Compares the shares of late answers among the given number of the newest echoes.</summary>
    private static bool IsWorseThanOthers(EchoPeer peer, EchoPeers peers, int echoes)
    {
        double share = peer.Late.ShareOf(echoes);
        int betterVoters = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && IsClearlyBetter(other, share, echoes))
                betterVoters++;
        }

        return betterVoters >= peers.BetterVotersNeeded;
    }

    /// <summary>Whether a voter is clearly better than a peer with the given share of late answers.</summary>
    private static bool IsClearlyBetter(EchoPeer voter, double peersShare, int echoes)
    {
        LateEchoes late = voter.Late;
        if (voter.HasStoppedAnswering || late.LatencySpikes > Thresholds.ManySpikes)
            return false;

        // If all links lose packets, those of the leader stall most often, because they carry the most.
        if (late.LatencySpikes > Thresholds.SeveralSpikes && peersShare < Thresholds.NearlyAlwaysLate)
            return false;

        // Even a lossy link has lucky seconds, so the voter's average counts as well.
        double votersShare = Math.Max(late.ShareOf(echoes), late.AverageShare);
        return peersShare >= Thresholds.LateShareFactor * votersShare;
    }

    /// <summary>
    /// Whether a light loss on all links could explain the peer's streak. Followers send each other few packets, so
    /// between them such a loss shows as a single latency spike at first.
    /// </summary>
    private static bool MayBeSharedLoss(EchoPeer peer, EchoPeers peers)
    {
        bool isMostlyLate = peer.Late.ShareOf(peer.Late.StreakLength) >= Thresholds.MostlyLate;
        if (isMostlyLate || peer.Report.Has(EchoFlags.IsStarved))
            return false;

        int votersWithoutSpike = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && other.Late.LatencySpikes <= Thresholds.OneSpike)
                votersWithoutSpike++;
        }

        return votersWithoutSpike < peers.BetterVotersNeeded;
    }
}
