namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Converts expiry times from this group's cluster time to another group's, so that what moves there keeps its time to
/// live. The two can differ although all clocks are right: cluster time never goes back after a clock was ahead.
/// </summary>
/// <param name="Milliseconds">How far the other group is ahead; negative if it is behind.</param>
internal readonly record struct TimeShift(long Milliseconds)
{
    // Groups with synchronized clocks copy expiry times exactly.
    private const long ToleranceMilliseconds = 250;

    /// <summary>
    /// The shift that a round trip shows. Latency alone never causes one, and never shortens a time to live by one.
    /// </summary>
    /// <param name="sent">This group's time before the request.</param>
    /// <param name="theirs">The other group's time, in its reply.</param>
    /// <param name="received">This group's time after the reply.</param>
    public static TimeShift Measure(long sent, long theirs, long received) =>
        theirs > received + ToleranceMilliseconds || theirs < sent - ToleranceMilliseconds
            ? new TimeShift(theirs - sent) : default;

    /// <summary>
    /// An expiry time in the other group's terms. A negative time means none, and is returned as it is.
    /// </summary>
    public long Apply(long time, long latest = long.MaxValue) =>
        time < 0 || Milliseconds == 0 ? time : (long)Int128.Clamp((Int128)time + Milliseconds, 1, latest);
}
