namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Creates the version numbers by which shard groups decide which of two changes, such as of a slot's owner, is the
/// later one. A version is counter * N + a hash of the group's id below N. The counter makes it exceed the previous
/// version, and the hash breaks the tie if two groups make a change concurrently.
/// </summary>
internal static class VersionStamp
{
    // The N of FromClock, and that of Next.
    private const int ClockTieBreakers = 1024;
    private const long TieBreakers = 1L << 30;

    /// <summary>
    /// The normal kind of version, whose counter is a Lamport clock. The previous version may be of either kind.
    /// </summary>
    public static long Next(long previous, string group)
    {
        long counter = (previous / TieBreakers) + 1;
        long groupHash = group.Aggregate(0L, (hash, character) => ((hash * 1_000_003) + character) % TieBreakers);
        return (counter * TieBreakers) + groupHash;
    }

    /// <summary>
    /// A version whose counter is the time in milliseconds, as in release 0.2.0. It is used only until the groups have
    /// chosen a coordinator.
    /// </summary>
    public static long FromClock(long? previous, long now, string group)
    {
        long earliestTime = previous is { } known ? (known / ClockTieBreakers) + 1 : 0;
        long groupHash = group.Aggregate(0L, (hash, character) => ((hash * 31) + character) % ClockTieBreakers);
        return (Math.Max(now, earliestTime) * ClockTieBreakers) + groupHash;
    }
}
