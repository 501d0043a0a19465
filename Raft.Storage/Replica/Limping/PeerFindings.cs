namespace Raft.Storage.Limping;

/// <summary>
/// Turns a peer's late answers into a <see cref="Finding"/>, by comparing their share with that of the other voters.
/// It has no side effects.
/// </summary>
/// <remarks>
/// A lost packet delays all that follows it on a TCP connection. So if all links lose packets, the member that sends
/// the most is late most often, although it is no worse than the others. Such a shared loss shows as latency spikes on
/// the links to the other voters. For example, follower A finds that leader L is late far more often than follower B.
/// With these three voters, what A concludes about L depends on its link to B:
/// <code>
/// spikes on the link to B   loss       finding about L
/// none                      none       OftenLate, and Slow if that persists
/// one                       light      the same, but Slow only if L is late 2/3 of the time or lacks processor time
/// several (from two)        heavy      OftenLate or Slow only if L is late 95 % of the time
/// many (from five)          very bad   neither, because B is useless for comparison
/// </code>
/// IsLightLossRuledOut checks the second row, which concerns only Slow. IsWorseThan checks the last two.
/// </remarks>
internal static class PeerFindings
{
    public static Finding Of(EchoPeer peer, EchoPeers peers)
    {
        // This comes first, because a very slow peer still sends data, but may answer no echo for seconds.
        if (IsSlow(peer, peers))
            return Finding.Slow;

        // Any other silent peer may simply be down, so its earlier late answers must not raise a warning.
        if (peer.HasStoppedAnswering)
            return Finding.Unanswered;

        if (peer.Late.IsFrequent && IsWorseThanOthers(peer, peers, LateEchoes.WindowLength))
            return Finding.OftenLate;

        return Finding.Answers;
    }

    /// <summary>This finding may depose a leader, so it must rule out even a light loss on all links.</summary>
    private static bool IsSlow(EchoPeer peer, EchoPeers peers) =>
        peer.Late.IsPersistent
        && IsWorseThanOthers(peer, peers, peer.Late.StreakLength)
        && IsLightLossRuledOut(peer, peers);

    /// <summary>Whether the peer is worse than enough of the other voters.</summary>
    private static bool IsWorseThanOthers(EchoPeer peer, EchoPeers peers, int echoes)
    {
        int betterVoters = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && IsWorseThan(peer, other, echoes))
                betterVoters++;
        }

        return betterVoters >= peers.BetterVotersNeeded;
    }

    /// <summary>Compares the shares of late answers among the given number of the newest echoes.</summary>
    private static bool IsWorseThan(EchoPeer peer, EchoPeer other, int echoes)
    {
        // A very bad link cannot serve as the baseline.
        if (other.HasStoppedAnswering || HasManySpikes(other))
            return false;

        // If the other link loses packets too, the peer must be late more often than any loss explains.
        double share = peer.Late.ShareOf(echoes);
        if (HasSeveralSpikes(other) && share < Thresholds.NearlyAlwaysLate)
            return false;

        // Even a lossy link has lucky seconds, so its average counts as well.
        double otherShare = Math.Max(other.Late.ShareOf(echoes), other.Late.AverageShare);
        return share >= Thresholds.LateShareFactor * otherShare;
    }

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
        int votersWithoutLoss = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && !HasAnySpike(other))
                votersWithoutLoss++;
        }

        return votersWithoutLoss >= peers.BetterVotersNeeded;
    }

    // The number of recent latency spikes grades a link's packet loss. That count decays, so each threshold lies a
    // little below its whole number: a single spike exceeds OneSpike.
    private static bool HasAnySpike(EchoPeer peer) => peer.Late.LatencySpikes > Thresholds.OneSpike;

    private static bool HasSeveralSpikes(EchoPeer peer) => peer.Late.LatencySpikes > Thresholds.SeveralSpikes;

    private static bool HasManySpikes(EchoPeer peer) => peer.Late.LatencySpikes > Thresholds.ManySpikes;
}
