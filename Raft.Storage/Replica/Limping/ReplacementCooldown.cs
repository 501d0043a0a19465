using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>
/// Pauses the replacement of slow leaders once a replacement has not helped. Clients that overload whichever member
/// leads would otherwise get one leader after another deposed. There is one instance for each cause of slowness, so an
/// overloaded processor does not protect a leader with a bad network. This class has no clock.
/// </summary>
/// <remarks>
/// Three steps lead to the pause. Each has one field, which is null outside of that step:
/// <code>
/// step        begins when                                       ends
/// suspicion   this member or a majority finds the leader slow   when the leader changes
/// probation   the leader changes soon after a suspicion         only by time (see Probation), even if it is failed
/// cooldown    the successor is slow, and fails its probation    after an hour without slowness, or an hour of
///                                                               unbroken slowness
/// </code>
/// Every member keeps track of this in memory, so the others still observe the cooldown when one has restarted.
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

        // A suspicion needs no majority, because the leader may hand over before their reports have arrived here.
        bool hasThisCause = verdict.CooldownCause == cause;
        if (hasThisCause && verdict.IsLeaderSuspected)
            _lastSuspicion = (leader, now);

        // A cooldown, however, begins or is extended only if a majority finds the leader slow.
        bool isLeaderSlow = hasThisCause && verdict.Slow.Contains(leader);
        if (isLeaderSlow && _cooldown is { } cooldown)
            ExtendCooldown(cooldown, now);
        else if (isLeaderSlow && _probation is not null && _probation.IsFailedBy(leader, verdict, now))
            BeginCooldown(leader, now);
        else
            _probation?.Update(verdict, leader, now);
    }

    /// <summary>
    /// Records that the leader is slow now. That restarts the hour without slowness, whereas the hour of unbroken
    /// slowness restarts only after a gap.
    /// </summary>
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
