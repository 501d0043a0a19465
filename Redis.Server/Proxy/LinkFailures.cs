namespace Redis.Server.Proxy;

/// <summary>
/// Counts one client's failed links and dials. They decide when it dials again, and for how long it has been without
/// service. Times are in milliseconds.
/// </summary>
/// <param name="createdAt">The client is without service from then on, until it has its first link.</param>
internal sealed class LinkFailures(long createdAt)
{
    // A call that this many links in a row have failed to serve is itself the cause, like a reply above a node's limit.
    private const int MaxFailedLinks = 12;

    private const int SuspiciousFailedLinks = 3;

    private const long DelayPerFailure = 25;
    private const long MaxDelay = 2 * Probe.UrgentInterval;

    private long? _troubleSince = createdAt;
    private long _retryAt;
    private int _failedLinks;
    private int _failedDials;
    private (object? Node, int Count) _losses;

    /// <summary>The dials that have timed out since the last link.</summary>
    public int DialTimeouts { get; private set; }

    /// <summary>Whether no link has proved to work since the last failure.</summary>
    public bool IsInTrouble => _troubleSince is not null;

    /// <summary>Whether so many links in a row have served nothing that the resent calls may be the cause.</summary>
    public bool MayBeCausedByCalls => _failedLinks >= SuspiciousFailedLinks;

    public bool HasTooManyFailedLinks => _failedLinks > MaxFailedLinks;

    public long TroubleTime(long now) => now - _troubleSince ?? 0;

    public bool MayDial(long now) => now >= _retryAt;

    /// <summary>Whether a refused call is tried on another link. Otherwise the client gets the refusal.</summary>
    public bool MayRetry(long now, long outageTimeout) =>
        _failedLinks < MaxFailedLinks && TroubleTime(now) < outageTimeout;

    /// <summary>A link has ended without serving its oldest call.</summary>
    public void OnLinkFailed() => _failedLinks++;

    /// <summary>A link has ended before it could take calls.</summary>
    public void OnDialFailed() => _failedDials++;

    public void OnDialTimedOut() => DialTimeouts++;

    /// <summary>A link can take calls. That does not prove that it serves them.</summary>
    public void OnLinked() => _failedDials = DialTimeouts = 0;

    /// <summary>The first failure is retried at once, and each further one a little later.</summary>
    public void OnUnlinked(long now)
    {
        _troubleSince ??= now;
        _retryAt = now + Math.Min(DelayPerFailure * (_failedLinks + _failedDials - 1), MaxDelay);
    }

    /// <summary>A node that runs a long script serves, so the client waits for as long as that takes.</summary>
    public void OnBusy(long now)
    {
        _troubleSince = now;
        _retryAt = now + MaxDelay;
    }

    /// <summary>The client's wait so far does not count as an outage.</summary>
    public void ExcuseWait() => _troubleSince = null;

    /// <summary>The link works.</summary>
    public void OnServed()
    {
        _troubleSince = null;
        _failedLinks = 0;
    }

    /// <summary>Returns how many links to this node were lost in a row.</summary>
    public int CountLoss(object node)
    {
        _losses = (node, _losses.Node == node ? _losses.Count + 1 : 1);
        return _losses.Count;
    }
}
