using Raft.Storage.Driver;

namespace Raft.Storage.Limping;

/// <summary>
/// Decides when the next round of echoes runs. The first round is scheduled when there is a demand, and each round
/// schedules the next while it leaves work behind. Rounds follow each other about ten times a second after a suspicion,
/// and a quarter as often while all is well.
/// </summary>
/// <param name="timer">Fires when the next round is due.</param>
/// <param name="processor">Learns how punctually the timer fires.</param>
/// <param name="demand">Says whether echoes are worth sending.</param>
/// <param name="recovering">The peers that have limped. They are watched as closely as a suspect.</param>
internal sealed class EchoSchedule(
    OneShotTimer timer, ProcessorUse processor, EchoDemand demand, RecoveringPeers recovering)
{
    private const double GoldenRatioFraction = 0.6180339887498949;

    private static readonly TimeSpan ShortInterval = TimeSpan.FromMilliseconds(100);

    // The long interval saves a lightly used node most of its wake-ups.
    private static readonly TimeSpan LongInterval = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan TimeUntilLongInterval = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan TimeUntilIdle = TimeSpan.FromSeconds(3);

    private (TimeSpan SetAt, TimeSpan Interval)? _runningTimer;
    private TimeSpan _echoedAt;
    private TimeSpan _shortIntervalUntil = TimeUntilLongInterval;
    private double _jitter; // from 0 to 1

    /// <summary>Whether the echoes have stopped.</summary>
    public bool IsIdle(TimeSpan now) => _runningTimer is null && now - _echoedAt > TimeUntilIdle;

    /// <summary>Nothing is known about a new member, so it is measured often at first.</summary>
    public void OnMembersChanged(TimeSpan now) => UseShortInterval(now);

    public void OnEchoSent(TimeSpan now)
    {
        demand.OnEchoSent();
        _echoedAt = now;
    }

    public void OnTick(TimeSpan now)
    {
        if (demand.WantsEchoes(now))
            StartTimer(now);
    }

    public void OnPeerReport(EchoReport report, TimeSpan now)
    {
        demand.OnPeerReport(report, now);
        if (report.Has(EchoFlags.Suspects))
            UseShortInterval(now);

        // OnTick would notice this demand too, but later.
        if (demand.IsAskedByPeer)
            StartTimer(now);
    }

    public void OnRoundEnded(bool hasWorkLeft, TimeSpan now)
    {
        if (hasWorkLeft)
            StartTimer(now);
    }

    public void OnTimerFired(TimeSpan now)
    {
        timer.OnFired();
        if (_runningTimer is { } fired)
            processor.OnTimer(fired.Interval, elapsed: now - fired.SetAt, now);

        _runningTimer = null;
    }

    public void Stop() => timer.Cancel();

    private void UseShortInterval(TimeSpan now) => _shortIntervalUntil = now + TimeUntilLongInterval;

    /// <summary>Starts the timer, unless it is running.</summary>
    private void StartTimer(TimeSpan now)
    {
        if (_runningTimer is not null)
            return;

        if (demand.HasSuspicion(now) || !recovering.IsEmpty)
            UseShortInterval(now);

        // A fixed interval could stay in phase with the period of a CPU quota. Adding the golden ratio each time
        // spreads the intervals evenly.
        _jitter = (_jitter + GoldenRatioFraction) % 1;
        TimeSpan mean = now <= _shortIntervalUntil ? ShortInterval : LongInterval;
        TimeSpan interval = mean * (0.5 + _jitter);
        _runningTimer = (now, interval);
        timer.Set(interval);
    }
}
