using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Stops the replacement of leaders that are slow for one cause, once a change of leader has not cured that cause.
/// A load that follows the leader would otherwise depose one after another. This class has no clock.
/// </summary>
/// <remarks>
/// When the slow leader A is replaced by B, B is on probation. That has one of these outcomes:
/// <list type="bullet">
/// <item>B stays fast. The change has helped, and the probation runs out.</item>
/// <item>B turns slow, while A has recovered or still drains its backlog. The cooldown begins.</item>
/// <item>
/// A stays slow, so nothing has moved to B yet. The probation then ends shortly after A recovers, because that is when
/// a load would arrive at B.
/// </item>
/// </list>
/// Every member keeps track of the cooldown, so it outlasts a restart or a transfer.
/// </remarks>
internal sealed class ReplacementCooldown(LimpCause cause, ILogger logger)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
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

    // Null while slow leaders are replaced.
    private Cooldown? _cooldown;

    /// <summary>Whether a leader that is slow for this cause stays.</summary>
    public bool IsActive => _cooldown is not null;

    /// <summary>Advances with the latest verdict, and the latest known leader.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        Expire(now);
        BeginProbationIfReplaced(leader, now);

        // A suspicion is enough to begin a probation later, because the leader may hand over before this member has the
        // reports of a majority.
        bool hasThisCause = verdict.LeadersCause == cause;
        if (hasThisCause && verdict.IsLeaderSuspected)
            _lastSuspicion = (leader, now);

        // The cooldown, however, begins or continues only if a majority finds the leader slow.
        bool isLeaderSlow = hasThisCause && verdict.Slow.Contains(leader);
        if (isLeaderSlow && _cooldown is { } cooldown)
            ExtendCooldown(cooldown, now);
        else if (isLeaderSlow && HasSlownessMovedTo(leader, verdict, now))
            BeginCooldown(leader, now);
        else
            WatchFormerLeader(verdict, leader, now);
    }

    private void ExtendCooldown(Cooldown cooldown, TimeSpan now)
    {
        bool wasInterrupted = now - cooldown.LastSlowAt > MaxGap;
        TimeSpan slowSince = wasInterrupted ? now : cooldown.SlowSince;
        _cooldown = new Cooldown(slowSince, LastSlowAt: now);
    }

    /// <summary>Whether this slow leader is on probation, and its predecessor has not stayed slow as well.</summary>
    private bool HasSlownessMovedTo(int leader, LimpVerdict verdict, TimeSpan now) =>
        _probation is { } probation && probation.AppliesTo(leader) && !probation.IsFormerLeaderStillSlow(verdict, now);

    /// <summary>While the former leader stays slow, keeps the end of the probation LoadMoveTime ahead.</summary>
    private void WatchFormerLeader(LimpVerdict verdict, int leader, TimeSpan now)
    {
        if (_probation is not { } probation || !probation.AppliesTo(leader))
            return;

        if (probation.IsFormerLeaderStillSlow(verdict, now))
            _probation = probation with { EndsAt = now + LoadMoveTime };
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
        _cooldown = new Cooldown(SlowSince: now, LastSlowAt: now);
        logger.LogWarning(
            "The change of leader has not helped, because node {NodeId} is slow too. For at least an hour, no leader "
            + "is replaced for a slow {Cause}", leader, cause.ToString().ToLowerInvariant());
    }

    private void Expire(TimeSpan now)
    {
        if (_probation is { } probation && now >= probation.EndsAt)
            _probation = null;

        if (_cooldown is not { } cooldown)
            return;

        // The cooldown ends after an hour without slowness. It also ends after an hour of unbroken slowness, because a
        // lasting fault is worth another try. Slowness that comes and goes, as with an hourly job, keeps it going.
        bool wasFastThroughout = now - cooldown.LastSlowAt >= CooldownTime;
        bool wasSlowThroughout = cooldown.LastSlowAt - cooldown.SlowSince >= CooldownTime;
        if (wasFastThroughout || wasSlowThroughout)
            _cooldown = null;
    }

    /// <summary>A running cooldown, with the latest unbroken period in which the leader was slow.</summary>
    private readonly record struct Cooldown(TimeSpan SlowSince, TimeSpan LastSlowAt);

    /// <summary>The period after a slow leader's replacement, which shows whether the slowness moves along.</summary>
    private readonly record struct Probation(int FormerLeader, TimeSpan BeganAt, TimeSpan EndsAt)
    {
        /// <summary>Any successor is on probation, but the former leader is not if it leads again.</summary>
        public bool AppliesTo(int leader) => leader != FormerLeader;

        /// <summary>Whether the former leader is slow although it has had the time to drain its backlog.</summary>
        public bool IsFormerLeaderStillSlow(LimpVerdict verdict, TimeSpan now) =>
            now - BeganAt >= DrainTime && verdict.Slow.Contains(FormerLeader);
    }
}
