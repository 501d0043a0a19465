namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Creates version numbers without coordination between groups. Each version exceeds the previous one, and its low bits
/// are a hash of the group's id, which breaks ties between concurrent changes.
/// </summary>
internal static class VersionStamp
{
    private const int ClockTieBreakers = 1024;
    private const long TieBreakers = 1L << 30;

    /// <summary>A Lamport clock, which continues above the timestamps of release 0.2.0.</summary>
    public static long Next(long previous, string group) => (((previous / TieBreakers) + 1) * TieBreakers)
        + group.Aggregate(0L, (hash, character) => ((hash * 1_000_003) + character) % TieBreakers);

    /// <summary>The timestamp of release 0.2.0, used until there is a coordinator.</summary>
    public static long FromClock(long? previous, long now, string group) =>
        (Math.Max(now, previous is { } known ? (known / ClockTieBreakers) + 1 : 0) * ClockTieBreakers)
            + group.Aggregate(0L, (hash, character) => ((hash * 31) + character) % ClockTieBreakers);
}
