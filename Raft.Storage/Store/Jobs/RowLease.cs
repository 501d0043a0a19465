using Microsoft.Extensions.Logging;

namespace Raft.Storage.Store;

/// <summary>Renews the row by which this node holds a job or a lock, and reports when that has failed.</summary>
/// <remarks>
/// No wall clock takes part. Another node ends a lease only after it has seen the same row for the whole duration, by
/// its monotonic clock. It can have seen that row only after the holder sent it, and the holder gives up at most seven
/// eighths of the duration after sending.
/// </remarks>
internal sealed class RowLease
{
    private static readonly TimeSpan MinDuration = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxDuration = TimeSpan.FromHours(1);

    private readonly RaftStore _store;
    private readonly RaftNode<long> _node;
    private readonly string _subject;
    private readonly TimeSpan _duration;
    private readonly Func<RaftTransaction, bool> _renew;
    private readonly CancellationTokenSource _lost;
    private readonly ITimer _timer;
    private long _sentAtTicks;
    private bool _isRenewing;
    private bool _hasEnded;

    /// <param name="store">The store.</param>
    /// <param name="subject">Names the job or the lock in the log.</param>
    /// <param name="duration">What the row tells the others.</param>
    /// <param name="sentAt">The node's monotonic time from before the row was written.</param>
    /// <param name="renew">Writes the row again; false if it is no longer this holder's.</param>
    /// <param name="lost">Cancelled at the loss. Not disposed of, since the program may keep its token.</param>
    public RowLease(
        RaftStore store, string subject, TimeSpan duration, TimeSpan sentAt, Func<RaftTransaction, bool> renew,
        CancellationTokenSource lost)
    {
        _store = store;
        _node = store.Engine.Node;
        _subject = subject;
        _duration = duration;
        _sentAtTicks = sentAt.Ticks;
        _renew = renew;
        _lost = lost;
        _timer = _node.TimeProvider.CreateTimer(
            static self => ((RowLease)self!).OnTick(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        OnTick();
    }

    /// <summary>After a pause of the process, the program may look before the timer has fired.</summary>
    public CancellationToken Lost
    {
        get
        {
            if (IsOverdue)
                Lose();

            return _lost.Token;
        }
    }

    private TimeSpan Age => _node.TimeProvider.Elapsed() - new TimeSpan(Volatile.Read(ref _sentAtTicks));

    private bool IsOverdue => Age >= _duration * 0.75;

    public static TimeSpan CheckDuration(TimeSpan duration, string parameter)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(duration, MinDuration, parameter);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(duration, MaxDuration, parameter);
        return duration;
    }

    /// <summary>Returns false if the renewals had ended before.</summary>
    public bool StopRenewing()
    {
        _timer.Dispose();
        return !Interlocked.Exchange(ref _hasEnded, true);
    }

    /// <summary>Stops the renewals, and cancels <see cref="Lost"/>.</summary>
    public Task EndAsync()
    {
        StopRenewing();
        return Platform.CancelAsync(_lost);
    }

    private void OnTick()
    {
        if (IsOverdue)
        {
            Lose();
            return;
        }

        _timer.Change(_duration / 8, Timeout.InfiniteTimeSpan);
        if (Age >= _duration / 4 && !Interlocked.Exchange(ref _isRenewing, true))
            Platform.Queue(static self => _ = self.RenewAsync(), this);
    }

    private void Lose()
    {
        if (!StopRenewing())
            return;

        _ = Platform.CancelAsync(_lost);
        JobMeter.OnLeaseLost(_node.Meter);
        _node.Logger.LogWarning("The lease of {Subject} was lost, because it could not be renewed in time", _subject);
    }

    private async Task RenewAsync()
    {
        try
        {
            TimeSpan sentAt = _node.TimeProvider.Elapsed();
            if (await _store.RunAsync(_renew, CancellationToken.None).ConfigureAwait(false))
                Volatile.Write(ref _sentAtTicks, sentAt.Ticks);
            else
                Lose();
        }
        catch (Exception exception) when (WatchLoop.IsOutage(exception))
        {
            // The next tick tries again, or gives up.
        }
        finally
        {
            Volatile.Write(ref _isRenewing, false);
        }
    }
}
