namespace Raft.Storage.Limping;

/// <summary>A position in each of the queues through which a member's requests pass.</summary>
/// <param name="Reads">The number of a read.</param>
/// <param name="Proposals">The number of a forwarded proposal.</param>
/// <param name="Index">An index of the log.</param>
internal readonly record struct QueuePositions(long Reads, long Proposals, long Index)
{
    public bool HasReached(QueuePositions other) =>
        Reads >= other.Reads && Proposals >= other.Proposals && Index >= other.Index;
}

/// <summary>
/// Measures how long this member's requests wait, and decides whether clients would be better off at another member.
/// It goes by the age of the oldest request, because a queue that moves can still be long. The queues are sampled, so
/// a request does not read the clock.
/// </summary>
internal sealed class RequestWaits
{
    private const int MaxSamples = 1024;

    // Waiting for two fifths of the time is enough to become too slow in the end.
    private const double RecoveryRate = 2.0 / 3;

    private static readonly TimeSpan Threshold = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan MaxDebt = TimeSpan.FromSeconds(5);

    // A longer time between two samples is a pause, of which nothing is known.
    private static readonly TimeSpan MaxStep = TimeSpan.FromMilliseconds(200);

    private readonly Queue<(TimeSpan At, QueuePositions Newest)> _samples = new();
    private TimeSpan _judgedAt;
    private TimeSpan _debt; // grows while requests wait too long, and shrinks while they do not
    private int _episodes;
    private bool _wasTooLong;
    private bool _hasReachedThreshold;

    /// <summary>For how long the oldest unfinished request or unapplied entry has waited.</summary>
    public TimeSpan Current { get; private set; }

    /// <summary>
    /// Whether requests have waited too long for seconds. After a single episode, such as a partition, this ends as
    /// soon as the member has caught up. After several it lasts longer, so that readiness does not flap.
    /// </summary>
    public bool IsTooSlow => _hasReachedThreshold && (_wasTooLong || _episodes > 1);

    public bool IsCalm => Current == TimeSpan.Zero && _debt == TimeSpan.Zero;

    public void Sample(QueuePositions completed, QueuePositions newest, TimeSpan now)
    {
        // A deposed leader's last entries may be gone.
        while (_samples.TryPeek(out (TimeSpan At, QueuePositions Newest) oldest)
            && completed.HasReached(oldest.Newest with { Index = Math.Min(oldest.Newest.Index, newest.Index) }))
        {
            _samples.Dequeue();
        }

        if (!completed.HasReached(newest) && _samples.Count < MaxSamples)
            _samples.Enqueue((now, newest));

        Current = _samples.Count > 0 ? now - _samples.Peek().At : TimeSpan.Zero;
    }

    /// <summary>Records whether <see cref="Current"/> is too long, compared with the other members.</summary>
    public void Judge(bool isTooLong, TimeSpan now)
    {
        long step = Math.Min((now - _judgedAt).Ticks, MaxStep.Ticks);
        long debt = _debt.Ticks + (isTooLong ? step : -(long)(step * RecoveryRate));
        _debt = new TimeSpan(Math.Clamp(debt, 0, MaxDebt.Ticks));
        _episodes = _debt == TimeSpan.Zero ? 0 : Math.Min(2, _episodes + (isTooLong && !_wasTooLong ? 1 : 0));
        _hasReachedThreshold = _debt >= Threshold || (_hasReachedThreshold && _debt > TimeSpan.Zero);
        (_wasTooLong, _judgedAt) = (isTooLong, now);
    }

    /// <summary>Forgets all waits, because the sampling ends.</summary>
    public void Reset()
    {
        _samples.Clear();
        (Current, _debt, _episodes, _wasTooLong, _hasReachedThreshold) = (default, default, 0, false, false);
    }
}
