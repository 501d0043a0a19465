namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Notices that the whole process has stood still for half of once-retention. A request with a token that was sent
/// before may have been retried at another node, and would run again once its stored reply has expired. Thread-safe.
/// </summary>
/// <remarks>
/// Such a request may still lie in a socket, even in one that is not accepted yet. So the process counts as waking
/// until it has had time to read them all. Both clocks are watched, because a suspended machine's monotonic clock may
/// stand still with it.
/// </remarks>
internal sealed class FreezeDetector
{
    public static readonly TimeSpan WakingTime = TimeSpan.FromMilliseconds(500);

    // The most that one tick counts towards WakingTime, because a longer gap is another stall.
    private static readonly TimeSpan MaxStep = WakingTime / 5;

    private readonly Lock _lock = new();
    private long _tickedAt;
    private long _tickedAtWallClock;
    private long _limitMilliseconds = long.MaxValue; // none before the first tick
    private TimeSpan _wakingLeft;
    private volatile bool _isWaking;

    /// <summary>Raised at the first tick after a freeze.</summary>
    public event Action? Resumed;

    /// <summary>Raised just before the process ceases to count as waking.</summary>
    public event Action? Awake;

    /// <summary>It is true even before the first tick, because a network thread may resume sooner.</summary>
    public bool IsWaking => HasStoodStill || _isWaking; // in the opposite order of OnTick's writes

    private bool HasStoodStill
    {
        get
        {
            long limit = Volatile.Read(ref _limitMilliseconds);
            return Platform.Time.GetElapsedTime(Volatile.Read(ref _tickedAt)).TotalMilliseconds >= limit
                || Platform.UnixMilliseconds - Volatile.Read(ref _tickedAtWallClock) >= limit;
        }
    }

    /// <summary>Shows that the process runs. Several threads call it, so that one that is stuck is no freeze.</summary>
    public void OnTick(long retentionMilliseconds)
    {
        lock (_lock)
        {
            // The clocks are read first, so that a freeze within this call shows at the next one.
            long now = Platform.Time.GetTimestamp();
            long wallClock = Platform.UnixMilliseconds;
            if (HasStoodStill)
            {
                _wakingLeft = WakingTime;
                _isWaking = true;
                Resumed?.Invoke();
            }
            else if (_isWaking)
            {
                CountDown(Platform.Time.GetElapsedTime(_tickedAt, now));
            }

            Volatile.Write(ref _tickedAt, now);
            Volatile.Write(ref _tickedAtWallClock, wallClock);
            Volatile.Write(ref _limitMilliseconds, retentionMilliseconds / 2);
        }
    }

    private void CountDown(TimeSpan elapsed)
    {
        _wakingLeft -= elapsed < MaxStep ? elapsed : MaxStep;
        if (_wakingLeft > TimeSpan.Zero)
            return;

        Awake?.Invoke();
        _isWaking = false;
    }
}
