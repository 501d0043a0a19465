namespace Redis.Server.Engine.Types;

/// <summary>
/// A quicksort that orders only a range of positions, as Redis does for SORT … BY … LIMIT and GEOSEARCH … COUNT. The
/// algorithm must be the one that Redis uses, because it decides which of several equal elements land in the range.
/// When this server replicates such a command from Redis, it must store the same elements.
/// </summary>
/// <remarks>
/// The algorithm is from J. Bentley and M. McIlroy, "Engineering a Sort Function", Software: Practice and Experience 23
/// (1993): insertion sort below 7 elements, a median-of-3 or median-of-9 pivot, and three-way partitioning. Skipping
/// partitions outside the range is from J. Chambers, "Algorithm 410: Partial Sorting", CACM 14 (1971).
/// </remarks>
/// <param name="items">The elements to sort in place.</param>
/// <param name="compare">The ordering.</param>
/// <param name="compareTotal">The same ordering with all ties broken, for the fallback to the built-in sort.</param>
internal readonly ref struct PartialSort<T>(Span<T> items, Comparison<T> compare, Comparison<T> compareTotal)
{
    // After this many partitioning rounds, fall back to the built-in sort. Only adversarial input, on which quicksort
    // is quadratic, gets that far.
    private const int MaxRounds = 200;

    private const int MinPartitionLength = 7;
    private const int MaxLengthForMedianOf3 = 40;

    private readonly Span<T> _items = items;

    /// <summary>Sorts the positions from <paramref name="first"/> to <paramref name="last"/>, inclusive.</summary>
    public void Run(int first, int last) => Sort(0, _items.Length, first, last, rounds: 0);

    private void Sort(int start, int length, int first, int last, int rounds)
    {
        while (length >= MinPartitionLength)
        {
            rounds++;
            if (rounds > MaxRounds)
            {
                _items.Slice(start, length).Sort(compareTotal);
                return;
            }

            (int smaller, int larger) = Partition(start, length);
            // Recurse into the smaller elements, and loop on the larger ones. Skip a side that lies outside the range.
            if (smaller > 1 && first < start + smaller && last >= start)
                Sort(start, smaller, first, last, rounds);

            start += length - larger;
            length = larger;
            if (length <= 1 || first >= start + length || last < start)
                return;
        }

        for (int next = start + 1; next < start + length; next++)
        {
            for (int at = next; at > start && Compare(at - 1, at) > 0; at--)
                Swap(at - 1, at);
        }
    }

    /// <summary>
    /// Moves the elements smaller than a pivot to the start and the larger ones to the end, and returns both counts.
    /// </summary>
    private (int Smaller, int Larger) Partition(int start, int length)
    {
        Swap(start, Pivot(start, length));
        int end = start + length;
        // During the scan the layout is: equal | smaller | unscanned (low to high) | larger | equal. The equal
        // elements lie before equalsBefore and after equalsAfter, and are swapped into the middle at the end.
        int equalsBefore = start + 1, low = start + 1;
        int equalsAfter = end - 1, high = end - 1;
        while (true)
        {
            for (; low <= high; low++)
            {
                int order = Compare(low, start);
                if (order > 0)
                    break;

                if (order == 0)
                    Swap(equalsBefore++, low);
            }

            for (; low <= high; high--)
            {
                int order = Compare(high, start);
                if (order < 0)
                    break;

                if (order == 0)
                    Swap(high, equalsAfter--);
            }

            if (low > high)
                break;

            Swap(low++, high--);
        }

        int smaller = low - equalsBefore, larger = equalsAfter - high;
        SwapRanges(start, low, Math.Min(equalsBefore - start, smaller));
        SwapRanges(low, end, Math.Min(larger, end - 1 - equalsAfter));
        return (smaller, larger);
    }

    private int Pivot(int start, int length)
    {
        int middle = start + length / 2;
        if (length == MinPartitionLength)
            return middle;

        int low = start, high = start + length - 1;
        if (length > MaxLengthForMedianOf3)
        {
            int step = length / 8;
            low = Median(low, low + step, low + 2 * step);
            middle = Median(middle - step, middle, middle + step);
            high = Median(high - 2 * step, high - step, high);
        }

        return Median(low, middle, high);
    }

    private int Median(int a, int b, int c)
    {
        if (Compare(a, b) < 0)
        {
            if (Compare(b, c) < 0)
                return b;
            return Compare(a, c) < 0 ? c : a;
        }

        if (Compare(b, c) > 0)
            return b;
        return Compare(a, c) < 0 ? a : c;
    }

    /// <summary>
    /// Swaps <paramref name="count"/> elements from <paramref name="start"/> on with those that end at
    /// <paramref name="end"/>.
    /// </summary>
    private void SwapRanges(int start, int end, int count)
    {
        for (int i = 0; i < count; i++)
            Swap(start + i, end - count + i);
    }

    private int Compare(int a, int b) => compare(_items[a], _items[b]);

    private void Swap(int a, int b) => (_items[a], _items[b]) = (_items[b], _items[a]);
}
