namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The rate of a counter, averaged over the latest samples, for INFO's instantaneous_* fields. One thread samples; any
/// thread may read.
/// </summary>
internal sealed class Rate
{
    private const int SampleCount = 16;

    private readonly double[] _samples = new double[SampleCount];
    private int _next;
    private long _lastCount;

    public double PerSecond => _samples.Sum() / SampleCount;

    public void Sample(long count, TimeSpan elapsed)
    {
        // A lower count means that CONFIG RESETSTAT has reset the counter to zero.
        long added = count >= _lastCount ? count - _lastCount : count;
        _lastCount = count;
        _samples[_next] = elapsed > TimeSpan.Zero ? added / elapsed.TotalSeconds : 0;
        _next = (_next + 1) % SampleCount;
    }
}
