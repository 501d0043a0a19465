using Raft.Core;

namespace Raft.Storage.Limping;

/// <summary>What this member has measured of another, and what that one has last reported.</summary>
internal sealed class EchoPeer(Member member)
{
    /// <summary>How many echoes can await their verdict.</summary>
    public const int Slots = 32;

    // The usual round trip is the least of the last 6,000 to 12,000. That is ten to twenty minutes of late answers,
    // after which a lasting delay counts as distance.
    private const int RoundTripsPerPeriod = 6000;

    private const int MissedUntilUnanswered = 10;

    private static readonly TimeSpan LongAgo = TimeSpan.FromDays(-1);
    private static readonly TimeSpan SilenceLimit = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ReportLife = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan LastCatchUpRound = TimeSpan.FromSeconds(1);

    private readonly Sample[] _samples = new Sample[Slots];
    private (TimeSpan Previous, TimeSpan Current, int Count) _least = (TimeSpan.MaxValue, TimeSpan.MaxValue, 0);
    private TimeSpan _heardAt = LongAgo;
    private long _frameBytes;
    private int _partialBytes;
    private int _missed;
    private bool _mayBeBehind = true;
    private (long Index, TimeSpan Since)? _catchUpRound;

    public Member Member { get; set; } = member;

    public int Id => Member.Id;

    public EchoReport Report { get; } = new();

    public TimeSpan ReportedAt { get; set; } = LongAgo;

    public LateEchoes Late { get; } = new();

    public Finding Finding { get; set; }

    /// <summary>How many more echoes are sent even in an idle cluster, to learn <see cref="Usual"/>.</summary>
    public int FirstEchoes { get; private set; } = 5;

    /// <summary>The shortest recent round trip; null before the first.</summary>
    public TimeSpan? Least => _least.Count > 0 ? Min(_least.Previous, _least.Current) : null;

    /// <summary>The same, as measured from the other end. That end remembers it when this member restarts.</summary>
    public TimeSpan? TheirLeast { get; set; }

    /// <summary>The round trip that is due to distance; zero until it is known.</summary>
    public TimeSpan Usual => Least is { } own ? Min(own, TheirLeast ?? own) : TimeSpan.Zero;

    /// <summary>How much longer a padded reply took than <see cref="Usual"/>; zero until one was requested.</summary>
    public TimeSpan PaddingTime { get; private set; }

    public bool IsUnanswered => _missed > MissedUntilUnanswered;

    /// <summary>The echoes in a row that it has not answered, although it was known to run.</summary>
    public int Ignored { get; private set; }

    private long Bytes => _frameBytes + _partialBytes;

    public bool IsHeard(TimeSpan now) => now - _heardAt < SilenceLimit;

    public bool HasCurrentReport(TimeSpan now) => now - ReportedAt < ReportLife;

    public void OnFrame(int length, TimeSpan now)
    {
        (_frameBytes, _heardAt) = (_frameBytes + length, now);
        _partialBytes = length >= _partialBytes ? 0 : _partialBytes;
    }

    public void OnPartialFrame(int length, TimeSpan now) => (_partialBytes, _heardAt) = (length, now);

    public void OnSnapshotReply() => _mayBeBehind = true;

    /// <summary>
    /// Returns whether it is catching up after it has joined, was down or got a snapshot. As for a new member (thesis,
    /// section 4.2.1), that takes rounds, and ends with a short one.
    /// </summary>
    /// <param name="committed">This member's commit index.</param>
    /// <param name="now">The time.</param>
    public bool TrackCatchUp(long committed, TimeSpan now)
    {
        if (_mayBeBehind || !IsHeard(now))
            (_catchUpRound, _mayBeBehind) = ((committed, now), false);
        else if (_catchUpRound is { } round && Report.Committed >= round.Index)
            _catchUpRound = now - round.Since > LastCatchUpRound ? (committed, now) : null;

        return _catchUpRound is not null && IsHeard(now);
    }

    /// <param name="slot">The place of the echo among those that await their verdict.</param>
    /// <param name="isSent">False if there is no connection.</param>
    /// <param name="isRunning">Whether this or another member hears it.</param>
    public void OnEcho(int slot, bool isSent, bool isRunning)
    {
        _samples[slot] = new Sample(isSent, Took: null, Bytes);
        FirstEchoes -= isSent && FirstEchoes > 0 ? 1 : 0;
        _missed = Math.Min(_missed, MissedUntilUnanswered) + 1;
        Ignored = isRunning ? Math.Min(Ignored, int.MaxValue - 1) + 1 : 0;
    }

    /// <param name="slot">As in <see cref="OnEcho"/>; null if the echo has been judged.</param>
    /// <param name="took">The round trip.</param>
    /// <param name="isPadded">Whether the reply was padded.</param>
    public void OnReply(int? slot, TimeSpan took, bool isPadded)
    {
        (_missed, Ignored) = (0, 0);
        _least = _least.Count < RoundTripsPerPeriod
            ? (_least.Previous, Min(_least.Current, took), _least.Count + 1) : (_least.Current, took, 1);
        PaddingTime = isPadded ? took - Usual : PaddingTime;
        if (slot is { } place && _samples[place] is { IsSent: true, Took: null } sample)
            _samples[place] = new Sample(IsSent: true, took, Bytes - sample.Bytes);
    }

