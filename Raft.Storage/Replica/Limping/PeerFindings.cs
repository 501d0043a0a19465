namespace Raft.Storage.Limping;

/// <summary>
/// Turns a peer's late answers into a <see cref="Finding"/>, by comparing their share with that of the other voters.
/// It has no side effects.
/// </summary>
/// <remarks>
/// If all links lose packets, the busiest member is late most often, although it is no worse than the others. Such a
/// shared loss shows as latency spikes on the links to the other voters. The more spikes those have, the more they
/// excuse the peer:
/// <list type="bullet">
/// <item>After one spike, the peer is Slow only if it is mostly late, or starved. It can still be OftenLate.</item>
/// <item>After several, the peer is worse than such a voter only if it is nearly always late.</item>
/// <item>After many, the peer is never worse than such a voter.</item>
/// </list>
/// </remarks>
internal static class PeerFindings
{
    public static Finding Of(EchoPeer peer, EchoPeers peers)
    {
        if (IsSlow(peer, peers))
            return Finding.Slow;

        if (peer.HasStoppedAnswering)
            return Finding.Unanswered;

        if (peer.Late.IsFrequent && IsWorseThanOthers(peer, peers, LateEchoes.WindowLength))
            return Finding.OftenLate;

        return Finding.Answers;
    }

    private static bool IsSlow(EchoPeer peer, EchoPeers peers) =>
        peer.Late.IsPersistent
        && IsWorseThanOthers(peer, peers, peer.Late.StreakLength)
        && IsLightLossRuledOut(peer, peers);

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

        if (MayBeHeavySharedLoss(voter, peersShare))
            return false;

        // Even a lossy link has lucky seconds, so the voter's average counts as well.
        double votersShare = Math.Max(late.ShareOf(echoes), late.AverageShare);
        return peersShare >= Thresholds.LateShareFactor * votersShare;
    }

    /// <summary>Whether the voter's link loses packets too, and such a loss could explain the peer's share.</summary>
    private static bool MayBeHeavySharedLoss(EchoPeer voter, double peersShare) =>
        voter.Late.LatencySpikes > Thresholds.SeveralSpikes && peersShare < Thresholds.NearlyAlwaysLate;

    /// <summary>
    /// Whether a light loss on all links cannot explain the peer's streak. Followers send each other few packets, so
    /// between them such a loss shows as a single latency spike at first.
    /// </summary>
    private static bool IsLightLossRuledOut(EchoPeer peer, EchoPeers peers)
    {
        // A light loss explains neither so many late answers, nor a peer whose process is starved of processor time.
        bool isMostlyLate = peer.Late.ShareOf(peer.Late.StreakLength) >= Thresholds.MostlyLate;
        if (isMostlyLate || peer.Report.Has(EchoFlags.IsStarved))
            return true;

        // Otherwise, enough other links must show no sign of a loss.
        int votersWithoutSpike = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && other.Late.LatencySpikes <= Thresholds.OneSpike)
                votersWithoutSpike++;
        }

        return votersWithoutSpike >= peers.BetterVotersNeeded;
    }
}
