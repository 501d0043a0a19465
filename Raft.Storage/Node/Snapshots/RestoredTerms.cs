namespace Raft.Storage.Node;

/// <summary>Keeps the terms and dictionary versions of a restored or recovered cluster above the lost ones.</summary>
/// <remarks>
/// Programs compare terms (as fencing tokens) and the versions of a RaftDictionary, so neither may fall. A backup
/// does not show how high they rose: its cluster went on afterwards, and it may have been restored before. The first
/// term after a restore is therefore the Unix time, in units of 1/1024 ms. That grows faster than a cluster counts
/// terms or versions, and stays below 2^53, up to which JavaScript is exact. A dictionary derives its lowest version
/// from the term of an entry (FirstVersion), so the restore need not change the state.
/// </remarks>
internal static class RestoredTerms
{
    private const long PerMillisecond = 1024;

    // No cluster reaches this term by elections.
    private const long Lowest = 1L << 40;

    // The distance from the backup's term if the clock cannot be used.
    private const long Margin = 1L << 30;

    /// <summary>The first term after a restore.</summary>
    public static long After(long term, TimeProvider time)
    {
        long now = Math.Max(Lowest, time.GetUtcNow().ToUnixTimeMilliseconds() * PerMillisecond);
        return now > term ? now : term + Margin;
    }

    /// <summary>
    /// The lowest dictionary version of a change in this term; 0 if the cluster was never restored. It is rounded down,
    /// so that it does not move with each election.
    /// </summary>
    public static long FirstVersion(long term) => IsFromWallClock(term) ? term - (term % PerMillisecond) : 0;

    /// <summary>Whether a term continues from one that a restore took from the clock.</summary>
    public static bool IsFromWallClock(long term) => term >= Lowest;
}
