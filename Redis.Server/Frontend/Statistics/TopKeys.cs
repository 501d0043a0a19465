namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// Approximates the most costly keys in bounded memory, for the HOTKEYS command. The caller defines the cost, such as
/// CPU time or bytes. When the table is full, the cheaper half is dropped. Rarely used keys may thus be undercounted,
/// while a key with a large share of the total always stays.
/// </summary>
internal sealed class TopKeys
{
    private const int Capacity = 8192;

    private Dict<long> _costs = new();

    /// <summary>The total cost of all keys.</summary>
    public long Total { get; private set; }

    public void Add(ReadOnlySpan<byte> key, long cost)
    {
        Total += cost;
        _costs.GetOrAdd(key, out _) += cost;
        if (_costs.Count <= Capacity)
            return;
        Dict<long> kept = new();
        foreach ((byte[] name, long sum) in Highest(Capacity / 2))
            kept.GetOrAdd(name, out _) = sum;
        _costs = kept;
    }

    /// <summary>The most costly keys, in descending order. Keys with no cost are omitted.</summary>
    public IEnumerable<(byte[] Key, long Cost)> Highest(int count) =>
        Enumerable.Range(0, _costs.Count).Select(i => (Key: _costs.KeyArrayAt(i), Cost: _costs.ValueAt(i)))
            .Where(static pair => pair.Cost > 0).OrderByDescending(static pair => pair.Cost).Take(count);
}
