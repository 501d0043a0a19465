using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>
/// Finds the members that answer this one clearly later than the other voters do. An echo goes to all members at the
/// same moment, which cancels this member's own delays and those that all share.
/// </summary>
/// <remarks>
/// A member is compared with its rivals: the voters other than itself and this member. As many of them must be faster
/// as this member would need for a majority. Four things excuse a delay, because another leader would not cure it or
/// the operator has chosen it: the member's usual distance, the bytes that it has delivered meanwhile, the load on its
/// processor, and a member that it helps to catch up. This class has no clock and sends nothing.
/// </remarks>
internal sealed class PeerComparison
{
    // An answer is late after twice the time of the rivals, plus the margin.
    private const double TimeFactor = 2;

    // The usual round trip is a minimum, and long links have jitter.
    private const double DistanceFactor = 1.5;

    // A member must be late this many times as often as its rivals.
    private const double ShareFactor = 4;

    // A single stumble counts for about ten seconds.
    private const double OneStumble = 0.7, SomeStumbles = 1.5, ManyStumbles = 4.5;
    private const double Mostly = 2.0 / 3, NearlyAlways = 0.95;

    private static readonly TimeSpan Margin = TimeSpan.FromMilliseconds(20);

    // Requests queue in a busy process. The excuse grows with the square of its load, up to this for a whole core.
    private static readonly TimeSpan FullLoadExcuse = TimeSpan.FromMilliseconds(200);

    // An echo is judged without its missing answers after this time, plus twice the longest usual round trip.
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan PaddingInterval = TimeSpan.FromSeconds(2);

    private readonly Echo[] _echoes = new Echo[EchoPeer.Slots];
    private readonly List<double> _ofRivals = [];
    private long _sent;
    private long _judged;
    private TimeSpan? _paddedAt;
    private bool _needsPadding;

    /// <summary>The members that this one measures: all for a voter, and the voters for a learner.</summary>
    public List<EchoPeer> Peers { get; } = [];

    public int Voters { get; private set; }

    public int Majority => (Voters / 2) + 1;

    public bool HasUnjudged => _judged < _sent;

    public EchoPeer? Find(int id)
    {
        foreach (EchoPeer peer in Peers)
        {
            if (peer.Id == id)
                return peer;
        }

        return null;
    }

    /// <summary>A member at a new address is measured anew, because its distance may have changed.</summary>
    public void Configure(ClusterConfiguration members, int self)
    {
        bool isVoter = members.Find(self) is { IsVoter: true };
        EchoPeer[] before = [.. Peers];
        Voters = members.Members.Count(member => member.IsVoter);
        Peers.Clear();
        foreach (Member member in members.Members.Where(one => one.Id != self && (isVoter || one.IsVoter)))
        {
            Peers.Add(Array.Find(before, peer => peer.Id == member.Id && peer.Member.Address == member.Address)
                ?? new EchoPeer(member));
            Peers[^1].Member = member;
        }
    }

    /// <summary>Begins an echo. The caller reports it to each peer with the returned slot.</summary>
    /// <param name="now">The time.</param>
    /// <param name="isPadded">Whether the peers that are not late are to pad their replies.</param>
    public int Begin(TimeSpan now, out bool isPadded)
    {
        Invariant.Check(_sent - _judged < EchoPeer.Slots, "the oldest echo is judged before its slot is reused");
        isPadded = _needsPadding && !(now - _paddedAt < PaddingInterval);
        (_needsPadding, _paddedAt) = (false, isPadded ? now : _paddedAt);
        int slot = SlotOf(_sent++);
        _echoes[slot] = new Echo(now, isPadded);
        return slot;
    }

    public void OnReply(EchoPeer peer, Echo echo, TimeSpan now)
    {
        int? slot = null;
        for (long number = _judged; number < _sent; number++)
            slot = _echoes[SlotOf(number)].SentAt == echo.SentAt ? SlotOf(number) : slot;

        // The reply may be meant for an earlier run of this node, whose clock was another.
        if (echo.SentAt <= now)
            peer.OnReply(slot, now - echo.SentAt, echo.IsPadded);
    }

