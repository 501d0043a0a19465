using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// Logs problems that an operator can act upon, when they begin and when they end: a slow disk, and members that do not
/// answer, fall behind, or have lost their disk. Called by the clock.
/// </summary>
internal sealed class HealthLog(ServerOptions options, Consensus consensus, PeerClocks clocks, ILogger logger)
{
    private const int ManyEntries = 50_000;
    private static readonly TimeSpan SlowSync = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Dictionary<int, string> _troubles = [];
    private readonly ClockWatch _clock = new(consensus, clocks, logger);
    private long _lookedAt;
    private TimeSpan _synced;
    private long _syncs;
    private EntryId _forgotten;
    private bool _isCramped;

    /// <param name="status">As of now; null outside of a cluster.</param>
    /// <param name="syncs">Of the log.</param>
    public void Look(RaftStatus? status, SyncStatistics? syncs)
    {
        if (status is null || syncs is null || Platform.TickCount - _lookedAt < Interval.TotalMilliseconds)
            return;

        _lookedAt = Platform.TickCount;
        _clock.Look();
        LookAtDisk(syncs);
        LookForRoom(status.Snapshot?.Size ?? 0);
        LookBack(status.Forgotten);
        foreach (PeerStatus peer in status.Peers)
            LookAt(peer);

        if (status.Role != RaftRole.Leader)
            _troubles.Clear(); // only a leader knows about the members
    }

    /// <summary>
    /// Warns before the disk is full: first the next snapshot fails, then the log grows, and finally the node stops.
    /// </summary>
    private void LookForRoom(long snapshot)
    {
        long free = DiskSpace.FreeBytes(options.Directory);
        long needed = options.Raft.LogMaxFileSize + (2 * snapshot);
        bool isCramped = free >= 0 && free < needed;
        if (isCramped && !_isCramped)
        {
            logger.LogWarning(
                "The disk is nearly full: {Free} bytes are free in {Directory}, and the log and the next snapshot may take {Needed}. "
                + "Make room: a leader whose disk is nearly full refuses writes", free, options.Directory, needed);
        }

        _isCramped = isCramped;
    }

    /// <summary>
    /// Warns if this node's disk has lost entries that it once held, even if it has them again by now.
    /// </summary>
    private void LookBack(EntryId forgotten)
    {
        if (forgotten != _forgotten)
        {
            logger.LogWarning(
                "This node stored entry {Entry} before, but its data directory does not have it: an older copy was restored. "
                + "Until it has caught up, it does not become leader, and votes only for nodes that have the entry", forgotten);
        }

        _forgotten = forgotten;
    }

    private void LookAtDisk(SyncStatistics syncs)
    {
        (TimeSpan total, long count) = (syncs.FsyncTotal, syncs.FsyncCount);
        TimeSpan average = count > _syncs ? (total - _synced) / (count - _syncs) : TimeSpan.Zero;
        (_synced, _syncs) = (total, count);
        if (average > SlowSync || syncs.Running > SlowSync)
        {
            logger.LogWarning(
                "Slow disk: syncing the log took {Milliseconds:0} ms on average in the last second. Every write waits for that",
                Math.Max(average.TotalMilliseconds, syncs.Running.TotalMilliseconds));
        }
    }

    private void LookAt(PeerStatus peer)
    {
        string trouble = peer.IsWiped
                ? $"lost the disk that it voted with and does not count: RAFT.NODE REMOVE {peer.Id}, then let it join under a new id"
            : peer.Silence >= options.Raft.ElectionTimeout ? "does not answer"
            : peer.HasForgotten ? "came back with older data than it had acknowledged, and is getting what it lacks"
            : peer.State == PeerState.Snapshot ? "is too far behind for the log and gets a snapshot"
            : peer.LagEntries > ManyEntries ? "falls behind"
            : clocks.Error(peer.Id) is not 0 and long error
                ? $"has a clock that is {Math.Abs(error) / 1000} s {(error > 0 ? "ahead" : "behind")}: set it"
            : "";
        string before = _troubles.GetValueOrDefault(peer.Id, "");
        if (trouble == before)
            return;

        _troubles[peer.Id] = trouble;
        if (trouble.Length > 0)
        {
            logger.LogWarning("Node {NodeId} at {Address} {Trouble}; it lacks {Entries} entries", peer.Id, peer.Address,
                trouble, peer.LagEntries);
        }
        else
        {
            logger.LogInformation("Node {NodeId} at {Address} is well again", peer.Id, peer.Address);
        }
    }
}
