namespace Raft.Storage.Limping;

/// <summary>
/// Measures how long this member's requests wait. It goes by the age of the oldest request, because a queue that moves
/// can still be long. The queues are sampled, so a request does not read the clock.
/// </summary>
internal sealed class RequestWaits
{
    private const int MaxSamples = 1024;

    // Each sample holds the newest requests of one moment, and is dropped once they have all completed.
    private readonly Queue<QueueSample> _samples = new();

    /// <summary>For how long the oldest unfinished request or unapplied entry has waited.</summary>
    public TimeSpan Current { get; private set; }

    public WaitHistory History { get; } = new();

    /// <summary>Whether a request waits now, or some have recently waited too long.</summary>
    public bool HasRecentWaits => Current > TimeSpan.Zero || History.HasRecentLongWaits;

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

    /// <summary>Forgets all waits, because the sampling ends.</summary>
    public void Reset()
    {
        _samples.Clear();
        Current = TimeSpan.Zero;
        History.Reset();
    }

    private readonly record struct QueueSample(TimeSpan At, QueuePositions Newest);
}
