namespace Raft.Storage;

/// <summary>Calls back once, a short time after it was set. Under the lock of consensus.</summary>
/// <param name="time">Passes.</param>
/// <param name="due">Called without the lock; is to say <see cref="HasRung"/> under it.</param>
internal sealed class Alarm(TimeProvider time, Action due)
{
    private ITimer? _timer;
    private bool _isSet;

    /// <summary>Nothing changes if it is set.</summary>
    public void Set(TimeSpan delay)
    {
        if (_isSet)
            return;

        _isSet = true;
        if (_timer is null)
            _timer = time.CreateTimer(static due => ((Action)due!)(), due, delay, Timeout.InfiniteTimeSpan);
        else
            _timer.Change(delay, Timeout.InfiniteTimeSpan);
    }

    public void HasRung() => _isSet = false;

    /// <summary>Lets go of the timer. A call that is under way still comes.</summary>
    public void Cancel()
    {
        _timer?.Dispose();
        (_timer, _isSet) = (null, false);
    }
}
