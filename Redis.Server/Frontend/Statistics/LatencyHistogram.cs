using System.Numerics;

namespace Redis.Server.Frontend;

/// <summary>
/// A command's durations in an HDR histogram from 1 ns to 1 s with two significant digits. The layout is Redis's, so
/// percentiles and buckets match.
/// </summary>
internal sealed class LatencyHistogram
{
    private const long MaxNanoseconds = 1_000_000_000;
    private const int SubBuckets = 256;
    private const int Half = SubBuckets / 2;
    private const int Buckets = 23;

    private readonly long[] _counts = new long[(Buckets + 1) * Half];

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
        long before = 0;
        long seen = 0;
        int index = 0;
        for (long step = 1024; before < Count; step *= 2)
        {
            int last = Math.Min(IndexOf(step), _counts.Length - 1);
            for (; index <= last; index++)
                seen += _counts[index];

            if (seen > before)
                yield return (BoundsOf(last).Highest / 1000, seen);

            before = seen;
        }
    }

    private static int IndexOf(long value)
    {
        int bucket = BitOperations.Log2((ulong)value | (SubBuckets - 1)) - 7;
        return ((bucket + 1) * Half) + (int)(value >> bucket) - Half;
    }

    private static (long Lowest, long Highest) BoundsOf(int index)
    {
        int bucket = (index / Half) - 1;
        int sub = (index % Half) + Half;
        if (bucket < 0)
        {
            bucket = 0;
            sub -= Half;
        }

        return ((long)sub << bucket, ((long)(sub + 1) << bucket) - 1);
    }
}
