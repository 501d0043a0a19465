namespace Raft.Storage.Node;

/// <summary>Keeps the terms and dictionary versions of a restored or recovered cluster above the lost ones.</summary>
/// <remarks>
/// The lost cluster went on after its backup, and the backup may have been restored before. Only the wall clock orders
/// these histories, so the first term is the Unix time in 1/1024 milliseconds. That grows faster than a cluster counts
/// terms or versions, and stays below 2^53, up to which JavaScript is exact. Versions follow from the term of their
/// entry, so the restore need not understand the state.
/// </remarks>
internal static class RestoredTerms
{
    private const long PerMillisecond = 1024;

    // No cluster reaches this term by elections.
    private const long Lowest = 1L << 40;

    // The distance from the backup's term if the clock cannot be used.
    private const long Margin = 1L << 30;

    /// <summary>The first term after a restore. Release 0.3.0 derives no versions, so it gets a low term.</summary>
    public static long After(long term, TimeProvider time, int protocol)
    {
        long now = Math.Max(Lowest, time.GetUtcNow().ToUnixTimeMilliseconds() * PerMillisecond);
        return now > term && protocol >= NodeCodec.TypedVersion ? now : term + Margin;
    }

    /// <summary>The lowest version of a change in this term; 0 if the cluster was never restored.</summary>
    public static long FirstVersion(long term) => term < Lowest ? 0 : term - (term % PerMillisecond);
}
