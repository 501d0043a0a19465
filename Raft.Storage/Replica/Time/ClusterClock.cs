using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.LowLevel;

/// <summary>The clock from which a leader takes the timestamps of entries. Thread-safe.</summary>
/// <remarks>
/// Cluster time (the timestamp of the latest entry) never decreases. It can therefore be ahead of this leader's wall
/// clock, if an earlier leader's clock was fast or the clocks were set back. If cluster time then stalled until the
/// wall clock caught up, nothing would expire and no timer would fire. Instead, cluster time advances at half speed
/// until the wall clock reaches it.
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class ClusterClock
{
    private readonly Func<long> _wallClock;
    private readonly Func<long> _elapsed;

    // A mark is the point from which cluster time advances at half speed. Each role has its own, and only the leader's
    // is used for timestamps. A follower's mark may run ahead of what a later leader has stamped, so using it would
    // make time jump forward when this node is elected.
    private volatile Mark? _ofLeader;
    private volatile Mark? _ofFollower;
    private long _term;

    /// <param name="wallClock">Unix milliseconds; may jump.</param>
    /// <param name="elapsed">Monotonic milliseconds.</param>
    internal ClusterClock(Func<long> wallClock, Func<long> elapsed)
    {
        _wallClock = wallClock;
        _elapsed = elapsed;
    }

    /// <summary>The timestamp for a new entry, in Unix milliseconds.</summary>
    public long Now => Advance(_ofLeader, _wallClock());

    /// <summary>
    /// The current cluster time, as far as this node can tell. On a leader it equals <see cref="Now"/>. On a follower
    /// it also follows the timestamps of applied entries, if they are ahead of the wall clock.
    /// </summary>
    internal long Estimate => Advance(_ofLeader ?? _ofFollower, _wallClock());

    /// <summary>
    /// How many milliseconds <see cref="Estimate"/> is ahead of the wall clock; 0 within the tolerance for clocks. It
    /// stays ahead for twice that time. On a follower, the cause may also be that its own clock is behind.
    /// </summary>
    internal long Ahead
    {
        get
        {
            long now = _wallClock();
            long ahead = Advance(_ofLeader ?? _ofFollower, now) - now;
            return ahead >= PeerClocks.Tolerance ? ahead : 0;
        }
    }

    /// <summary>Called periodically on a leader, with the time of the last applied entry.</summary>
    internal void OnLeaderTick(long clusterTime)
    {
        if (clusterTime > Now)
            _ofLeader = new Mark(clusterTime, _elapsed());

        _ofFollower = null;
    }

    /// <summary>Called periodically on a follower, with the time and the term of the last applied entry.</summary>
    internal void OnFollowerTick(long clusterTime, long term)
    {
        // In a new term, the estimate may have to go back. It has kept advancing while the log was idle, whereas the
        // new leader continues from the time of the last entry.
        long now = _wallClock();
        if (term != _term || clusterTime > Advance(_ofFollower, now))
            _ofFollower = clusterTime > now ? new Mark(clusterTime, _elapsed()) : null;

        _ofLeader = null;
        _term = term;
    }

    /// <summary>The later of the wall clock, and the mark's time advanced at half speed.</summary>
    private long Advance(Mark? mark, long now) =>
        mark is null ? now : Math.Max(now, mark.Time + ((_elapsed() - mark.At) / 2));

    /// <summary>A cluster time that was ahead of this clock, and the monotonic time at which it was seen.</summary>
    private sealed record Mark(long Time, long At);
}
