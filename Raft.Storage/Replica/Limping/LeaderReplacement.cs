using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// The state machine that replaces a slow leader. Every member runs it on the same reports, so all reach each stage at
/// about the same time. This class has no clock and sends nothing: its callers read the stage, and act.
/// </summary>
/// <remarks>
/// A verdict is adverse if it calls for replacing the current leader, and no cooldown forbids that.
/// <code>
/// from             to               when
/// Idle             Waiting          a verdict is adverse
/// Waiting          Idle             a verdict is not adverse
/// Waiting          HandOver         the backoff has passed; an attempt begins
/// HandOver         ForcedElection   the hand-over is overdue, and an adverse verdict accepts an election
/// HandOver         Idle             the attempt has reached its deadline
/// ForcedElection   Idle             the attempt has reached its deadline
/// any stage        Idle             a new term begins
/// </code>
/// No verdict ends a running attempt, so a wavering verdict cannot restart it.
/// </remarks>
internal sealed class LeaderReplacement(ILogger logger)
{
    private const int ElectionTimeoutsPerAttempt = 3;

    // How long the followers wait for the hand-over, once the leader's work may have ended.
    private static readonly TimeSpan HandOverTime = TimeSpan.FromSeconds(2);

    // IsForcedElectionPending is cleared by a winner, or this long after the last verdict against the leader.
    private static readonly TimeSpan ForcedElectionMemory = TimeSpan.FromSeconds(10);

    // The backoff is reset this long after the last verdict against the leader.
    private static readonly TimeSpan AttemptMemory = TimeSpan.FromMinutes(10);

    private readonly ReplacementCooldown _processorCooldown = new(CooldownCause.Processor, logger);
    private readonly ReplacementCooldown _networkCooldown = new(CooldownCause.Network, logger);
    private readonly AttemptBackoff _backoff = new();
    private long _leadersTerm; // the term in which Leader was elected
    private Stage _stage;

    // When the stage Waiting began, and when a verdict was last adverse.
    private TimeSpan _firstAdverseVerdictAt;
    private TimeSpan _lastAdverseVerdictAt;

    // The running attempt.
    private TimeSpan _handOverDeadline;
    private TimeSpan _attemptDeadline;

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
    /// Whether an election was forced, and this member has not learned of a winner. It has no effect on the stages,
    /// and only allows the slow leader to report as unready. It stays true between attempts, because a leader that is
    /// cut off by its backlog learns of the winner late, and should get no new clients meanwhile.
    /// </summary>
    public bool IsForcedElectionPending { get; private set; }

    /// <summary>Whether the leader stays, because an earlier replacement for the same cause did not help.</summary>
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

        _backoff.OnLeaderElected(isSameLeader: leader == Leader, now);
        Leader = leader;
        _leadersTerm = term;
        IsForcedElectionPending = false;
    }

    /// <summary>Advances with the latest verdict, which this member has reached in the given term.</summary>
    public void Update(LimpVerdict verdict, long term, TimeSpan electionTimeout, TimeSpan now)
    {
        UpdateCooldowns(verdict, now);
        bool isLeaderCurrent = term == _leadersTerm; // false during an election
        bool shouldReplace = verdict.ShouldReplaceLeader && isLeaderCurrent && !IsInCooldown;
        if (shouldReplace)
            _lastAdverseVerdictAt = now;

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
            _firstAdverseVerdictAt = now;
        }

        if (_backoff.IsAttemptDue(_firstAdverseVerdictAt, now))
            BeginAttempt(verdict.TimeToEndLeaderWork, electionTimeout, now);
    }

    private void UpdateCooldowns(LimpVerdict verdict, TimeSpan now)
    {
        _processorCooldown.Update(verdict, Leader, now);
        _networkCooldown.Update(verdict, Leader, now);
        bool isNetwork = verdict.CooldownCause == CooldownCause.Network;
        IsInCooldown = isNetwork ? _networkCooldown.IsActive : _processorCooldown.IsActive;
    }

    private void ForgetOldAttempts(TimeSpan now)
    {
        TimeSpan unchallengedFor = now - _lastAdverseVerdictAt;
        if (unchallengedFor >= ForcedElectionMemory)
            IsForcedElectionPending = false;

        if (unchallengedFor >= AttemptMemory)
            _backoff.Reset();
    }

    private void BeginAttempt(TimeSpan timeToEndLeaderWork, TimeSpan electionTimeout, TimeSpan now)
    {
        _stage = Stage.HandOver;
        _handOverDeadline = now + timeToEndLeaderWork + HandOverTime;
        _attemptDeadline = _handOverDeadline + (ElectionTimeoutsPerAttempt * electionTimeout);
        _backoff.OnAttempt();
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
            IsForcedElectionPending = true;
        }
    }
}
