namespace Raft.Storage.Limping;

/// <summary>
/// Tracks the echoes in flight, and decides for each which peers have answered clearly later than the other voters. An
/// echo goes to all peers at the same moment, which cancels this member's own delays and those that all share. This
/// class has no clock and sends nothing.
/// </summary>
/// <remarks>
/// A peer is late after twice the other voters' time plus the margin. That limit is relaxed for delays that another
/// leader would not cure, or that the operator has chosen:
/// <list type="bullet">
/// <item>Distance: the peer's usual round trip is longer than the other voter's.</item>
/// <item>Load: the peer's processor is busy.</item>
/// <item>Backlog: the answer was queued behind other data, which would also delay the other voter if that had to send
/// it. <see cref="BandwidthProbe"/> estimates by how much, from occasional replies that are padded to be large.</item>
/// <item>Catch-up: the peer is a leader that sends a lagging member much data. It then never counts as late.</item>
/// </list>
/// </remarks>
internal sealed class PeerComparison(EchoPeers peers)
{
    private static readonly TimeSpan MinEchoTimeout = TimeSpan.FromMilliseconds(500);

    private readonly EchoPeers _peers = peers;

    // A ring buffer. A slot is an index into it, and each peer stores its reply to an echo under the same slot.
    private readonly Echo[] _echoes = new Echo[EchoPeer.Slots];
    private readonly BandwidthProbe _bandwidth = new(peers);

    // Echoes are numbered from 0, and judged in that order. Those between these two counts are in flight.
    private long _sentCount;
    private long _judgedCount;

    public bool HasEchoesInFlight => _judgedCount < _sentCount;

    private bool HasFreeSlot => _sentCount - _judgedCount < EchoPeer.Slots;

    /// <summary>Begins an echo, and returns its slot for <see cref="EchoPeer.OnEchoBegun"/>.</summary>
    /// <param name="now">The time.</param>
    /// <param name="isPadded">Whether this echo measures bandwidth, by asking some peers to pad their replies.</param>
    public int Begin(TimeSpan now, out bool isPadded)
    {
        Invariant.Check(HasFreeSlot, "the oldest echo is judged before its slot is reused");
        isPadded = _bandwidth.TryRequestPadding(now);
        int slot = SlotOf(_sentCount);
        _echoes[slot] = new Echo(now, isPadded);
        _sentCount++;
        return slot;
    }

    public void OnReply(EchoPeer peer, Echo echo, TimeSpan now)
    {
        // A reply repeats its echo's SentAt. One in the future is from an earlier run of this node, with another clock.
        if (echo.SentAt <= now)
            peer.OnReply(FindSlot(echo), echo, now);
    }

    /// <summary>Judges the echoes that are answered or have timed out, and updates the peers' findings.</summary>
    public void Judge(TimeSpan now)
    {
        while (HasEchoesInFlight)
        {
            // In a full ring the oldest echo cannot wait for its replies, because the next one needs its slot.
            int oldest = SlotOf(_judgedCount);
            if (HasFreeSlot && AwaitsReplies(oldest, now))
                break;

            // Padded replies are slow on purpose.
            if (!_echoes[oldest].IsPadded)
                RecordLateAnswers(oldest, now);

            _judgedCount++;
        }

        foreach (EchoPeer peer in _peers.All)
        {
            peer.Finding = PeerFindings.Of(peer, _peers);
            if (peer.Finding == Finding.Slow)
                peer.Late.OnFoundSlow();
        }
    }

    private static int SlotOf(long number) => (int)(number % EchoPeer.Slots);

    private int? FindSlot(Echo echo)
    {
        for (long number = _sentCount - 1; number >= _judgedCount; number--)
        {
            if (_echoes[SlotOf(number)].SentAt == echo.SentAt)
                return SlotOf(number);
        }

        return null;
    }

    private bool AwaitsReplies(int slot, TimeSpan now)
    {
        bool lacksReply = false;
        TimeSpan longestRoundTrip = TimeSpan.Zero;
        foreach (EchoPeer peer in _peers.All)
        {
            lacksReply |= peer.OwesReply(slot);
            if (peer.Distance.UsualRoundTrip > longestRoundTrip)
                longestRoundTrip = peer.Distance.UsualRoundTrip;
        }

        TimeSpan timeout = MinEchoTimeout + (2 * longestRoundTrip);
        return lacksReply && now - _echoes[slot].SentAt <= timeout;
    }

    private void RecordLateAnswers(int slot, TimeSpan now)
    {
        TimeSpan sentAt = _echoes[slot].SentAt;
        foreach (EchoPeer peer in _peers.All)
        {
            // A peer that is down is not late. Elections deal with it.
            if (!peer.WasSent(slot) || !peer.IsUp(now))
            {
                peer.Late.Add(isLate: false, sentAt, roundTrip: null);
                continue;
            }

            // Padding costs bandwidth, so the probe is told only of answers that need their backlog as an explanation.
            long backlogBytes = peer.BytesDuring(slot);
            bool isLateIgnoringBacklog = IsLate(peer, slot, backlogBytes: 0, now);
            if (isLateIgnoringBacklog)
                _bandwidth.OnLateAnswer(backlogBytes);

            // The answer counts as late only if the backlog does not explain the delay.
            bool isLate = isLateIgnoringBacklog && IsLate(peer, slot, backlogBytes, now);
            peer.Late.Add(isLate, sentAt, RoundTripSoFar(peer, slot, now));
        }
    }

    /// <summary>Whether enough other voters would have answered much sooner behind the same backlog.</summary>
    private bool IsLate(EchoPeer peer, int slot, long backlogBytes, TimeSpan now)
    {
        if (peer.Report.Has(EchoFlags.SendsCatchUp))
            return false;

        TimeSpan roundTrip = RoundTripSoFar(peer, slot, now);
        int fasterVoters = 0;
        foreach (EchoPeer other in _peers.All)
        {
            if (other == peer || !other.Member.IsVoter)
                continue;

            TimeSpan othersTime = RoundTripSoFar(other, slot, now) + _bandwidth.TimeToSendAsLeader(other, backlogBytes);
            TimeSpan allowance = Thresholds.Margin + LoadAllowance(peer) + DistanceAllowance(peer, other);
            if (roundTrip > (Thresholds.RoundTripFactor * othersTime) + allowance)
                fasterVoters++;
        }

        return fasterVoters >= _peers.BetterVotersNeeded;
    }

    private TimeSpan RoundTripSoFar(EchoPeer peer, int slot, TimeSpan now) =>
        peer.RoundTrip(slot) ?? now - _echoes[slot].SentAt;

    /// <summary>Queues grow faster than the load, so the allowance goes by its square.</summary>
    private static TimeSpan LoadAllowance(EchoPeer peer)
    {
        double load = Math.Min(1, peer.Report.Load / 100.0);
        return Thresholds.FullLoadAllowance * load * load;
    }

    private static TimeSpan DistanceAllowance(EchoPeer peer, EchoPeer other)
    {
        TimeSpan extra = peer.Distance.UsualRoundTrip - other.Distance.UsualRoundTrip;
        return extra > TimeSpan.Zero ? Thresholds.DistanceFactor * extra : TimeSpan.Zero;
    }
}
