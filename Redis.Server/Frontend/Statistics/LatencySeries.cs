namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The recent samples of one latency event. Of the samples within one second, only the highest is kept.
/// </summary>
internal sealed class LatencySeries
{
    private const int Capacity = 160;

    private readonly Queue<(long Time, long Milliseconds)> _samples = new();
    private (long Time, long Milliseconds) _latest; // not in _samples; Time is 0 before the first sample

    /// <summary>Oldest first. The time is in Unix seconds.</summary>
    public IEnumerable<(long Time, long Milliseconds)> Samples => _latest.Time == 0 ? [] : _samples.Append(_latest);

    public (long Time, long Milliseconds) Latest => _latest;

    /// <summary>The all-time maximum, which is kept even after its sample has been dropped.</summary>
    public long Worst { get; private set; }

    public void Add(long time, long milliseconds)
    {
        Worst = Math.Max(Worst, milliseconds);
        if (_latest.Time == time)
        {
            _latest.Milliseconds = Math.Max(_latest.Milliseconds, milliseconds);
            return;
        }

        if (_latest.Time != 0)
            _samples.Enqueue(_latest);

        if (_samples.Count == Capacity)
            _samples.Dequeue();

        _latest = (time, milliseconds);
    }
}
