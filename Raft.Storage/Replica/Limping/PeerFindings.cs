namespace Raft.Storage.Limping;

/// <summary>
/// Turns a peer's late answers into a <see cref="Finding"/>, by comparing their share with that of the other voters.
/// It has no side effects.
/// </summary>
/// <remarks>
/// A peer is blamed if it is late four times as often as other voters. If it is late frequently, the finding is
/// OftenLate, which raises a warning. If it is late persistently, the finding is Slow, which may depose a leader.
/// <para>
/// Packet loss needs a correction, because a lost packet delays all that follows it on a TCP connection. If all links
/// lose packets, the member that sends the most is late most often, although it is no worse than the others. So the
/// more packets the links to the other voters lose, the larger the peer's share of late answers must be:
/// </para>
/// <code>
/// others' loss   for OftenLate   for Slow                         enforced by
/// None           no correction   no correction
/// Light          no correction   two thirds, unless CPU-starved   IsLightLossRuledOut
/// Heavy          95 %            95 %                             IsWorseThan
/// Extreme        never blamed    never blamed                     IsWorseThan
/// </code>
/// </remarks>
internal static class PeerFindings
{
    private enum PacketLoss
    {
        None,
        Light,
        Heavy,
        Extreme,
    }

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
        // A silent voter or a very bad link cannot serve as the baseline.
        PacketLoss otherLoss = LossOnLinkTo(other);
        if (other.HasStoppedAnswering || otherLoss == PacketLoss.Extreme)
            return false;

        // The peer's link may have the same heavy loss, so the peer must be late more often than that explains.
        double share = peer.Late.ShareOf(echoes);
        if (otherLoss == PacketLoss.Heavy && share < Thresholds.NearlyAlwaysLate)
            return false;

        // Even a lossy link has lucky seconds, so its average counts as well.
        double otherShare = Math.Max(other.Late.ShareOf(echoes), other.Late.AverageShare);
        return share >= Thresholds.LateShareFactor * otherShare;
    }

    /// <summary>Whether the peer's streak of late answers has another cause than a light loss on all links.</summary>
    private static bool IsLightLossRuledOut(EchoPeer peer, EchoPeers peers)
    {
        // A light loss explains neither so many late answers, nor a peer whose process is starved of processor time.
        bool isMostlyLate = peer.Late.ShareOf(peer.Late.StreakLength) >= Thresholds.MostlyLate;
        if (isMostlyLate || peer.Report.Has(EchoFlags.IsStarved))
            return true;

        // A loss on all links would also show on the links to the other voters.
        int votersWithoutLoss = 0;
        foreach (EchoPeer other in peers.All)
        {
            if (other != peer && other.Member.IsVoter && LossOnLinkTo(other) == PacketLoss.None)
                votersWithoutLoss++;
        }

        return votersWithoutLoss >= peers.BetterVotersNeeded;
    }

    /// <summary>
    /// A lost packet shows as a spike in latency. Followers send each other few packets, so even one spike counts.
    /// </summary>
    private static PacketLoss LossOnLinkTo(EchoPeer peer) => peer.Late.LatencySpikes switch
    {
        > Thresholds.ExtremeLossSpikes => PacketLoss.Extreme,
        > Thresholds.HeavyLossSpikes => PacketLoss.Heavy,
        > Thresholds.LightLossSpikes => PacketLoss.Light,
        _ => PacketLoss.None,
    };
}
