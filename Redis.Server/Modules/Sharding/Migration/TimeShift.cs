namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Converts expiry times from this group's cluster time to another group's, so that migrated keys keep their time to
/// live. The two can differ even if all wall clocks are correct now: cluster time never goes back, so it stays ahead
/// after a fast clock is corrected.
/// </summary>
/// <param name="Milliseconds">How far the other group is ahead; negative if it is behind.</param>
internal readonly record struct TimeShift(long Milliseconds)
{
    // A smaller difference is ignored, so that groups with synchronized clocks copy expiry times exactly.
    private const long ToleranceMilliseconds = 250;

    /// <summary>
    /// Estimates the shift from one round trip. Network latency alone never produces a shift, and the error of the
    /// estimate can only lengthen a time to live.
    /// </summary>
    /// <param name="sent">This group's time before the request.</param>
    /// <param name="theirs">The other group's time, in its reply.</param>
    /// <param name="received">This group's time after the reply.</param>
    public static TimeShift Measure(long sent, long theirs, long received)
    {
        bool isAhead = theirs > received + ToleranceMilliseconds;
        bool isBehind = theirs < sent - ToleranceMilliseconds;
        return isAhead || isBehind ? new TimeShift(theirs - sent) : default;
    }

    /// <summary>
    /// Converts an expiry time to the other group's cluster time. A negative time (no expiry) is returned unchanged.
    /// </summary>
    public long Apply(long time, long latest = long.MaxValue) =>
        time < 0 || Milliseconds == 0 ? time : (long)Int128.Clamp((Int128)time + Milliseconds, 1, latest);
}
