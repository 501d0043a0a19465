using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>The causes of a leader's slowness that each have their own cooldown.</summary>
internal enum CooldownCause
{
    /// <summary>There are clear signs that its network is slow.</summary>
    Network,

    /// <summary>Anything else, because it may be due to the load from clients.</summary>
    Overload,
}

/// <summary>
/// Pauses the replacement of slow leaders once a replacement has not helped. Clients that overload whichever member
/// leads would otherwise get one leader after another deposed. There is one instance for each cause of slowness, so an
/// overloaded processor does not protect a leader with a bad network. This class has no clock.
/// </summary>
/// <remarks>
/// For example, leader A is suspected of being slow, and B leads soon afterwards. B is now on <see cref="Probation"/>.
/// If it fails that by becoming slow too, the cooldown begins. How long it lasts depends on what follows:
/// <code>
/// the leader is                  the cooldown   because
/// fast for a whole hour          ends           the overload is over
/// slow for a whole hour          ends           it may have a lasting fault, which is worth another try
/// slow from time to time         goes on        that looks like a recurring load, such as an hourly job
/// </code>
/// Every member keeps track of this in memory, so the others still observe the cooldown when one has restarted.
/// </remarks>
internal sealed class ReplacementCooldown(CooldownCause cause, ILogger logger)
{
    // If the leader changes within this time of being suspected, it is assumed to have been replaced for being slow.
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(10);

    // A shorter gap between two verdicts does not interrupt a leader's slowness.
    private static readonly TimeSpan MaxGap = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan CooldownTime = TimeSpan.FromHours(1);

    // When this member or a majority last found the leader slow. A change of leader clears it.
    private (int Leader, TimeSpan At)? _lastSuspicion;

    // Null while no successor is watched. A failed one just runs out, as it has no effect during a cooldown.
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

        // A suspicion needs no majority, because the leader may hand over before the others' reports arrive here.
        bool hasThisCause = verdict.CooldownCause == cause;
        if (hasThisCause && verdict.IsLeaderSuspected)
            _lastSuspicion = (leader, now);

        bool majorityFindsLeaderSlow = hasThisCause && verdict.Slow.Contains(leader);
        if (majorityFindsLeaderSlow && _cooldown is { } cooldown)
            RecordSlowness(cooldown, now);
        else
            WatchSuccessor(leader, majorityFindsLeaderSlow, verdict, now);
    }

    /// <summary>Begins the cooldown if the leader is on probation, and fails it.</summary>
    private void WatchSuccessor(int leader, bool isSlow, LimpVerdict verdict, TimeSpan now)
    {
        // There is no successor if no leader has been replaced lately, or if that one has been elected again.
        if (_probation is null || leader == _probation.FormerLeader)
            return;

        _probation.UpdateEnd(verdict, now);
        if (_probation.ShowsOverload(isSlow, verdict, now))
            BeginCooldown(leader, now);
    }

    /// <summary>Continues the leader's current period of slowness, or begins a new one after a gap.</summary>
    private void RecordSlowness(Cooldown cooldown, TimeSpan now)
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
            + "is replaced for a slow {Cause}", leader, cause == CooldownCause.Network ? "network" : "processor");
    }

    private void Expire(TimeSpan now)
    {
        if (_probation is { } probation && now >= probation.EndsAt)
            _probation = null;

        if (_cooldown is not { } cooldown)
            return;

        bool wasFastThroughout = now - cooldown.LastSlowAt >= CooldownTime;
        bool wasSlowThroughout = cooldown.LastSlowAt - cooldown.SlowSince >= CooldownTime;
        if (wasFastThroughout || wasSlowThroughout)
            _cooldown = null;
    }

    /// <summary>A running cooldown, with the latest unbroken period in which the leader was slow.</summary>
    private readonly record struct Cooldown(TimeSpan SlowSince, TimeSpan LastSlowAt);
}
