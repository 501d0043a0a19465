using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Clients;

/// <summary>Checks one client's unsent bytes against client-output-buffer-limit.</summary>
internal sealed class OutputLimitTracker
{
    private long _beyondSoftSince = -1; // in milliseconds; -1 while within the soft limit

    /// <summary>
    /// Whether <paramref name="unsentBytes"/> bytes exceed the hard limit, or have exceeded the soft limit for too
    /// long.
    /// </summary>
    public bool Exceeds(in OutputBufferLimit limit, long unsentBytes)
    {
        if (unsentBytes > limit.EffectiveHardLimit)
            return true;

        if (limit.Soft == 0 || unsentBytes <= limit.Soft)
        {
            _beyondSoftSince = -1;
            return false;
        }

        long now = Platform.TickCount;
        if (_beyondSoftSince < 0)
            _beyondSoftSince = now;

        return now - _beyondSoftSince > limit.SoftSeconds * 1000L;
    }
}
