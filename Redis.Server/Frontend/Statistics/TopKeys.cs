namespace Redis.Server.Frontend;

/// <summary>
/// What keys have cost, for finding the highest. When there are too many the cheaper half is forgotten, so what comes
/// back seldom may be shown with too little; a key that costs much of the whole stays.
/// </summary>
internal sealed class TopKeys
{
    private const int Most = 8192;

    private Dict<long> _costs = new();

    /// <summary>The sum over all keys.</summary>
    public long Total { get; private set; }

    public void Add(ReadOnlySpan<byte> key, long cost)
    {
        Total += cost;
        _costs.GetOrAdd(key, out _) += cost;
        if (_costs.Count <= Most)
            return;
        Dict<long> kept = new();
        foreach ((byte[] name, long sum) in Highest(Most / 2))
            kept.GetOrAdd(name, out _) = sum;
        _costs = kept;
    }

    /// <summary>So many keys, the highest first; those that have cost nothing are none.</summary>
    public IEnumerable<(byte[] Key, long Cost)> Highest(int count) =>
        Enumerable.Range(0, _costs.Count).Select(i => (_costs.KeyArrayAt(i), _costs.ValueAt(i)))
            .Where(static pair => pair.Item2 > 0).OrderByDescending(static pair => pair.Item2).Take(count);
}
