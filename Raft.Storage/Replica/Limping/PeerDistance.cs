namespace Raft.Storage.Limping;

/// <summary>Estimates which part of the round trip to a peer is due to distance: the shortest recent one.</summary>
internal sealed class PeerDistance
{
    // The minimum covers this period and the one before. So at ten echoes a second, a lasting delay counts as distance
    // after ten to twenty minutes.
    private const int RoundTripsPerPeriod = 6000;

    private TimeSpan _previousMinimum = TimeSpan.MaxValue;
    private TimeSpan _currentMinimum = TimeSpan.MaxValue;
    private int _countInPeriod;

    /// <summary>The shortest recent round trip that this member has measured; null before the first.</summary>
    public TimeSpan? OwnMinimum => _countInPeriod > 0 ? Min(_previousMinimum, _currentMinimum) : null;

    /// <summary>The same, as measured by the peer, which remembers it when this member restarts.</summary>
    public TimeSpan? ReportedMinimum { get; set; }

    /// <summary>The lesser of the two; zero until this member has measured one.</summary>
    public TimeSpan UsualRoundTrip
    {
        get
        {
            if (OwnMinimum is not { } own)
                return TimeSpan.Zero;

            return Min(own, ReportedMinimum ?? own);
        }
    }

    public void Add(TimeSpan roundTrip)
    {
        if (_countInPeriod == RoundTripsPerPeriod)
        {
            _previousMinimum = _currentMinimum;
            _currentMinimum = TimeSpan.MaxValue;
            _countInPeriod = 0;
        }

        _currentMinimum = Min(_currentMinimum, roundTrip);
        _countInPeriod++;
    }

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;
}
