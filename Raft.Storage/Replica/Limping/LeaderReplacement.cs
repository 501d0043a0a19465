namespace Raft.Storage.Limping;

/// <summary>How far the replacement of a slow leader has come.</summary>
internal enum ReplacementStage
{
    /// <summary>The leader stays.</summary>
    None,

    /// <summary>The leader is to hand over.</summary>
    HandOver,

    /// <summary>It has not, so the followers ignore it, and elect another as if it had died.</summary>
    Election,
}

/// <summary>
/// Decides when a leader that a majority finds slow is replaced. Every member runs this on the same reports, so all
/// reach each stage at about the same time. This class has no clock and sends nothing.
/// </summary>
/// <remarks>
/// The leader first gets time to hand over, which costs clients the least and lets its leader work end. But its request
/// to campaign can be stuck behind a backlog for many seconds, so the followers then act without it.
/// </remarks>
internal sealed class LeaderReplacement
{
    /// <summary>How long the followers wait for the hand-over, once the leader's work may have ended.</summary>
    public static readonly TimeSpan HandOverTime = TimeSpan.FromSeconds(2);

    // The longest wait is about 85 minutes.
    private const int MaxDoublings = 10;

    // A verdict this recent is the reason for a change of leader.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    // A former leader's backlog has drained after this time. If it still limps, the fault was its own.
    private static readonly TimeSpan ProofTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan ResetTime = TimeSpan.FromMinutes(10);

    private long _term;
    private TimeSpan _ledSince;
    private TimeSpan? _slowSince;
    private TimeSpan? _lastSlowAt; // in this term
    private (TimeSpan Election, TimeSpan End) _attempt;
    private int _failedAttempts;

    /// <summary>The latest known leader. It is kept during an election.</summary>
    public int Leader { get; private set; }

    /// <summary>The leader that <see cref="Leader"/> has replaced for being slow; otherwise 0.</summary>
    public int Deposed { get; private set; }

    /// <summary>
    /// How many changes of leader in a row are not known to have helped. Each doubles the time for which the next
    /// leader must be slow. Followers adopt the leader's number, so a restart does not lose it.
    /// </summary>
    public int Doublings { get; set => field = Math.Min(value, MaxDoublings); }

    public ReplacementStage Stage { get; private set; }

    /// <summary>Whether the followers have begun to elect a successor for <see cref="Leader"/>.</summary>
    public bool IsOverruled { get; private set; }

    /// <summary>Whether a verdict stands, so that the measuring must go on.</summary>
    public bool IsPending => _slowSince is not null || Stage != ReplacementStage.None;

    public void OnStateChanged(long term, int leader, TimeSpan now)
    {
        if (term != _term)
            (Stage, _slowSince) = (ReplacementStage.None, null);

        if (term == _term || leader == 0)
            return;

        bool wasSlow = now - _lastSlowAt < ElectionTime;
        (Deposed, Doublings) = wasSlow ? (Leader, Doublings + 1) : (0, 0);
        (_term, Leader, _ledSince, _lastSlowAt, _failedAttempts, IsOverruled) = (term, leader, now, null, 0, false);
    }

    /// <summary>Advances with the latest verdicts.</summary>
    /// <param name="verdict">What the majority finds.</param>
    /// <param name="electionTimeout">Raft's setting.</param>
    /// <param name="now">The time.</param>
    public void Update(LeaderVerdict verdict, TimeSpan electionTimeout, TimeSpan now)
    {
        bool isSlow = verdict.IsSlow && verdict.Term == _term;
        _lastSlowAt = isSlow ? now : _lastSlowAt;
        if (Stage != ReplacementStage.None)
        {
            Continue(isSlow && verdict.MayElect, now);
            return;
        }

        _slowSince = isSlow ? _slowSince ?? now : null;
        IsOverruled &= now - _lastSlowAt < ElectionTime;
        bool hasHelped = verdict.IsDeposedSlow && _lastSlowAt is null && now - _ledSince >= ProofTime;
        if (hasHelped || now - (_lastSlowAt ?? _ledSince) >= ResetTime)
            (Doublings, _failedAttempts) = (0, 0);

        // The verdict itself took one spell.
        TimeSpan wait = LateEchoes.MinSpell * (1 << Math.Min(Doublings + _failedAttempts, MaxDoublings));
        if (now - _slowSince >= wait - LateEchoes.MinSpell && now - _ledSince >= wait)
        {
            TimeSpan election = now + verdict.WorkLimit + HandOverTime;
            (Stage, _attempt) = (ReplacementStage.HandOver, (election, election + (3 * electionTimeout)));
        }
    }

    private void Continue(bool mayElect, TimeSpan now)
    {
        if (now >= _attempt.End)
        {
            (Stage, _slowSince) = (ReplacementStage.None, null);
            _failedAttempts = Math.Min(_failedAttempts + 1, MaxDoublings);
        }
        else if (now >= _attempt.Election && mayElect)
        {
            (Stage, IsOverruled) = (ReplacementStage.Election, true);
        }
    }
}

/// <summary>What a majority of the voters finds about the leader.</summary>
/// <param name="Term">This member's term.</param>
/// <param name="IsSlow">Whether the leader is slow, and one of that majority could succeed it.</param>
/// <param name="IsDeposedSlow">Whether <see cref="LeaderReplacement.Deposed"/> is slow.</param>
/// <param name="MayElect">Whether the followers could elect a successor without the leader's help.</param>
/// <param name="WorkLimit">How long the leader may need to end its leader work.</param>
internal readonly record struct LeaderVerdict(
    long Term, bool IsSlow, bool IsDeposedSlow = false, bool MayElect = true, TimeSpan WorkLimit = default);
