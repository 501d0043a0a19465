using System.Collections.Concurrent;
using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Compares this node's wall clock with the clocks of its peers. The leader's clock stamps the log entries, and those
/// timestamps decide expiry on all nodes, so a wrong clock must be detected. Peers send their time with votes and
/// append replies, which lets a new leader check its clock before its first entry. The queries are thread-safe.
/// </summary>
/// <param name="wallClock">This node's wall clock, in milliseconds since the Unix epoch. It may jump.</param>
/// <param name="monotonicClock">A monotonic clock, in milliseconds.</param>
internal sealed class PeerClocks(Func<long> wallClock, Func<long> monotonicClock)
{
    /// <summary>Clock differences below this many milliseconds are ignored, because messages take time.</summary>
    internal const long Tolerance = 5000;

    // The clocks are compared again only if one of them jumps by at least this many milliseconds.
    private const long MinChange = 1000;

    /// <summary>
    /// Each peer's "epoch": its wall clock minus this node's monotonic clock. Both clocks advance together, so an epoch
    /// changes only when the wall clock is set.
    /// </summary>
    private readonly ConcurrentDictionary<int, long> _epochs = [];
    private volatile Comparison _comparison = new(ClusterConfiguration.Empty, LocalEpoch: 0, Correction: 0);

    internal long LocalTime => wallClock();

    /// <summary>This node's wall clock plus <see cref="Correction"/>.</summary>
    public long MajorityTime
    {
        get
        {
            long now = wallClock();
            return now + RefreshComparison(now - monotonicClock()).Correction;
        }
    }

    /// <summary>The majority's time minus this node's, in milliseconds; 0 within the tolerance.</summary>
    public long Correction => RefreshComparison(wallClock() - monotonicClock()).Correction;

    /// <summary>
    /// How many milliseconds a peer's clock is ahead of the majority's; 0 if within the tolerance or unknown.
    /// </summary>
    public long OffsetOf(int nodeId)
    {
        long localEpoch = wallClock() - monotonicClock();
        if (!_epochs.TryGetValue(nodeId, out long epoch))
            return 0;

        long error = epoch - localEpoch - RefreshComparison(localEpoch).Correction;
        return Math.Abs(error) < Tolerance ? 0 : error;
    }

    /// <summary>Records the time that a peer has sent.</summary>
    /// <param name="from">The peer.</param>
    /// <param name="time">Its wall clock; 0 from a release that does not send it.</param>
    /// <param name="members">The current configuration.</param>
    internal void Record(int from, long time, ClusterConfiguration members)
    {
        long epoch = time - monotonicClock();
        bool hasChanged = time != 0 && IsNewOrHasJumped(from, epoch);
        if (hasChanged)
            _epochs[from] = epoch;

        if (!ReferenceEquals(members, _comparison.Members))
            _epochs.ForgetRemoved(members);

        if (hasChanged || !ReferenceEquals(members, _comparison.Members))
            _comparison = Compare(members, wallClock() - monotonicClock());
    }

    /// <summary>
    /// Discards the peers' recorded times, which become stale when this node no longer receives replies.
    /// </summary>
    internal void Clear()
    {
        _epochs.Clear();
        _comparison = new Comparison(ClusterConfiguration.Empty, LocalEpoch: 0, Correction: 0);
    }

    /// <summary>Returns the first of these voters whose clock is known to agree with the majority, or 0.</summary>
    internal int FindAccurateVoter(IEnumerable<int> voters) =>
        voters.FirstOrDefault(id => _epochs.ContainsKey(id) && OffsetOf(id) == 0);

    /// <summary>Returns the cached comparison, or a new one if this node's wall clock has been set since.</summary>
    private Comparison RefreshComparison(long localEpoch)
    {
        Comparison last = _comparison;
        if (Math.Abs(localEpoch - last.LocalEpoch) < MinChange || last.Members.Members.Count == 0)
            return last;

        Comparison current = Compare(last.Members, localEpoch);
        _comparison = current;
        return current;
    }

    /// <summary>
    /// Computes the correction. If a majority of the voters is ahead of this node's clock, the correction is the
    /// largest amount by which a majority is ahead. The same applies, with a negative sign, if a majority is behind.
    /// Otherwise the correction is 0. A voter whose time is unknown counts as agreeing with this node.
    /// </summary>
    private Comparison Compare(ClusterConfiguration members, long localEpoch)
    {
        long correction = members.Members.Select(member => OffsetFromLocal(member.Id, localEpoch))
            .Where(offset => offset != 0 && members.HasMajority(offset, IsOffByAtLeast))
            .DefaultIfEmpty().MaxBy(Math.Abs);
        return new Comparison(members, localEpoch, correction);

        bool IsOffByAtLeast(Member voter, long offset)
        {
            long ahead = OffsetFromLocal(voter.Id, localEpoch);
            return offset > 0 ? ahead >= offset : ahead <= offset;
        }
    }

    private bool IsNewOrHasJumped(int nodeId, long epoch) =>
        !_epochs.TryGetValue(nodeId, out long known) || Math.Abs(epoch - known) >= MinChange;

    private long OffsetFromLocal(int nodeId, long localEpoch)
    {
        long ahead = _epochs.TryGetValue(nodeId, out long epoch) ? epoch - localEpoch : 0;
        return Math.Abs(ahead) < Tolerance ? 0 : ahead;
    }

    /// <param name="Members">The configuration that was compared.</param>
    /// <param name="LocalEpoch">This node's wall clock minus the monotonic clock, at that time.</param>
    /// <param name="Correction">See <see cref="PeerClocks.Correction"/>.</param>
    private sealed record Comparison(ClusterConfiguration Members, long LocalEpoch, long Correction);
}
