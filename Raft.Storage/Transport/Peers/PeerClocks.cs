using System.Collections.Concurrent;
using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Compares this node's wall clock with the clocks of its peers. The leader stamps the log entries, and those
/// timestamps decide expiry on all nodes, so a wrong clock must be corrected. Peers send their time with votes and
/// append replies, which lets a new leader check its clock before its first entry. The queries are thread-safe.
/// </summary>
/// <remarks>
/// A clock is recorded as its "epoch": its reading minus this node's monotonic clock. Both advance together, so an
/// epoch changes only when the wall clock is set.
/// </remarks>
/// <param name="wallClock">This node's wall clock, in milliseconds since the Unix epoch. It may jump.</param>
/// <param name="monotonicClock">A monotonic clock, in milliseconds.</param>
internal sealed class PeerClocks(Func<long> wallClock, Func<long> monotonicClock)
{
    /// <summary>A clock that is off by this many milliseconds is reported, and its node does not stay leader.</summary>
    internal const long Tolerance = 5000;

    // In milliseconds: the least difference that is corrected, and the least change of a clock that is recorded.
    private const long MinCorrection = 250;
    private const long MinChange = 50;

    private readonly ConcurrentDictionary<int, long> _epochs = [];
    private volatile Comparison? _comparison;

    // The epoch of cluster time, as of the last entry that this node has received, or its last comparison as a leader.
    private long _clusterEpoch;

    internal long LocalTime => wallClock();

    /// <summary>This node's wall clock plus <see cref="Correction"/>.</summary>
    public long MajorityTime
    {
        get
        {
            long now = wallClock();
            return now + CorrectionAt(now - monotonicClock());
        }
    }

    /// <summary>The majority's time minus this node's, in milliseconds; 0 below a quarter of a second.</summary>
    public long Correction => CorrectionAt(LocalEpoch);

    /// <summary>Whether a majority of the voters is known to differ from this node's clock by the tolerance.</summary>
    internal bool IsOwnClockWrong => LocalEpoch is var local && Refresh(local) is { } comparison
        && Math.Abs(Math.Clamp(local, comparison.Earliest, comparison.Latest) - local) >= Tolerance;

    private long LocalEpoch => wallClock() - monotonicClock();

    /// <summary>
    /// How many milliseconds a peer's clock is ahead of the majority's; 0 if within five seconds or unknown.
    /// </summary>
    public long OffsetOf(int nodeId)
    {
        long localEpoch = LocalEpoch;
        if (!_epochs.TryGetValue(nodeId, out long epoch))
            return 0;

        long error = epoch - localEpoch - CorrectionAt(localEpoch);
        return Math.Abs(error) < Tolerance ? 0 : error;
    }

    /// <summary>Records the time that a peer has sent in a reply.</summary>
    /// <param name="from">The peer.</param>
    /// <param name="time">Its wall clock; 0 if it has sent none.</param>
    /// <param name="roundTrip">The time since the request was sent; null if that is unknown.</param>
    /// <param name="members">The current configuration.</param>
    /// <param name="self">This node's id.</param>
    internal void Record(int from, long time, TimeSpan? roundTrip, ClusterConfiguration members, int self)
    {
        bool hasChanged = time != 0 && TryUpdateEpoch(from, time - monotonicClock(), roundTrip);
        bool hasOtherMembers = !ReferenceEquals(members, _comparison?.Members);
        if (hasOtherMembers)
            _epochs.ForgetRemoved(members);

        if (hasChanged || hasOtherMembers)
            _comparison = Compare(members, self, LocalEpoch);
    }

    /// <summary>Records the timestamp of the newest entry that a leader has sent, or that the log has.</summary>
    internal void RecordClusterTime(long time) => Volatile.Write(ref _clusterEpoch, time - monotonicClock());

    /// <summary>
    /// Discards the peers' recorded times, which become stale when this node no longer receives replies.
    /// </summary>
    internal void Clear()
    {
        _epochs.Clear();
        _comparison = null;
    }

    /// <summary>Returns the first of these voters whose clock is known to agree with the majority, or 0.</summary>
    internal int FindAccurateVoter(IEnumerable<int> voters) =>
        voters.FirstOrDefault(id => _epochs.ContainsKey(id) && OffsetOf(id) == 0);

    /// <summary>
    /// Moves a peer's epoch only as far as a reply proves, so that a late reply does not look like a slow clock. The
    /// peer has read its clock before now, and after the request was sent.
    /// </summary>
    private bool TryUpdateEpoch(int peer, long least, TimeSpan? roundTrip)
    {
        long most = roundTrip is { } elapsed ? least + (long)elapsed.TotalMilliseconds : long.MaxValue;
        bool isKnown = _epochs.TryGetValue(peer, out long known);
        long assumed = isKnown ? known : LocalEpoch;
        long epoch = Math.Clamp(assumed, least, most);
        bool isNews = Math.Abs(epoch - assumed) >= MinChange || (!isKnown && roundTrip is not null);
        if (isNews)
            _epochs[peer] = epoch;

        return isNews;
    }

    private long CorrectionAt(long localEpoch)
    {
        long correction = Refresh(localEpoch)?.Chosen - localEpoch ?? 0;
        return Math.Abs(correction) < MinCorrection ? 0 : correction;
    }

    /// <summary>Returns the cached comparison, or a new one if this node's wall clock has been set since.</summary>
    private Comparison? Refresh(long localEpoch)
    {
        Comparison? last = _comparison;
        if (last is null || Math.Abs(localEpoch - last.LocalEpoch) < MinChange)
            return last;

        Comparison current = Compare(last.Members, last.Self, localEpoch);
        return Interlocked.CompareExchange(ref _comparison, current, last) == last ? current : _comparison;
    }

    /// <summary>
    /// Finds the median of the voters' clocks. While some are unknown, as after the death of a leader, it can only be
    /// narrowed down to a range. The end of that range which is nearer to cluster time is then taken, so that no expiry
    /// is brought forward.
    /// </summary>
    private Comparison Compare(ClusterConfiguration members, int self, long localEpoch)
    {
        long[] known = [.. members.Members.Select(EpochOf).OfType<long>()];
        long[] reached = Array.FindAll(known, epoch => members.HasMajority(voter => EpochOf(voter) >= epoch));
        long[] unpassed = Array.FindAll(known, epoch => members.HasMajority(voter => EpochOf(voter) <= epoch));
        if (reached.Length == 0)
            return new Comparison(members, self, localEpoch, long.MinValue, long.MaxValue, Chosen: null);

        long earliest = reached.Max();
        long latest = unpassed.Min();
        long cluster = Volatile.Read(ref _clusterEpoch);
        long chosen = cluster - earliest > latest - cluster ? latest : earliest;
        Volatile.Write(ref _clusterEpoch, chosen);
        return new Comparison(members, self, localEpoch, earliest, latest, chosen);

        long? EpochOf(Member member) =>
            member.Id == self ? localEpoch
            : _epochs.TryGetValue(member.Id, out long epoch) ? epoch
            : null;
    }

    /// <param name="Members">The configuration that was compared.</param>
    /// <param name="Self">This node's id.</param>
    /// <param name="LocalEpoch">This node's epoch at that time.</param>
    /// <param name="Earliest">The least that the median of the voters' epochs can be.</param>
    /// <param name="Latest">The most that it can be.</param>
    /// <param name="Chosen">The epoch for timestamps; null until a majority of the clocks is known.</param>
    private sealed record Comparison(
        ClusterConfiguration Members, int Self, long LocalEpoch, long Earliest, long Latest, long? Chosen);
}
