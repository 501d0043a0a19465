using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Stops the replacement of leaders that are slow for one cause, once a change of leader has not cured that cause.
/// A load that follows the leader would otherwise depose one after another. This class has no clock.
/// </summary>
/// <remarks>
/// A probation follows the departure of a slow leader. If another leader turns slow for the same cause during the
/// probation, the cooldown begins. Every member keeps track of this, so it outlasts a restart or a transfer.
/// </remarks>
internal sealed class ReplacementCooldown(LimpCause cause, ILogger logger)
{
    // A leader that was slow this recently has left for that reason.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    // A load near the limit may need minutes to get the next leader found slow.
    private static readonly TimeSpan ProbationTime = TimeSpan.FromMinutes(5);

    // After this time, a former leader's backlog no longer explains why it is slow.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(10);

    // When a heavy load leaves one member for another, the second is found slow within this time.
    private static readonly TimeSpan LoadMoveTime = TimeSpan.FromSeconds(10);

    // A shorter gap between two verdicts does not interrupt a leader's slowness.
    private static readonly TimeSpan MaxGap = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan CooldownTime = TimeSpan.FromHours(1);

    private (int Leader, TimeSpan At)? _lastSuspicion;
    private Probation? _probation;

    // During a cooldown, the latest period in which the leader was slow; otherwise null.
    private (TimeSpan From, TimeSpan To)? _slowPeriod;

    /// <summary>Whether a leader that is slow for this cause stays.</summary>
    public bool IsActive => _slowPeriod is not null;

    /// <summary>Advances with the latest verdict, and the latest known leader.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        Expire(now);
        BeginProbationIfReplaced(leader, now);
        bool hasThisCause = verdict.LeadersCause == cause;
        if (hasThisCause && verdict.IsLeaderSuspected)
            _lastSuspicion = (leader, now);

        bool isLeaderSlow = hasThisCause && verdict.Slow.Contains(leader);
        if (_slowPeriod is { } period && isLeaderSlow)
        {
            bool wasInterrupted = now - period.To > MaxGap;
            _slowPeriod = (From: wasInterrupted ? now : period.From, To: now);
        }
        else if (_probation is { } probation && leader != probation.FormerLeader)
        {
            // If the former leader stays slow, the fault is its own, unless its clients have yet to move.
            if (now - probation.BeganAt >= DrainTime && verdict.Slow.Contains(probation.FormerLeader))
                _probation = probation with { EndsAt = now + LoadMoveTime };
            else if (isLeaderSlow)
                BeginCooldown(leader, now);
        }
    }

    private void BeginProbationIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _probation = new Probation(suspicion.Leader, BeganAt: now, EndsAt: now + ProbationTime);
    }

    private void BeginCooldown(int leader, TimeSpan now)
    {
        _slowPeriod = (From: now, To: now);
        logger.LogWarning(
            "The change of leader has not helped, because node {NodeId} is slow too. For at least an hour, no leader "
            + "is replaced for a slow {Cause}", leader, cause.ToString().ToLowerInvariant());
    }

    private void Expire(TimeSpan now)
    {
        if (_probation is { } probation && now >= probation.EndsAt)
            _probation = null;

        if (_slowPeriod is not { } period)
            return;

        // An hourly job keeps the cooldown going, but a fault that never ends is worth another try.
        bool wasFastThroughout = now - period.To >= CooldownTime;
        bool wasSlowThroughout = period.To - period.From >= CooldownTime;
        if (wasFastThroughout || wasSlowThroughout)
            _slowPeriod = null;
    }

    private readonly record struct Probation(int FormerLeader, TimeSpan BeganAt, TimeSpan EndsAt);
}
