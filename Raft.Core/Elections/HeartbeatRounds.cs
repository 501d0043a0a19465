namespace Raft.Core;

/// <summary>The rounds by which a leader confirms that it still leads (thesis, section 6.4).</summary>
/// <remarks>
/// Every AppendEntries and InstallSnapshot request carries the current round number, which the reply echoes. A reply
/// with round N therefore proves that the peer followed this leader after round N began. The number advances in two
/// ways:
/// <code>
/// Begin    a "broadcast" round, which every voter is asked to answer; mainly for reads and leases
/// Mark     a "marked" round, which only numbers the next requests anew; mainly for flow control and quiescence
/// </code>
/// A round of either kind is "confirmed" once a majority has echoed its number or a later one.
/// </remarks>
internal sealed class HeartbeatRounds
{
    private const int RememberedRounds = 256; // over twice as many as Pipelining allows in flight

    // Two rings, indexed by round: when each of the latest rounds began, and the value of _reads at that moment.
    private readonly TimeSpan[] _roundBegan = new TimeSpan[RememberedRounds];
    private readonly long[] _readsBeforeRound = new long[RememberedRounds];
    private long _lastBroadcastRound;
    private int _pipelineDepth; // how many rounds are worth sending per round trip to the majority that answered last
    private long _reads; // local reads and followers' read requests in this term

    /// <summary>The number of the latest round, broadcast or marked.</summary>
    public long Latest { get; private set; }

    /// <summary>The latest round that a majority answered.</summary>
    public long Confirmed { get; private set; }

    public TimeSpan LastBroadcastBegan { get; private set; }

    /// <summary>
    /// Whether waiting reads may begin a round. They may if a majority has answered the last round, or if the links to
    /// that majority allow another round in flight (pipelining).
    /// </summary>
    public bool MayBegin
    {
        get
        {
            if (_lastBroadcastRound <= Confirmed)
                return true;

            long roundsInFlight = Latest - Confirmed;
            long waitingReads = ReadsSince(_lastBroadcastRound);
            long readsInFlight = ReadsSince(Confirmed) - waitingReads;
            return Pipelining.Allows(_pipelineDepth, roundsInFlight, readsInFlight, waitingReads);
        }
    }

    /// <summary>
    /// Whether <see cref="Mark"/> may be called for something that can wait, such as a latency measurement. Only
    /// the start times of the latest rounds are kept. Too many unconfirmed rounds would overwrite the start time of the
    /// confirmed round, which the lease depends on.
    /// </summary>
    public bool MayMark => Latest - Confirmed < RememberedRounds / 2;

    /// <summary>
    /// The start time of the latest confirmed round, or null if it is no longer kept. The lease counts from here,
    /// because no voter can have received the round earlier.
    /// </summary>
    public TimeSpan? ConfirmedBegan =>
        Confirmed > 0 && Latest - Confirmed < RememberedRounds
            ? _roundBegan[Confirmed % RememberedRounds] : null;

    public void Begin(TimeSpan now)
    {
        _lastBroadcastRound = Mark(now);
        LastBroadcastBegan = now;
    }

    /// <summary>Returns a new round number. A peer that echoes it has received a request sent after this.</summary>
    public long Mark(TimeSpan now)
    {
        Latest++;
        _roundBegan[Latest % RememberedRounds] = now;
        _readsBeforeRound[Latest % RememberedRounds] = _reads;
        return Latest;
    }

    public void CountRead() => _reads++;

    public void Confirm(long round, int pipelineDepth)
    {
        Confirmed = round;
        _pipelineDepth = pipelineDepth;
    }

    /// <summary>How many reads have arrived since a round began.</summary>
    private long ReadsSince(long round) => _reads - _readsBeforeRound[round % RememberedRounds];
}
