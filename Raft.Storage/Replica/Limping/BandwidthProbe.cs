namespace Raft.Storage.Limping;

/// <summary>
/// Estimates whether another voter would send a busy leader's data any faster. If not, replacing that leader would not
/// help. This class has no clock and sends nothing.
/// </summary>
/// <remarks>
/// Bandwidth is measured with padding: 16 KiB of filler that a peer adds, on request, to its reply to an echo. The
/// backlog is the data that was queued ahead of an answer. The estimate is learned over several echoes:
/// <list type="number">
/// <item>An answer is late behind a backlog (<see cref="OnLateAnswer"/>).</item>
/// <item>The next echo asks possible successors to pad their replies (<see cref="TryRequestPadding"/>).</item>
/// <item>The extra time that such a reply takes becomes its sender's <see cref="EchoPeer.PaddingTime"/>.</item>
/// <item>For later echoes, <see cref="TimeToSendAsLeader"/> scales that time to the size of the backlog.</item>
/// </list>
/// </remarks>
internal sealed class BandwidthProbe(EchoPeers peers)
{
    // Less data ahead of an answer cannot explain its delay, and so is no reason to ask for padding.
    private const int MinBacklogBytes = EchoCodec.PaddingBytes / 4;

    private static readonly TimeSpan PaddingInterval = TimeSpan.FromSeconds(2);

    private TimeSpan _nextPaddingAt = TimeSpan.MinValue;
    private bool _shouldPadNextEcho;

    public void OnLateAnswer(long backlogBytes)
    {
        if (backlogBytes >= MinBacklogBytes)
            _shouldPadNextEcho = true;
    }

    /// <summary>Call once for each echo. Returns whether it is to ask for padded replies.</summary>
    public bool TryRequestPadding(TimeSpan now)
    {
        bool isPadded = _shouldPadNextEcho && now >= _nextPaddingAt;
        _shouldPadNextEcho = false;
        if (isPadded)
            _nextPaddingAt = now + PaddingInterval;

        return isPadded;
    }

    /// <summary>How long a voter would need as the leader to send so many bytes to every member.</summary>
    public TimeSpan TimeToSendAsLeader(EchoPeer voter, long bytes)
    {
        // This member sees only the bytes sent to itself, but a leader sends its entries to every peer, so multiply by
        // their number. Count in paddings, because PaddingTime is the time for one.
        double paddings = (double)bytes * peers.All.Count / EchoCodec.PaddingBytes;

        // A reply to an echo from before this node restarted carries the time of another clock. If that is far in the
        // past, it yields a huge PaddingTime. Cap the product to prevent an overflow.
        double ticks = Math.Min(paddings * voter.PaddingTime.Ticks, TimeSpan.TicksPerDay);
        return new TimeSpan((long)ticks);
    }
}
