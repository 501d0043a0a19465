namespace Raft.Storage.Limping;

/// <summary>
/// Remembers which of the recent echoes a peer has answered late. A streak begins with a late answer, and lasts until
/// there has been none for <see cref="Thresholds.MaxStreakGap"/>.
/// </summary>
/// <remarks>
/// <code>
/// history        covers                      is cleared
/// the window     the last 128 echoes         when the echoes stop, if IsFrequent
/// the streak     the current trouble         when the echoes stop, or after MaxStreakGap
/// the baseline   about the last 300 echoes   after a streak in which this peer was found slow
/// </code>
/// </remarks>
internal sealed class LateEchoes
{
    /// <summary>How many echoes are remembered one by one.</summary>
    public const int WindowLength = 128;

    // The moving averages reach back about this many echoes, which is half a minute at ten echoes a second.
    private const int AverageLength = 300;

    private UInt128 _window; // a set bit is a late answer, and bit 0 is the newest
    private TimeSpan _streakBeganAt;
    private TimeSpan _lastLateAt;
    private TimeSpan? _lastRoundTrip;
    private bool _wasFoundSlowInStreak;

    /// <summary>The echoes since the streak began, up to <see cref="WindowLength"/>; 0 without a streak.</summary>
    public int StreakLength { get; private set; }

    public bool IsInStreak => StreakLength > 0;

    public bool WasLastAnswerLate => CountLate(1) == 1;

    public double AverageShare { get; private set; }

    /// <summary>A decaying count of the answers that took far longer than the one before: lost packets.</summary>
    public double LatencySpikes { get; private set; }

    /// <summary>Whether the peer was late on several occasions, or for many of the remembered echoes.</summary>
    public bool IsFrequent =>
        CountOccasions() >= Thresholds.FrequentOccasions || ShareOf(WindowLength) >= Thresholds.FrequentShare;

    /// <summary>Whether the streak is long, and has enough late answers in both halves, unlike one pause.</summary>
    public bool IsPersistent
    {
        get
        {
            if (!IsInStreak || _lastLateAt - _streakBeganAt < Thresholds.MinStreak)
                return false;

            int inNewerHalf = CountLate(StreakLength / 2);
            int inOlderHalf = CountLate(StreakLength) - inNewerHalf;
            double needed = StreakLength / 2.0 / Thresholds.EchoesPerLateAnswer;
            return inNewerHalf >= needed && inOlderHalf >= needed;
        }
    }

    /// <summary>The share of late answers among the given number of the newest echoes.</summary>
    public double ShareOf(int echoes) => (double)CountLate(echoes) / echoes;

    /// <param name="isLate">Whether the answer was late.</param>
    /// <param name="sentAt">The time of the echo.</param>
    /// <param name="roundTrip">How long the answer took, or has been awaited; null if the peer is down.</param>
    public void Add(bool isLate, TimeSpan sentAt, TimeSpan? roundTrip)
    {
        UpdateSpikes(roundTrip);
        UpdateStreak(isLate, sentAt);

        uint lateBit = isLate ? 1u : 0u;
        _window = (_window << 1) | lateBit;
        AverageShare += (lateBit - AverageShare) / AverageLength;
    }

    /// <summary>Marks the current streak as a fault, which must not stay in the baseline.</summary>
    public void OnFoundSlow() => _wasFoundSlowInStreak = true;

    /// <summary>Called when the echoes stop. The fault may be over by the time that they resume.</summary>
    public void OnIdle()
    {
        // Clear a window that has enough late answers for a warning, or those old answers would raise it again. Keep
        // any other window, so that late answers add up in a cluster that is often idle.
        if (IsFrequent)
            _window = UInt128.Zero;

        EndStreak();
    }

    private void UpdateSpikes(TimeSpan? roundTrip)
    {
        TimeSpan? increase = roundTrip - _lastRoundTrip; // null, and so no spike, if either is unknown
        int newSpikes = increase > Thresholds.MinLatencySpike ? 1 : 0;
        double decay = LatencySpikes / AverageLength;
        LatencySpikes += newSpikes - decay;
        _lastRoundTrip = roundTrip;
    }

    private void UpdateStreak(bool isLate, TimeSpan sentAt)
    {
        if (IsInStreak && sentAt - _lastLateAt > Thresholds.MaxStreakGap)
            EndStreak();

        if (IsInStreak)
        {
            StreakLength = Math.Min(StreakLength + 1, WindowLength);
        }
        else if (isLate)
        {
            StreakLength = 1;
            _streakBeganAt = sentAt;
        }

        if (isLate)
            _lastLateAt = sentAt;
    }

    private void EndStreak()
    {
        // Other peers are compared with these figures. If this peer's past fault stayed in them, it would hide the next
        // peer that becomes slow.
        if (_wasFoundSlowInStreak)
        {
            AverageShare = 0;
            LatencySpikes = 0;
        }

        StreakLength = 0;
        _wasFoundSlowInStreak = false;
    }

    /// <param name="newestEchoes">From 1 to <see cref="WindowLength"/>.</param>
    private int CountLate(int newestEchoes)
    {
        UInt128 withoutOlder = _window << (WindowLength - newestEchoes);
        return (int)UInt128.PopCount(withoutOlder);
    }

    /// <summary>Consecutive late answers are one occasion.</summary>
    private int CountOccasions()
    {
        UInt128 lastOfEachOccasion = _window & ~(_window << 1);
        return (int)UInt128.PopCount(lastOfEachOccasion);
    }
}
