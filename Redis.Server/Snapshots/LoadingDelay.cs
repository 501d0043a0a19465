using Raft.Storage;

namespace Redis.Server;

/// <summary>Simulates key-load-delay: slows loading by some microseconds for each key. Not thread-safe.</summary>
internal sealed class LoadingDelay(Func<double> delay)
{
    // A sleep takes at least about a millisecond, so shorter delays are accumulated.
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
