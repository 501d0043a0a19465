namespace Raft.Storage.Limping;

/// <summary>
/// Measures how long this member's requests wait, and decides from a series of verdicts on those waits whether the
/// member is too slow to be ready. It goes by the age of the oldest request, because a queue that moves can still be
/// long. The queues are sampled, so a request does not read the clock.
/// </summary>
internal sealed class RequestWaits
{
    private const int MaxSamples = 1024;

    // Long waits are added up in a leaky bucket (_slowTime), which drains at this share of the rate at which it fills.
    // So it fills in the end if requests wait too long for over two fifths of the time.
    private const double DrainRate = 2.0 / 3;

    private static readonly TimeSpan MaxSlowTime = TimeSpan.FromSeconds(5);

    // One verdict counts for at most this time, because nothing is known about a longer pause between two.
    private static readonly TimeSpan MaxStep = TimeSpan.FromMilliseconds(200);

    // Each sample holds the newest requests of one moment, and is dropped once they have all completed.
    private readonly Queue<QueueSample> _samples = new();

    // The level of the leaky bucket, which rises while requests wait too long, and falls while they do not.
    private TimeSpan _slowTime;
    private TimeSpan _lastVerdictAt;
    private bool _waitsTooLong;

    // These two cover the time since the bucket was last empty. An episode is an unbroken run of long waits.
    private long _episodes;
    private bool _hasReachedThreshold;

    /// <summary>For how long the oldest unfinished request or unapplied entry has waited.</summary>
    public TimeSpan Current { get; private set; }

    /// <summary>
    /// Whether requests have waited too long for seconds. After a single episode, such as a partition, this ends as
    /// soon as the member has caught up. After several it lasts until the bucket is empty, so that it does not flap.
    /// </summary>
    public bool IsTooSlow => _hasReachedThreshold && (_waitsTooLong || _episodes > 1);

    /// <summary>Whether a request waits now, or some have recently waited too long.</summary>
    public bool HasRecentWaits => Current > TimeSpan.Zero || _slowTime > TimeSpan.Zero;

    /// <summary>Updates <see cref="Current"/> from the last requests that have left and entered the queues.</summary>
    public void Sample(QueuePositions completed, QueuePositions newest, TimeSpan now)
    {
        while (_samples.TryPeek(out QueueSample oldest))
        {
            // A deposed leader's last entries may be gone, and so are not awaited.
            long index = Math.Min(oldest.Newest.Index, newest.Index);
            if (!completed.HasReached(oldest.Newest with { Index = index }))
                break;

            _samples.Dequeue();
        }

        if (!completed.HasReached(newest) && _samples.Count < MaxSamples)
            _samples.Enqueue(new QueueSample(now, newest));

        Current = _samples.Count > 0 ? now - _samples.Peek().At : TimeSpan.Zero;
    }

    /// <summary>Records <see cref="LimpVerdict.WaitsTooLong"/>.</summary>
    public void OnVerdict(bool waitsTooLong, TimeSpan now)
    {
        long step = Math.Min((now - _lastVerdictAt).Ticks, MaxStep.Ticks);
        long change = waitsTooLong ? step : -(long)(step * DrainRate);
        _slowTime = new TimeSpan(Math.Clamp(_slowTime.Ticks + change, 0, MaxSlowTime.Ticks));

        if (waitsTooLong && !_waitsTooLong)
            _episodes++;

        if (_slowTime >= Thresholds.SlowTimeUntilUnready)
            _hasReachedThreshold = true;
        else if (_slowTime == TimeSpan.Zero)
            ForgetEpisodes();

        _waitsTooLong = waitsTooLong;
        _lastVerdictAt = now;
    }

    /// <summary>Forgets all waits, because the sampling ends.</summary>
    public void Reset()
    {
        _samples.Clear();
        Current = TimeSpan.Zero;
        _slowTime = TimeSpan.Zero;
        _waitsTooLong = false;
        ForgetEpisodes();
    }

    private void ForgetEpisodes()
    {
        _episodes = 0;
        _hasReachedThreshold = false;
    }

    private readonly record struct QueueSample(TimeSpan At, QueuePositions Newest);
}
