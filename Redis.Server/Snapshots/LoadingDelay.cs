namespace Redis.Server.Snapshots;

/// <summary>
/// Implements Redis's testing option key-load-delay, which slows the loading of a snapshot by <c>delay</c> microseconds
/// per key. Not thread-safe.
/// </summary>
internal sealed class LoadingDelay(Func<double> delay)
{
    // A sleep takes at least about a millisecond, so shorter delays are accumulated in _owed. Both values are in
    // microseconds.
    private const double ShortestSleep = 1000;

    private double _owed;

    public void KeyLoaded()
    {
        double microseconds = delay();
        _owed = microseconds == 0 ? 0 : _owed + microseconds;
        if (_owed >= ShortestSleep)
        {
            Platform.Sleep((int)(_owed / 1000));
            _owed = 0;
        }
    }
}
