using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Decides when a long sync of the log, or a lasting backlog of entries that wait for the disk, is reported to Raft
/// (<see cref="RaftServer.DiskStalled"/>). If this member leads, the report makes it step down. Otherwise the report
/// keeps it from campaigning. Used under the consensus lock.
/// </summary>
/// <remarks>
/// A leader steps down only if the other voters could commit without it, and sync more than twice as fast. Otherwise
/// its successor would wait for a disk just as it does. Even then there is usually no hurry, because a leader needs its
/// own disk neither to commit nor to read, and a deposed leader serves nobody until it has saved the next term.
/// <code>
/// what takes long                                                 election timeouts tolerated
/// a leader's sync that blocks commits, or lets entries pile up    1 ("urgent")
/// a follower's sync, while it has unsynced entries                1 ("urgent")
/// any other sync                                                  HarmlessTimeouts
/// writing a leader's backlog that is over its size limit          BacklogTimeouts
/// </code>
/// </remarks>
internal sealed class DiskStallPolicy
{
    // The election timeouts for which a stall is tolerated if it delays nobody.
    private const int HarmlessTimeouts = 5;

    // The election timeouts by which a leader's disk may be behind. Its clients can wait as long for one write.
    private const int BacklogTimeouts = 3;

    private readonly OtherVotersTimer _otherVoters = new();

    // The backlog that is being timed: its end, and when the timing began. The end is a count of bytes written and not
    // an index, because a snapshot also advances the synced index.
    private (long End, long Since)? _timedBacklog;

    public void OnTick(RaftServer server, RaftLog log, LogBacklog backlog)
    {
        if (server.Role == RaftRole.Leader)
        {
            CheckLeader(server, log, backlog);
            return;
        }

        _otherVoters.Cancel();
        _timedBacklog = null;
        ReportIfSyncStalled(server, log, isUrgent: server.Cursors.Last > server.Cursors.Synced);
    }

    private void CheckLeader(RaftServer server, RaftLog log, LogBacklog backlog)
    {
        TimeSpan syncTime = log.Statistics.Running;
        TimeSpan backlogTime = UpdateBacklogTimer(server, log, backlog);

        // The others are timed only while this disk looks slow, but a running measurement is always completed.
        bool isSuspect = syncTime > server.Options.HeartbeatInterval || backlog.IsOverLimit;
        if (!isSuspect && !_otherVoters.IsRunning)
            return;

        LogCursors own = server.Cursors;
        long othersIndex = SyncedByOthers(server);
        _otherVoters.StartIfLogHasGrown(server);
        TimeSpan othersTime = _otherVoters.Measure(othersIndex);

        // A backlog consists of committed entries, so the others are free of it only if they have synced them all.
        bool othersHaveNoBacklog = othersIndex >= own.Committed;
        bool othersAreAhead = othersIndex > own.Synced;
        bool isBacklogLasting = backlogTime > BacklogTimeouts * server.Options.ElectionTimeout;
        if (isBacklogLasting && othersHaveNoBacklog && IsClearlySlower(backlogTime, othersTime))
            server.DiskStalled($"the disk is slower than the writes, of which {log.UnwrittenBytes} bytes wait for it");
        else if (othersAreAhead && IsClearlySlower(syncTime, othersTime))
            ReportIfSyncStalled(server, log, IsLeaderSyncUrgent(own, log, server.Options));
    }

    private static bool IsClearlySlower(TimeSpan own, TimeSpan others) => own > 2 * others;

    private static bool IsLeaderSyncUrgent(in LogCursors own, RaftLog log, RaftOptions options)
    {
        // The others normally commit past the leader's disk. They cannot if their majority needs a witness, because a
        // witness is sent only what the leader has synced.
        bool blocksCommits = own.Committed <= own.Synced;
        bool letsEntriesPileUp = log.UnwrittenBytes > LogBacklog.LimitOf(options);
        return blocksCommits || letsEntriesPileUp;
    }

    private static void ReportIfSyncStalled(RaftServer server, RaftLog log, bool isUrgent)
    {
        TimeSpan syncTime = log.Statistics.Running;
        TimeSpan timeout = server.Options.ElectionTimeout;
        TimeSpan tolerated = isUrgent ? timeout : HarmlessTimeouts * timeout;

        // Large writes can keep a healthy disk busy. Load estimates when even a slow disk would have finished them, and
        // the sync counts as stalled only a timeout after that.
        if (syncTime > tolerated && log.Load.IsOverdueBy(timeout))
            server.DiskStalled($"a write to disk has taken {syncTime.TotalMilliseconds:0} ms so far");
    }

    /// <summary>
    /// Times how long the leader's disk takes to write an oversized backlog, and returns the time so far, or zero.
    /// Entries that join the backlog later are left for the next timing. Otherwise a bulk load, under which the backlog
    /// never empties, would depose a leader whose disk is as fast as the others.
    /// </summary>
    private TimeSpan UpdateBacklogTimer(RaftServer server, RaftLog log, LogBacklog backlog)
    {
        long written = log.Syncer.WrittenBytes;
        if (!backlog.IsOverLimit || written >= _timedBacklog?.End)
        {
            _timedBacklog = null;
            return TimeSpan.Zero;
        }

        // Subtracting WaitingBytes leaves out the entries that are yet to be committed and passed to the state machine.
        _timedBacklog ??= (written + log.UnwrittenBytes - server.WaitingBytes, Platform.Timestamp);
        return Platform.ElapsedSince(_timedBacklog.Value.Since);
    }

    /// <summary>
    /// The index that a majority without the leader has synced, or 0 if no such majority responds. A witness counts as
    /// having what any voter with data has, because a successor would send it that.
    /// </summary>
    private static long SyncedByOthers(RaftServer server)
    {
        ClusterConfiguration members = server.Configuration;
        PeerStatus[] responsive = [.. Acknowledgers.AnsweringPeers(server).Where(peer => peer.IsVoter)];
        return responsive.Where(peer => !IsWitness(peer)).Select(peer => peer.Match).OrderDescending()
            .FirstOrDefault(index => members.HasMajority(index, HasSynced));

        bool IsWitness(PeerStatus peer) => members.Find(peer.Id)?.Role == MemberRole.Witness;

        bool HasSynced(Member voter, long index) =>
            responsive.Any(peer => peer.Id == voter.Id && (peer.Match >= index || IsWitness(peer)));
    }

    /// <summary>Times how long the other voters take to sync up to the leader's last entry.</summary>
    private sealed class OtherVotersTimer
    {
        private (long Term, long Index) _target;
        private long? _startedAt;
        private TimeSpan _lastResult;

        public bool IsRunning => _startedAt is not null;

        public void Cancel() => _startedAt = null;

        public void StartIfLogHasGrown(RaftServer server)
        {
            if (!IsRunning && _target != (server.Term, server.Cursors.Last))
            {
                _target = (server.Term, server.Cursors.Last);
                _startedAt = Platform.Timestamp;
            }
        }

        /// <summary>
        /// Stops the timer if the others have reached its target. Returns the last result, or the running time if that
        /// is longer.
        /// </summary>
        public TimeSpan Measure(long othersIndex)
        {
            if (_startedAt is not { } startedAt)
                return _lastResult;

            TimeSpan elapsed = Platform.ElapsedSince(startedAt);
            if (othersIndex >= _target.Index)
            {
                _lastResult = elapsed;
                _startedAt = null;
            }

            return elapsed > _lastResult ? elapsed : _lastResult;
        }
    }
}
