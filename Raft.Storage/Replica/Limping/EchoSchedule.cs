using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// Decides when echoes (pings between members) are sent: about ten times a second after a suspicion, a quarter as often
/// while all is well, and not at all in an idle cluster.
/// </summary>
/// <param name="timer">Fires when the next round is due.</param>
/// <param name="processor">Learns how punctually the timer fires.</param>
internal sealed class EchoSchedule(OneShotTimer timer, ProcessorUse processor)
{
    private const double GoldenRatioFraction = 0.6180339887498949;

    private static readonly TimeSpan ShortInterval = TimeSpan.FromMilliseconds(100);

    // The long interval saves a lightly used node most of its wake-ups.
    private static readonly TimeSpan LongInterval = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan TimeUntilLongInterval = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan RecentUse = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan TimeUntilIdle = TimeSpan.FromSeconds(3);

    private (TimeSpan SetAt, TimeSpan Interval)? _runningTimer;
    private TimeSpan _usedAt;
    private TimeSpan _echoedAt;
    private TimeSpan _suspectedAt;
    private double _jitter; // from 0 to 1

    /// <summary>Whether this member has seen requests since its last echo.</summary>
    public bool IsInUse { get; private set; }

    /// <summary>Whether another member has asked this one to measure since its last echo.</summary>
    public bool IsRequestedByPeer { get; private set; }

    /// <summary>Whether this or another member has seen requests in the last seconds.</summary>
    public bool WasRecentlyUsed(TimeSpan now) => now - _usedAt < RecentUse;

    /// <summary>Whether the echoes have stopped.</summary>
    public bool IsIdle(TimeSpan now) => _runningTimer is null && now - _echoedAt > TimeUntilIdle;

    public void OnUse(TimeSpan now)
    {
        _usedAt = now;
        IsInUse = true;
    }

    public void UseShortInterval(TimeSpan now) => _suspectedAt = now;

    /// <summary>
    /// Records a peer's request to measure. This does not set <see cref="IsInUse"/>, because that flag is sent back to
    /// the peers, and the members would keep each other awake for ever.
    /// </summary>
    public void OnPeerReport(EchoReport report, TimeSpan now)
    {
        if (report.Has(EchoFlags.InUse))
        {
            _usedAt = now;
            IsRequestedByPeer = true;
        }

        if (report.Has(EchoFlags.Suspects))
        {
            UseShortInterval(now);
            IsRequestedByPeer = true;
        }
    }

    public void OnEchoSent(TimeSpan now)
    {
        IsInUse = false;
        IsRequestedByPeer = false;
        _echoedAt = now;
    }

    /// <summary>Starts the timer, unless it is running.</summary>
    public void StartTimer(bool isUrgent, TimeSpan now)
    {
        if (_runningTimer is not null)
            return;

        if (isUrgent)
            UseShortInterval(now);

        // A fixed interval could stay in phase with the period of a CPU quota. Adding the golden ratio each time
        // spreads the intervals evenly.
        _jitter = (_jitter + GoldenRatioFraction) % 1;
        TimeSpan mean = now - _suspectedAt > TimeUntilLongInterval ? LongInterval : ShortInterval;
        TimeSpan interval = mean * (0.5 + _jitter);
        _runningTimer = (now, interval);
        timer.Set(interval);
    }

    public void OnTimerFired(TimeSpan now)
    {
        timer.OnFired();
        if (_runningTimer is { } fired)
            processor.OnTimer(fired.Interval, elapsed: now - fired.SetAt, now);

        _runningTimer = null;
    }

    public void Stop() => timer.Cancel();
}
