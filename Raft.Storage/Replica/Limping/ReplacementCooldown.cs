using Microsoft.Extensions.Logging;

namespace Raft.Storage.Limping;

/// <summary>The causes of a leader's slowness that each have their own cooldown.</summary>
internal enum CooldownCause
{
    /// <summary>There are clear signs that its network is slow.</summary>
    Network,

    /// <summary>Anything else, which is taken to be a lack of processor time.</summary>
    Processor,
}

/// <summary>
/// Pauses the replacement of slow leaders once a replacement has not helped. Clients that overload the processor or
/// the network of whichever member leads would otherwise get one leader after another deposed. There is one instance
/// for each cause, so an overloaded processor does not protect a leader with a bad network. This class has no clock.
/// </summary>
/// <remarks>
/// For example, leader A is slow, and B replaces it. If B turns slow too, and LoadShiftCheck says that it may have
/// inherited A's load, the cooldown begins. Its length depends on what follows:
/// <code>
/// the leader is                  the cooldown   because
/// fast for a whole hour          ends           the overload is over
/// slow for a whole hour          ends           it may have a lasting fault, which is worth another try
/// slow from time to time         goes on        that looks like a recurring load, such as a periodic job
/// </code>
/// Every member keeps track of this in memory, so if one restarts, the others still refuse a replacement.
/// </remarks>
internal sealed class ReplacementCooldown(CooldownCause cause, ILogger logger)
{
    // A shorter gap between two verdicts does not interrupt a leader's slowness.
    private static readonly TimeSpan MaxGap = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan CooldownTime = TimeSpan.FromHours(1);

    private readonly CooldownCause _cause = cause;
    private readonly ReplacementDetector _replacements = new(cause);

    // The slow leader that was last replaced; null if none was since the last cooldown began.
    private FormerLeader? _formerLeader;

    // Null if no cooldown is running.
    private Cooldown? _cooldown;

    /// <summary>Whether a leader that is slow for this cause stays.</summary>
    public bool IsActive => _cooldown is not null;

    /// <summary>Advances with the latest verdict, and the latest known leader.</summary>
    public void Update(LimpVerdict verdict, int leader, TimeSpan now)
    {
        EndCooldownIfDue(now);
        bool isLeaderSlow = verdict.Slow.Contains(leader) && verdict.CooldownCause == _cause;
        if (_cooldown is { } running)
        {
            if (isLeaderSlow)
                RecordSlowness(running, now);

            return;
        }

        if (_replacements.Update(verdict, leader, now) is { } replacedLeader)
            _formerLeader = new FormerLeader(replacedLeader, ReplacedAt: now);

        if (_formerLeader is not { } former)
            return;

        LoadShift shift = LoadShiftCheck.Assess(former, verdict, leader, now);
        if (isLeaderSlow && shift == LoadShift.Possible)
        {
            // The slowness has followed the leadership, so the replacement has not helped.
            BeginCooldown(leader, now);
        }
        else if (shift == LoadShift.FormerLeaderStillSlow)
        {
            // It is too early to judge the replacement. Note the time, to learn when the former leader recovers.
            _formerLeader = former with { SlowUntil = now };
        }
    }

    /// <summary>Continues the leader's current period of slowness, or begins a new one after a gap.</summary>
    private void RecordSlowness(Cooldown cooldown, TimeSpan now)
    {
        bool wasInterrupted = now - cooldown.LastSlowAt > MaxGap;
        TimeSpan slowSince = wasInterrupted ? now : cooldown.SlowSince;
        _cooldown = new Cooldown(slowSince, LastSlowAt: now);
    }

    private void BeginCooldown(int leader, TimeSpan now)
    {
        _formerLeader = null;
        _cooldown = new Cooldown(SlowSince: now, LastSlowAt: now);
        logger.LogWarning(
            "The change of leader has not helped, because node {NodeId} is slow too. For at least an hour, no leader "
            + "is replaced for a slow {Cause}", leader, _cause == CooldownCause.Network ? "network" : "processor");
    }

    private void EndCooldownIfDue(TimeSpan now)
    {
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
