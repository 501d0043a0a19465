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
    public static long Next(long previous, string group)
    {
        long counter = (previous / TieBreakers) + 1;
        long groupHash = group.Aggregate(0L, (hash, character) => ((hash * 1_000_003) + character) % TieBreakers);
        return (counter * TieBreakers) + groupHash;
    }

    /// <summary>The timestamp of release 0.2.0, used until there is a coordinator.</summary>
    public static long FromClock(long? previous, long now, string group)
    {
        long earliestTime = previous is { } known ? (known / ClockTieBreakers) + 1 : 0;
        long groupHash = group.Aggregate(0L, (hash, character) => ((hash * 31) + character) % ClockTieBreakers);
        return (Math.Max(now, earliestTime) * ClockTieBreakers) + groupHash;
    }
}
