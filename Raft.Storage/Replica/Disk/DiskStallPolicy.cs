using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Decides when a long sync of the log is reported to Raft (<see cref="RaftServer.DiskStalled"/>), which makes a leader
/// step down and keeps other members from campaigning. Used under the consensus lock.
/// </summary>
/// <remarks>
/// A leader steps down only if the other voters could commit without it, and their disks are clearly faster. Otherwise
/// its successor would wait for a disk just as it does. Even then there is no hurry, because a leader needs its own
/// disk neither to commit nor to read, and a deposed leader serves nobody until it has saved the next term.
/// </remarks>
internal sealed class DiskStallPolicy
{
    // The election timeouts for which a stall is tolerated if it delays nobody.
    private const int HarmlessTimeouts = 5;

    private const long MaxUnwrittenBytes = 64 << 20;

    // A measurement of how long the other voters take to sync the log up to an index.
    private (long Term, long Index) _target;
    private long? _measuredSince;
    private TimeSpan _othersTime;

    public void OnTick(RaftServer server, RaftLog log)
    {
        TimeSpan running = log.Statistics.Running;
        TimeSpan timeout = server.Options.ElectionTimeout;
        LogCursors own = server.Cursors;
        bool isUrgent = own.Last > own.Synced;
        if (server.Role != RaftRole.Leader)
        {
            _measuredSince = null;
        }
        else
        {
            if (running <= server.Options.HeartbeatInterval && _measuredSince is null)
                return;

            long others = SyncedByOthers(server);
            TimeSpan othersTime = Measure(server, others);
            if (others <= own.Synced || running <= 2 * othersTime)
                return;

            // A witness gets only what the leader has synced, and so the commit can lag. Unsynced entries take memory.
            isUrgent = own.Committed <= own.Synced
                || log.UnwrittenBytes > Math.Min(MaxUnwrittenBytes, server.Options.MaxUnappliedBytes);
        }

        if (running > (isUrgent ? timeout : HarmlessTimeouts * timeout) && log.Load.IsOverdueBy(timeout))
            server.DiskStalled($"a write to disk has taken {running.TotalMilliseconds:0} ms so far");
    }

    /// <summary>
    /// The index that a majority without the leader has synced, or 0 if no such majority responds. A witness counts as
    /// having what any voter with data has, because a successor would send it that.
    /// </summary>
    private static long SyncedByOthers(RaftServer server)
    {
        ClusterConfiguration members = server.Configuration;
        PeerStatus[] responsive = [.. server.Status().Peers.Where(
            peer => peer is { IsVoter: true, IsWiped: false } && peer.Silence < server.Options.ElectionTimeout)];
        return responsive.Where(peer => !IsWitness(peer)).Select(peer => peer.Match).OrderDescending()
            .FirstOrDefault(index => members.HasMajority(index, HasSynced));

        bool IsWitness(PeerStatus peer) => members.Find(peer.Id)?.Role == MemberRole.Witness;

        bool HasSynced(Member voter, long index) =>
            responsive.Any(peer => peer.Id == voter.Id && (peer.Match >= index || IsWitness(peer)));
    }

    /// <summary>Returns the last measurement, or the duration of the present one if that is longer.</summary>
    private TimeSpan Measure(RaftServer server, long others)
    {
        if (_measuredSince is null && _target != (server.Term, server.Cursors.Last))
            (_target, _measuredSince) = ((server.Term, server.Cursors.Last), Platform.Timestamp);

        if (_measuredSince is not { } since)
            return _othersTime;

        TimeSpan elapsed = Platform.ElapsedSince(since);
        if (others >= _target.Index)
            (_othersTime, _measuredSince) = (elapsed, null);

        return elapsed > _othersTime ? elapsed : _othersTime;
    }
}