    public bool WasSent(int slot) => _samples[slot].IsSent;

    /// <summary>The round trip of an echo; null without an answer.</summary>
    public TimeSpan? Took(int slot) => _samples[slot].Took;

    /// <summary>The bytes that it has delivered while an echo waited for its answer.</summary>
    public long BytesDuring(int slot) =>
        _samples[slot].Took is null ? Bytes - _samples[slot].Bytes : _samples[slot].Bytes;

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    /// <summary>Bytes is the total when the echo was sent, and the increase once it is answered.</summary>
    private readonly record struct Sample(bool IsSent, TimeSpan? Took, long Bytes);
}

/// <summary>Which of the recent echoes one member has answered late.</summary>
/// <remarks>A spell is a sequence of late answers without a gap of three seconds.</remarks>
internal sealed class LateEchoes
{
    /// <summary>How long a spell must last before a member counts as slow.</summary>
    public static readonly TimeSpan MinSpell = TimeSpan.FromSeconds(5);

    private const int Remembered = 128;
    private const int LongTermEchoes = 300;

    // Each half of a spell needs one late answer in this many, so that a single pause and some noise are not enough.
    private const int EchoesPerLateAnswer = 12;

    private static readonly TimeSpan MaxGap = TimeSpan.FromSeconds(3);

    // TCP waits at least 200 ms before it repeats a packet for want of an acknowledgement.
    private static readonly TimeSpan MinStumble = TimeSpan.FromMilliseconds(150);

    private UInt128 _bits; // bit 0 is the newest echo
    private (TimeSpan First, TimeSpan Last) _spell;
    private double _longTermShare;
    private TimeSpan? _lastTook;
    private bool _wasSlow;

    /// <summary>The echoes since the current spell began, as far as they are remembered; 0 without a spell.</summary>
    public int SpellLength { get; private set; }

    /// <summary>The share of late answers among all remembered echoes.</summary>
    public double Share => ShareOf(Remembered);

    /// <summary>Whether it was late on three occasions, or for a third of the time.</summary>
    public bool IsFrequent => UInt128.PopCount(_bits & ~(_bits << 1)) >= 3 || 3 * Count(Remembered) >= Remembered;

    /// <summary>Whether the spell is long, and has many late answers throughout.</summary>
    public bool IsPersistent => SpellLength > 0 && _spell.Last - _spell.First >= MinSpell
        && Count(SpellLength / 2) is var newer
        && 2 * EchoesPerLateAnswer * Math.Min(newer, Count(SpellLength) - newer) >= SpellLength;

    /// <summary>How often, in about the last half minute, an answer took far longer than the one before.</summary>
    public double Stumbles { get; private set; }

    /// <param name="isLate">The verdict.</param>
    /// <param name="sentAt">The time of the echo.</param>
    /// <param name="took">The least time that its answer takes; null if the member is down.</param>
    public void Add(bool isLate, TimeSpan sentAt, TimeSpan? took)
    {
        Stumbles += (took - _lastTook > MinStumble ? 1 : 0) - (Stumbles / LongTermEchoes);
        _lastTook = took;
        if (SpellLength > 0 && sentAt - _spell.Last > MaxGap)
            EndSpell();

        _bits = (_bits << 1) | (isLate ? UInt128.One : UInt128.Zero);
        _longTermShare += ((isLate ? 1 : 0) - _longTermShare) / LongTermEchoes;
        _spell = isLate ? (SpellLength == 0 ? sentAt : _spell.First, sentAt) : _spell;
        SpellLength = isLate || SpellLength > 0 ? Math.Min(SpellLength + 1, Remembered) : 0;
    }

    public void OnFoundSlow() => _wasSlow = true;

    /// <summary>Called when the echoes stop. The fault may be over by the time that they resume.</summary>
    public void OnIdle()
    {
        _bits = IsFrequent ? UInt128.Zero : _bits;
        EndSpell();
    }

    /// <summary>The share of late answers among the newest echoes.</summary>
    public double ShareOf(int echoes) => (double)Count(echoes) / echoes;

    /// <summary>
    /// The share that another member must exceed clearly. If all links lose packets, each has lucky seconds, so the
    /// last half minute counts as well.
    /// </summary>
    public double UsualShare(int? echoes) => Math.Max(ShareOf(echoes ?? Remembered), _longTermShare);

    private void EndSpell()
    {
        // A fault that has ended says nothing about the noise that all members share.
        (_longTermShare, Stumbles) = _wasSlow ? (0, 0) : (_longTermShare, Stumbles);
        (SpellLength, _wasSlow) = (0, false);
    }

    private int Count(int echoes) => echoes == 0 ? 0 : (int)UInt128.PopCount(_bits << (Remembered - echoes));
}
