namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The latency monitor: for each kind of event, the samples that reached latency-monitor-threshold. Apply thread only.
/// </summary>
internal sealed class LatencyEvents
{
    private readonly SortedDictionary<string, LatencySeries> _series = new(StringComparer.Ordinal);

    public IEnumerable<KeyValuePair<string, LatencySeries>> All => _series;

    public LatencySeries? Find(string name) => _series.GetValueOrDefault(name);

    public void Add(string name, long milliseconds)
    {
        if (!_series.TryGetValue(name, out LatencySeries? series))
            _series.Add(name, series = new LatencySeries());

        series.Add(Platform.UtcNow.ToUnixTimeSeconds(), milliseconds);
    }

    /// <summary>Removes the samples of one event; false if it has none.</summary>
    public bool Remove(string name) => _series.Remove(name);

    /// <summary>Removes all samples and returns the number of events that had some.</summary>
    public int Clear()
    {
        Affinity.Require(ThreadRole.Apply);
        int count = _series.Count;
        _series.Clear();
        return count;
    }
}