    /// <summary>Judges the echoes that are answered or overdue, and updates the peers' findings.</summary>
    public void Judge(TimeSpan now)
    {
        for (; HasUnjudged && (_sent - _judged == EchoPeer.Slots || IsComplete(SlotOf(_judged), now)); _judged++)
        {
            int slot = SlotOf(_judged);
            if (_echoes[slot].IsPadded)
                continue;

            TimeSpan sentAt = _echoes[slot].SentAt;
            foreach (EchoPeer peer in Peers)
            {
                // A silent member is down, which elections deal with.
                TimeSpan? took = peer.WasSent(slot) && peer.IsHeard(now) ? peer.Took(slot) ?? now - sentAt : null;
                peer.Late.Add(took is not null && IsLate(peer, slot, now - sentAt), sentAt, took);
            }
        }

        foreach (EchoPeer peer in Peers)
        {
            peer.Finding = FindingOf(peer);
            if (peer.Finding == Finding.Slow)
                peer.Late.OnFoundSlow();
        }
    }

    private static int SlotOf(long number) => (int)(number % EchoPeer.Slots);

    private bool IsComplete(int slot, TimeSpan now)
    {
        (bool isAnswered, TimeSpan farthest) = (true, TimeSpan.Zero);
        foreach (EchoPeer peer in Peers)
        {
            isAnswered &= !peer.WasSent(slot) || peer.Took(slot) is not null;
            farthest = peer.Usual > farthest ? peer.Usual : farthest;
        }

        return isAnswered || now - _echoes[slot].SentAt > Patience + (2 * farthest);
    }

    private bool IsLate(EchoPeer peer, int slot, TimeSpan age)
    {
        if (peer.Report.Has(EchoFlags.SendsCatchUp))
            return false;

        double load = Math.Min(1, peer.Report.Load / 100.0);
        double took = ((peer.Took(slot) ?? age) - Margin - (FullLoadExcuse * load * load)).Ticks;

        // As the leader, a rival would have to send those bytes to every member.
        long bytes = peer.BytesDuring(slot);
        double paddings = (double)bytes * Peers.Count / EchoCodec.PaddingBytes;
        if (took <= OfRivals(peer, (peer, slot, age, paddings: 0.0), Limit))
            return false;

        _needsPadding |= bytes >= EchoCodec.PaddingBytes / 4;
        return took > OfRivals(peer, (peer, slot, age, paddings), Limit);

        static double Limit(EchoPeer rival, (EchoPeer Peer, int SlotNumber, TimeSpan Age, double Paddings) echo) =>
            (TimeFactor * (rival.Took(echo.SlotNumber) ?? echo.Age).Ticks)
            + (TimeFactor * echo.Paddings * rival.PaddingTime.Ticks)
            + (DistanceFactor * Math.Max(0, (echo.Peer.Usual - rival.Usual).Ticks));
    }

    private Finding FindingOf(EchoPeer peer)
    {
        LateEchoes late = peer.Late;
        return late.IsPersistent && late.ShareOf(late.SpellLength) is var inSpell
            && Exceeds(inSpell, late.SpellLength) && !MayBeSharedLoss(peer, inSpell) ? Finding.Slow
            : peer.IsUnanswered ? Finding.Unanswered
            : late.IsFrequent && Exceeds(late.Share, null) ? Finding.OftenLate
            : Finding.Answers;

        bool Exceeds(double share, int? echoes) => share >= OfRivals(peer, echoes, ShareToBeat);
    }

    /// <summary>
    /// Followers send each other few packets, so a light loss on all links shows there as a single stumble at first.
    /// </summary>
    private bool MayBeSharedLoss(EchoPeer peer, double share) =>
        share < Mostly && !peer.Report.Has(EchoFlags.IsStarved)
        && OfRivals(peer, 0, static (rival, _) => rival.Late.Stumbles) > OneStumble;

    /// <summary>
    /// If all links lose packets, those of the leader stall most often, because they carry the most. So a rival that
    /// stumbles now and then beats only a member that is nearly always late, and one that does so often beats none.
    /// </summary>
    private static double ShareToBeat(EchoPeer rival, int? echoes) =>
        rival.IsUnanswered || rival.Late.Stumbles > ManyStumbles ? double.PositiveInfinity : Math.Max(
            ShareFactor * rival.Late.UsualShare(echoes), rival.Late.Stumbles > SomeStumbles ? NearlyAlways : 0);

    /// <summary>The least value that enough rivals stay within; infinite if there are too few.</summary>
    private double OfRivals<TState>(EchoPeer peer, TState state, Func<EchoPeer, TState, double> value)
    {
        _ofRivals.Clear();
        foreach (EchoPeer rival in Peers)
        {
            if (rival != peer && rival.Member.IsVoter)
                _ofRivals.Add(value(rival, state));
        }

        _ofRivals.Sort();
        int needed = Math.Max(1, Majority - 1);
        return needed <= _ofRivals.Count ? _ofRivals[needed - 1] : double.PositiveInfinity;
    }
}
