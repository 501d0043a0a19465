using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Stops the replacement of leaders that are slow for one cause, once a change of leader has not cured that cause.
/// Clients that always go to the leader and overload it would otherwise get one leader after another deposed. This
/// class has no clock.
/// </summary>
/// <remarks>
/// The successor of a slow leader is on <see cref="Probation"/>. If it fails that, the cooldown begins. Every member
/// keeps track of the cooldown in memory, so the others still observe it when one has restarted.
/// </remarks>
internal sealed class ReplacementCooldown(LimpCause cause, ILogger logger)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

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
        bool hasThisCause = verdict.CooldownCause == cause;
        if (hasThisCause && verdict.IsLeaderSuspected)
            _lastSuspicion = (leader, now);

        // The cooldown, however, begins or continues only if a majority finds the leader slow.
        bool isLeaderSlow = hasThisCause && verdict.Slow.Contains(leader);
        if (isLeaderSlow && _cooldown is { } cooldown)
            ExtendCooldown(cooldown, now);
        else if (isLeaderSlow && _probation is not null && _probation.IsFailedBy(leader, verdict, now))
            BeginCooldown(leader, now);
        else
            _probation?.Update(verdict, leader, now);
    }

    private void ExtendCooldown(Cooldown cooldown, TimeSpan now)
    {
        bool wasInterrupted = now - cooldown.LastSlowAt > MaxGap;
        TimeSpan slowSince = wasInterrupted ? now : cooldown.SlowSince;
        _cooldown = new Cooldown(slowSince, LastSlowAt: now);
    }

    private void BeginProbationIfReplaced(int leader, TimeSpan now)
    {
        if (_lastSuspicion is not { } suspicion || suspicion.Leader == leader)
            return;

        _lastSuspicion = null;
        if (now - suspicion.At < ElectionTime)
            _probation = new Probation(suspicion.Leader, beganAt: now);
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
        if (_probation is { } probation && probation.HasEnded(now))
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
}
