namespace Raft.Core;

/// <summary>
/// The leader's record of a snapshot transfer to one peer. The peer's "offset" is the number of bytes that it has
/// received.
/// </summary>
internal sealed class SnapshotProgress(RaftSnapshot snapshot, TimeSpan now)
{
    /// <summary>
    /// The heartbeat round number of the latest query for the peer's offset. Only a reply that echoes this number or a
    /// higher one carries the current offset.
    /// </summary>
    private long _queryRound;

    public RaftSnapshot Snapshot { get; } = snapshot;

    public SnapshotId Id => Snapshot.Id;

    /// <summary>
    /// Whether the application explicitly asked for this transfer. It then continues even if the peer could catch up
    /// from the log.
    /// </summary>
    public bool IsForced { get; set; }

    public byte[] Configuration { get; } = snapshot.Configuration.Encode();

    /// <summary>The offset of the next chunk.</summary>
    public long Sent { get; private set; }

    /// <summary>The bytes that the peer has acknowledged.</summary>
    public long Received { get; private set; }

    /// <summary>
    /// Whether the peer has reported the offset to continue from. Until then only heartbeats are sent.
    /// </summary>
    public bool IsOffsetKnown { get; private set; }

    /// <summary>When the peer last made progress or was last asked for its offset.</summary>
    public TimeSpan LastProgressAt { get; private set; } = now;

    public long SentRound { get; private set; }

    public void SentChunk(int length, long round)
    {
        Sent += length;
        SentRound = round;
    }

    /// <summary>Pauses a stalled transfer until the peer reports its offset, since chunks may have been lost.</summary>
    /// <param name="round">The round of the query, which is later than that of any chunk.</param>
    public void PauseUntilOffsetKnown(long round)
    {
        IsOffsetKnown = false;
        _queryRound = round;
    }

    public void OnOffsetQueried(TimeSpan time) => LastProgressAt = time;

    /// <summary>
    /// Records the peer's offset. While chunks are flowing, a lower offset than before comes from a stale reply and is
    /// ignored. In the reply to a query, a lower offset is accepted, because the peer may have restarted and lost its
    /// partial snapshot.
    /// </summary>
    public void Acknowledge(long received, long round, TimeSpan time)
    {
        Check.That(received <= Id.Size, "a peer receives no more than was sent");
        if (!IsOffsetKnown && round >= _queryRound)
        {
            IsOffsetKnown = true;
            LastProgressAt = time;
            Received = Sent = received;
        }
        else if (received > Received)
        {
            LastProgressAt = time;
            Received = received;
            Sent = Math.Max(Sent, received);
        }
    }
}
