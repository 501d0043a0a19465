using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// The one-shot timer of the next round of echoes (pings between members). Rounds follow each other about ten times a
/// second after a suspicion, and a quarter as often while all is well.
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

    private static readonly TimeSpan TimeUntilIdle = TimeSpan.FromSeconds(3);

    private (TimeSpan SetAt, TimeSpan Interval)? _runningTimer;
    private TimeSpan _echoedAt;
    private TimeSpan _suspectedAt;
    private double _jitter; // from 0 to 1

    /// <summary>Whether the echoes have stopped.</summary>
    public bool IsIdle(TimeSpan now) => _runningTimer is null && now - _echoedAt > TimeUntilIdle;

    public void UseShortInterval(TimeSpan now) => _suspectedAt = now;

    public void OnEchoSent(TimeSpan now) => _echoedAt = now;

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
