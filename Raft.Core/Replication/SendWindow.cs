namespace Raft.Core;

/// <summary>
/// Limits the bytes in flight to a peer. Data queued on a slow link delays heartbeats and replies, which can make the
/// leader step down. The window starts small, doubles while the queueing delay is low and halves when it is high (like
/// TCP slow start, RFC 5681, but driven by delay instead of loss).
/// </summary>
/// <remarks>
/// The delay is a round-trip time. The leader's messages carry a round number, which the peer echoes on receipt without
/// waiting for a disk sync. A slow disk is therefore not mistaken for a slow link.
/// </remarks>
internal sealed class SendWindow
{
    private const long InitialBytes = 16 * 1024;
    private const long MinBytes = 1024;
    private const long MaxBytes = 1L << 40;

    // The round-trip time of the link without queueing.
    private TimeSpan _baseLatency = TimeSpan.MaxValue;

    // The round being measured (0 for none), and when it was sent.
    private long _round;
    private TimeSpan _sentAt;

    /// <summary>The window size in bytes.</summary>
    public long Bytes { get; private set; } = InitialBytes;

    public bool CanMeasure => _round == 0;

    /// <summary>Starts a measurement with the first message that carries a new round.</summary>
    public void StartMeasurement(long round, TimeSpan now)
    {
        _round = round;
        _sentAt = now;
    }

    /// <summary>Completes the measurement if the peer has echoed its round, and adjusts the window.</summary>
    public void OnReply(long round, TimeSpan now, TimeSpan electionTimeout)
    {
        if (_round == 0 || round < _round)
            return;

        // The base latency is the lowest delay seen. But that value is too low if the link has since become slower.
        // When the window has its minimum size, no data queues on the link, so the measured delay then becomes the new
        // base latency.
        TimeSpan delay = now - _sentAt;
        if (delay < _baseLatency || Bytes == MinBytes)
            _baseLatency = delay;

        // Heartbeats are delayed as much as this message was, so the delay must stay well below the election timeout.
        TimeSpan queued = delay - _baseLatency;
        if (queued > electionTimeout / 4 || delay > electionTimeout / 2)
            Bytes = Math.Max(MinBytes, Bytes / 2);
        else if (queued <= electionTimeout / 8)
            Bytes = Math.Min(MaxBytes, Bytes * 2);

        _round = 0;
    }

    /// <summary>Abandons the measurement, because its message may have been lost.</summary>
    public void CancelMeasurement() => _round = 0;
}
