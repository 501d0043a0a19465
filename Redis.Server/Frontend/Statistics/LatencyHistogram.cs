using System.Numerics;

namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// A command's durations in an HDR histogram from 1 ns to 1 s with two significant digits. The layout is Redis's, so
/// percentiles and buckets match.
/// </summary>
/// <remarks>
/// Bucket 0 has 256 counters, for 0 to 255 ns. Bucket b above 0 covers the next power of two with 128 counters
/// (sub-buckets), each 2^b ns wide. All counters are in one array, in ascending order.
/// </remarks>
internal sealed class LatencyHistogram
{
    private const long MaxNanoseconds = 1_000_000_000;
    private const int SubBuckets = 256;
    private const int HalfSubBuckets = SubBuckets / 2;
    private const int Buckets = 23;

    private readonly long[] _counts = new long[(Buckets + 1) * HalfSubBuckets];

    /// <summary>The number of recorded durations.</summary>
    public long Count { get; private set; }

    public void Record(long nanoseconds, int calls = 1)
    {
        _counts[IndexOf(Math.Clamp(nanoseconds, 1, MaxNanoseconds))] += calls;
        Count += calls;
    }

    /// <summary>
    /// The duration at a percentile, in nanoseconds: the upper bound of its bucket, or the lower bound for percentile
    /// 0. Returns 0 if the histogram is empty.
    /// </summary>
    public long ValueAt(double percentile)
    {
        long wanted = Math.Max(1, (long)(percentile / 100 * Count + 0.5));
        long seen = 0;
        for (int i = 0; i < _counts.Length; i++)
        {
            seen += _counts[i];
            if (seen >= wanted)
                return percentile == 0 ? BoundsOf(i).Lowest : BoundsOf(i).Highest;
        }

        return 0;
    }

    /// <summary>
    /// The cumulative counts at 1, 2, 4, … microseconds, for LATENCY HISTOGRAM. Steps that add nothing are omitted.
    /// </summary>
    public IEnumerable<(long Microseconds, long Cumulative)> Distribution()
    {
        long previousTotal = 0;
        long seen = 0;
        int index = 0;

        // The steps are in nanoseconds, so 1024 stands for one microsecond.
        for (long step = 1024; previousTotal < Count; step *= 2)
        {
            int last = Math.Min(IndexOf(step), _counts.Length - 1);
            for (; index <= last; index++)
                seen += _counts[index];

            if (seen > previousTotal)
                yield return (BoundsOf(last).Highest / 1000, seen);

            previousTotal = seen;
        }
    }

    private static int IndexOf(long value)
    {
        // Values below 256 have a Log2 of 7 here, and so fall into bucket 0.
        int bucket = BitOperations.Log2((ulong)value | (SubBuckets - 1)) - 7;
        return (bucket * HalfSubBuckets) + (int)(value >> bucket);
    }

    /// <summary>The range of durations, in nanoseconds, that the counter at an index covers.</summary>
    private static (long Lowest, long Highest) BoundsOf(int index)
    {
        // The inverse of IndexOf. The first 256 counters all belong to bucket 0.
        int bucket = Math.Max(0, (index / HalfSubBuckets) - 1);
        int sub = index - (bucket * HalfSubBuckets);

        return ((long)sub << bucket, ((long)(sub + 1) << bucket) - 1);
    }
}
