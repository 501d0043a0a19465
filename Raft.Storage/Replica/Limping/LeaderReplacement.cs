using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Times the attempts to replace a slow leader. Every member runs this on the same reports, so all reach each stage at
/// about the same time. This class has no clock and sends nothing.
/// </summary>
/// <remarks>
/// The stages HandOver and ForcedElection together are an attempt. It ends only with a new term or at its deadline, so
/// that a wavering verdict does not restart it.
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
    private Stage _stage;
    private TimeSpan _waitingSince;

    // Set when an attempt begins.
    private TimeSpan _handOverDeadline;
    private TimeSpan _attemptDeadline;

    // Kept from one attempt to the next.
    private TimeSpan _lastVerdictToReplaceAt;
    private int _cappedAttemptCount; // the attempts against this leader, up to MaxCountedAttempts

    private enum Stage
    {
        /// <summary>The leader is not to be replaced.</summary>
        Idle,

        /// <summary>The leader is to be replaced, but no attempt is due yet.</summary>
        Waiting,

        /// <summary>The leader gets time to end its leader-only work and hand over. Clients hardly notice.</summary>
        HandOver,

        /// <summary>
        /// The followers ignore the leader as if it had died, because its message to the successor can be stuck behind
        /// a backlog for many seconds.
        /// </summary>
        ForcedElection,
    }

    /// <summary>The latest known leader. It is kept during an election.</summary>
    public int Leader { get; private set; }

    public bool IsAttemptRunning => _stage is Stage.HandOver or Stage.ForcedElection;

    /// <summary>Whether an attempt is running or awaited, so that the measuring must go on.</summary>
    public bool IsWaitingOrAttempting => _stage != Stage.Idle;

    /// <summary>
    /// Whether the followers have begun to elect a successor. It ends when this member learns of the winner, or once
    /// the verdicts have been in the leader's favour for ForcedElectionMemory.
    /// </summary>
    public bool WasElectionForcedRecently { get; private set; }

    /// <summary>Whether the leader stays even if it is slow (<see cref="ReplacementCooldown"/>).</summary>
    public bool IsInCooldown { get; private set; }

    /// <summary>Whether a node is the leader, and is being treated as dead.</summary>
    public bool Ignores(int node) => node == Leader && _stage == Stage.ForcedElection;

    /// <summary>Records Raft's term and its leader, which is 0 during an election.</summary>
    public void OnStateChanged(long term, int leader, TimeSpan now)
    {
        if (term == _leadersTerm)
            return;

        // A new term ends the attempt at once, but is recorded only when its leader is known.
        _stage = Stage.Idle;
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
            _lastVerdictToReplaceAt = now;

        if (IsAttemptRunning)
        {
            ContinueAttempt(acceptsForcedElection: shouldReplace && verdict.AcceptsForcedElection, now);
            return;
        }

        if (!shouldReplace)
        {
            _stage = Stage.Idle;
            ForgetOldAttempts(now);
            return;
        }

        if (_stage == Stage.Idle)
        {
            _stage = Stage.Waiting;
            _waitingSince = now;
        }

        if (IsAttemptDue(now))
            BeginAttempt(verdict.TimeToEndLeaderWork, electionTimeout, now);
    }

    private void UpdateCooldowns(LimpVerdict verdict, TimeSpan now)
    {
        _processorCooldown.Update(verdict, Leader, now);
        _networkCooldown.Update(verdict, Leader, now);
        bool isNetwork = verdict.CooldownCause == LimpCause.Network;
        IsInCooldown = isNetwork ? _networkCooldown.IsActive : _processorCooldown.IsActive;
    }

    private void ForgetOldAttempts(TimeSpan now)
    {
        TimeSpan unchallengedFor = now - _lastVerdictToReplaceAt;
        if (unchallengedFor >= ForcedElectionMemory)
            WasElectionForcedRecently = false;

        if (unchallengedFor >= AttemptMemory)
            _cappedAttemptCount = 0;
    }

    /// <summary>Whether the leader has both led and been slow for long enough. Each attempt doubles that.</summary>
    private bool IsAttemptDue(TimeSpan now)
    {
        // A verdict comes only after MinStreak of slowness, which is also all that the first attempt requires.
        TimeSpan required = Thresholds.MinStreak * (1 << _cappedAttemptCount);
        TimeSpan slowFor = Thresholds.MinStreak + (now - _waitingSince);
        TimeSpan ledFor = now - _leadsSince;
        return slowFor >= required && ledFor >= required;
    }

    private void BeginAttempt(TimeSpan timeToEndLeaderWork, TimeSpan electionTimeout, TimeSpan now)
    {
        _stage = Stage.HandOver;
        _handOverDeadline = now + timeToEndLeaderWork + HandOverTime;
        _attemptDeadline = _handOverDeadline + (ElectionTimeoutsPerAttempt * electionTimeout);
        _cappedAttemptCount = Math.Min(_cappedAttemptCount + 1, MaxCountedAttempts);
    }

    private void ContinueAttempt(bool acceptsForcedElection, TimeSpan now)
    {
        if (now >= _attemptDeadline)
        {
            _stage = Stage.Idle;
        }
        else if (now >= _handOverDeadline && acceptsForcedElection)
        {
            _stage = Stage.ForcedElection;
            WasElectionForcedRecently = true;
        }
    }
}
