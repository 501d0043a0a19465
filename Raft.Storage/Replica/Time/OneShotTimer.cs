namespace Raft.Storage.Driver;

/// <summary>
/// A timer that fires once each time it is set. It is not thread-safe: callers hold the consensus lock.
/// </summary>
/// <param name="time">Provides the timer.</param>
/// <param name="onDue">Called outside the lock. It must call <see cref="OnFired"/> under the lock.</param>
internal sealed class OneShotTimer(TimeProvider time, Action onDue)
{
    private ITimer? _timer;
    private bool _isSet;

    /// <summary>Starts the timer, unless it is running.</summary>
    public void Set(TimeSpan delay)
    {
        if (_isSet)
            return;

        _isSet = true;
        if (_timer is null)
            _timer = time.CreateTimer(static due => ((Action)due!)(), onDue, delay, Timeout.InfiniteTimeSpan);
        else
            _timer.Change(delay, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Records that the timer has fired, so that it can be set again.</summary>
    public void OnFired() => _isSet = false;

    /// <summary>Disposes of the timer. A callback that has begun still runs.</summary>
    public void Cancel()
    {
        _timer?.Dispose();
        _timer = null;
        _isSet = false;
    }
}
