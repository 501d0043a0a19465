namespace Raft.Storage.Limping;

/// <summary>
/// Decides whether this member's requests have waited too long for seconds, and not just for a moment. The time with
/// long waits is added up in a leaky bucket.
/// </summary>
internal sealed class WaitHistory
{
    // The bucket drains at this share of the rate at which it fills. So its level rises overall if requests wait too
    // long for more than two fifths of the time.
    private const double DrainRate = 2.0 / 3;

    private static readonly TimeSpan MaxSlowTime = TimeSpan.FromSeconds(5);

    // One verdict counts for at most this time, because nothing is known about a longer pause between two.
    private static readonly TimeSpan MaxStep = TimeSpan.FromMilliseconds(200);

    // The level of the leaky bucket, which rises while requests wait too long, and falls while they do not.
    private TimeSpan _slowTime;
    private TimeSpan _lastVerdictAt;
    private bool _waitsTooLong;

    // These two cover the time since the bucket was last empty. An episode is an unbroken run of long waits.
    private long _episodes;
    private bool _hasReachedThreshold;

    /// <summary>
    /// Whether requests have waited too long for seconds. After a single episode, such as a partition, this ends as
    /// soon as the member has caught up. After several it lasts until the bucket is empty, so that it does not flap.
    /// </summary>
    public bool HasLastingWaits => _hasReachedThreshold && (_waitsTooLong || _episodes > 1);

    public bool HasRecentLongWaits => _slowTime > TimeSpan.Zero;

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

    public void Reset()
    {
        _slowTime = TimeSpan.Zero;
        _waitsTooLong = false;
        ForgetEpisodes();
    }

    private void ForgetEpisodes()
    {
        _episodes = 0;
        _hasReachedThreshold = false;
    }
}
