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
    public bool IsElectionForced { get; private set; }

    /// <summary>Whether a verdict stands, so that the measuring must go on.</summary>
    public bool IsPending => _slowSince is not null || Stage != ReplacementStage.None;

    public bool IsUnderWay => Stage != ReplacementStage.None;

    public bool Ignores(int node) => Stage == ReplacementStage.Election && node == Leader;

    public void OnStateChanged(long term, int leader, TimeSpan now)
    {
        if (term != _term)
            (Stage, _slowSince) = (ReplacementStage.None, null);

        if (term == _term || leader == 0)
            return;

        bool wasSlow = now - _lastSlowAt < ElectionTime;
        (Deposed, Doublings) = wasSlow ? (Leader, Doublings + 1) : (0, 0);
        _term = term;
        Leader = leader;
        _ledSince = now;
        _lastSlowAt = null;
        _failedAttempts = 0;
        IsElectionForced = false;
    }

    /// <summary>Advances with the latest verdicts.</summary>
    /// <param name="verdict">What the majority finds.</param>
    /// <param name="term">This member's term.</param>
    /// <param name="electionTimeout">Raft's setting.</param>
    /// <param name="now">The time.</param>
    public void Update(LimpVerdict verdict, long term, TimeSpan electionTimeout, TimeSpan now)
    {
        bool isSlow = verdict.ShouldReplaceLeader && term == _term;
        _lastSlowAt = isSlow ? now : _lastSlowAt;
        if (Stage != ReplacementStage.None)
        {
            Continue(isSlow && verdict.MayForceElection, now);
            return;
        }

        _slowSince = isSlow ? _slowSince ?? now : null;
        IsElectionForced &= now - _lastSlowAt < ElectionTime;
        bool hasHelped = verdict.IsDeposedLeaderSlow && _lastSlowAt is null && now - _ledSince >= ProofTime;
        if (hasHelped || now - (_lastSlowAt ?? _ledSince) >= ResetTime)
            (Doublings, _failedAttempts) = (0, 0);

        // The verdict itself took one streak.
        TimeSpan wait = Thresholds.MinStreak * (1 << Math.Min(Doublings + _failedAttempts, MaxDoublings));
        if (now - _slowSince >= wait - Thresholds.MinStreak && now - _ledSince >= wait)
        {
            TimeSpan election = now + verdict.LeadersWorkLimit + HandOverTime;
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
            (Stage, IsElectionForced) = (ReplacementStage.Election, true);
        }
    }
}
