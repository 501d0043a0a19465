using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Times the attempts to replace a slow leader. Every member runs this on the same reports, so all reach each stage at
/// about the same time. This class has no clock and sends nothing.
/// </summary>
/// <remarks>
/// A replacement has three stages.
/// <list type="number">
/// <item>Waiting (_slowSince): verdicts are against the leader, but no attempt is due yet.</item>
/// <item>
/// Hand-over (_attempt): the leader gets time to hand over, which costs clients the least and lets its leader-only work
/// end.
/// </item>
/// <item>
/// Forced election (Attempt.IgnoresLeader): the followers ignore the leader, as if it had died, because its message to
/// the successor can be stuck behind a backlog for many seconds.
/// </item>
/// </list>
/// An attempt ends only with a new term or at its deadline, so that a wavering verdict does not restart it.
/// </remarks>
internal sealed class LeaderReplacement(ILogger logger)
{
    private const int ElectionTimeoutsPerAttempt = 3;

    // The delay before an attempt doubles with each one that the same leader survives, up to about 85 minutes.
    private const int MaxCountedAttempts = 10;

    // How long the followers wait for the hand-over, once the leader's work may have ended.
    private static readonly TimeSpan HandOverTime = TimeSpan.FromSeconds(2);

    // WasElectionForcedRecently is cleared this long after the last verdict against the leader.
    private static readonly TimeSpan ForcedElectionMemory = TimeSpan.FromSeconds(10);

    // The delay returns to its minimum this long after the last verdict against the leader.
    private static readonly TimeSpan AttemptMemory = TimeSpan.FromMinutes(10);

    private readonly ReplacementCooldown _processorCooldown = new(LimpCause.Processor, logger);
    private readonly ReplacementCooldown _networkCooldown = new(LimpCause.Network, logger);
    private long _leadersTerm;
    private TimeSpan _leadsSince;
    private TimeSpan? _slowSince; // the first of the verdicts that lead to the next or the running attempt
    private TimeSpan _lastSlowAt;
    private Attempt? _attempt;
    private int _cappedAttemptCount; // the attempts against this leader, up to MaxCountedAttempts

    /// <summary>The latest known leader. It is kept during an election.</summary>
    public int Leader { get; private set; }

    public bool IsAttemptRunning => _attempt is not null;

    /// <summary>Whether an attempt is running or awaited, so that the measuring must go on.</summary>
    public bool IsWaitingOrAttempting => IsAttemptRunning || _slowSince is not null;

    /// <summary>
    /// Whether the followers have begun to elect a successor. This outlasts the attempt, because a slow leader may
    /// learn of the outcome only much later.
    /// </summary>
    public bool WasElectionForcedRecently { get; private set; }

    /// <summary>Whether the leader stays even if it is slow (<see cref="ReplacementCooldown"/>).</summary>
    public bool IsInCooldown { get; private set; }

    /// <summary>Whether a node is the leader, and is being treated as dead.</summary>
    public bool Ignores(int node) => node == Leader && _attempt is { IgnoresLeader: true };

    /// <summary>Records Raft's term and its leader, which is 0 during an election.</summary>
    public void OnStateChanged(long term, int leader, TimeSpan now)
    {
        if (term == _leadersTerm)
            return;

        // A new term ends the attempt at once, but is recorded only when its leader is known.
        EndAttempt();
        if (leader == 0)
            return;

        if (leader != Leader)
            _cappedAttemptCount = 0;

        Leader = leader;
        _leadersTerm = term;
        _leadsSince = now;
        WasElectionForcedRecently = false;
    }

    /// <summary>Advances with the latest verdict, which this member has reached in the given term.</summary>
    public void Update(LimpVerdict verdict, long term, TimeSpan electionTimeout, TimeSpan now)
    {
        UpdateCooldowns(verdict, now);
        bool isLeaderCurrent = term == _leadersTerm; // false during an election
        bool shouldReplace = verdict.ShouldReplaceLeader && isLeaderCurrent && !IsInCooldown;
        if (shouldReplace)
        {
            _slowSince ??= now;
            _lastSlowAt = now;
        }

        if (_attempt is { } attempt)
            ContinueAttempt(attempt, acceptsForcedElection: shouldReplace && verdict.AcceptsForcedElection, now);
        else if (!shouldReplace)
            ForgetPastSlowness(now);
        else if (IsAttemptDue(now))
            BeginAttempt(verdict.TimeToEndLeaderWork, electionTimeout, now);
    }

    private void UpdateCooldowns(LimpVerdict verdict, TimeSpan now)
    {
        _processorCooldown.Update(verdict, Leader, now);
        _networkCooldown.Update(verdict, Leader, now);
        bool isNetwork = verdict.CooldownCause == LimpCause.Network;
        IsInCooldown = isNetwork ? _networkCooldown.IsActive : _processorCooldown.IsActive;
    }

    private bool IsAttemptDue(TimeSpan now)
    {
        // A new leader first gets the whole delay to prove itself.
        TimeSpan delay = Thresholds.MinStreak * (1 << _cappedAttemptCount);
        if (now - _leadsSince < delay)
            return false;

        // It must also have been slow for that long. A verdict already proves MinStreak of slowness, so the first
        // attempt needs no further wait.
        TimeSpan waitAfterVerdict = delay - Thresholds.MinStreak;
        return _slowSince is { } slowSince && now - slowSince >= waitAfterVerdict;
    }

    private void BeginAttempt(TimeSpan timeToEndLeaderWork, TimeSpan electionTimeout, TimeSpan now)
    {
        TimeSpan electionAt = now + timeToEndLeaderWork + HandOverTime;
        _attempt = new Attempt(electionAt, EndsAt: electionAt + (ElectionTimeoutsPerAttempt * electionTimeout));
        _cappedAttemptCount = Math.Min(_cappedAttemptCount + 1, MaxCountedAttempts);
    }

    private void ContinueAttempt(Attempt attempt, bool acceptsForcedElection, TimeSpan now)
    {
        if (now >= attempt.EndsAt)
        {
            EndAttempt();
        }
        else if (now >= attempt.ElectionAt && acceptsForcedElection)
        {
            _attempt = attempt with { IgnoresLeader = true };
            WasElectionForcedRecently = true;
        }
    }

    private void EndAttempt()
    {
        _attempt = null;
        _slowSince = null;
    }

    private void ForgetPastSlowness(TimeSpan now)
    {
        _slowSince = null;
        if (now - _lastSlowAt >= ForcedElectionMemory)
            WasElectionForcedRecently = false;

        if (now - _lastSlowAt >= AttemptMemory)
            _cappedAttemptCount = 0;
    }

    private readonly record struct Attempt(TimeSpan ElectionAt, TimeSpan EndsAt, bool IgnoresLeader = false);
}
