using System.Runtime.InteropServices;
using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>How well a member can acknowledge entries, from best to worst. The values are sent to followers.</summary>
internal enum DiskState : byte
{
    Healthy = 0,

    /// <summary>It acknowledges, but writes that add data are refused if no majority exists without it.</summary>
    Full = 1,

    /// <summary>It may answer heartbeats and serve its clients, but acknowledges nothing and cannot vote.</summary>
    Stalled = 2,
}

/// <summary>
/// Tracks whose disks work, because a member with a hung disk still answers heartbeats but acknowledges no entry. This
/// class also chooses the successor for a transfer of leadership. Used under the consensus lock.
/// </summary>
/// <remarks>
/// Another member counts as stalled if its synced index stays below ExpectedOf, without moving, for StallTime. The
/// leader gets that index from each AppendEntries reply. A follower gets it only by asking the leader
/// (<see cref="DurabilityTracker"/>), which also sends its "verdict": the DiskState that it sees for each member.
/// </remarks>
internal sealed class Acknowledgers(RaftSteps steps, DiskBudget space, TimeProvider time)
{
    /// <summary>
    /// The shortest wait that counts as a stall. A write takes up to two syncs, so slower syncs would use up most of
    /// its default timeout.
    /// </summary>
    public static readonly TimeSpan MinStallTime = TimeSpan.FromSeconds(4);

    private readonly Dictionary<int, Progress> _members = [];

    /// <summary>Whether this member finds its own disk stalled. That needs no report of the leader.</summary>
    public bool IsOwnDiskStalled => steps.DiskWait > StallTime;

    /// <summary>
    /// The wait after which a disk counts as stalled. It grows with this member's last sync, so that an equally slow
    /// disk does not count.
    /// </summary>
    private TimeSpan StallTime => new(Math.Max(MinStallTime.Ticks, 2 * steps.Log!.Statistics.FsyncLast.Ticks));

    /// <summary>The index that a member should have synced by now, or be syncing.</summary>
    public static long ExpectedOf(RaftServer server, int member)
    {
        // A witness is sent only the entries that voters with data have synced.
        if (server.Configuration.Find(member)?.Role == MemberRole.Witness)
            return Math.Min(server.Cursors.Synced, server.Cursors.Committed);

        return server.SyncTarget;
    }

    /// <summary>The worse of this node's own finding about a member's disk, and the leader's verdict.</summary>
    public DiskState StateOf(RaftServer server, int member)
    {
        Progress progress = ProgressOf(server, member);
        bool isSelf = member == server.NodeId;
        bool isStalled = isSelf ? IsOwnDiskStalled : progress.Waited > StallTime;
        if (isStalled || progress.LeadersVerdict == DiskState.Stalled)
            return DiskState.Stalled;

        bool isFull = isSelf ? space.IsFull : space.IsFullAt(member);
        return isFull ? DiskState.Full : progress.LeadersVerdict;
    }

    /// <summary>The last index that a member is known to have synced.</summary>
    public long SyncedBy(RaftServer server, int member) =>
        member == server.NodeId ? server.Cursors.Synced : ProgressOf(server, member).Synced;

    /// <summary>On the leader: whether a majority answers, and could save its votes for a successor.</summary>
    public bool CanElect(RaftServer server)
    {
        int[] answering = [server.NodeId, .. AnsweringPeers(server).Select(peer => peer.Id)];
        return server.Configuration.HasMajority(
            voter => answering.Contains(voter.Id) && StateOf(server, voter.Id) != DiskState.Stalled);
    }

    /// <summary>
    /// On the leader: the ids of the voters that could take over, the best one first. In order of importance, a
    /// successor should remain a voter after a pending membership change, be able to apply entries (see OnHeld), have
    /// disk space, and have the longest log.
    /// </summary>
    public IEnumerable<int> Successors(RaftServer server) => AnsweringPeers(server)
        .Where(peer => server.Configuration.Find(peer.Id)!.CanLead() && StateOf(server, peer.Id) != DiskState.Stalled)
        .OrderBy(peer => server.Configuration.Find(peer.Id)!.Vote == MemberVote.Outgoing)
        .ThenBy(peer => IsHeld(server, peer.Id))
        .ThenBy(peer => StateOf(server, peer.Id))
        .ThenByDescending(peer => peer.Match)
        .Select(peer => peer.Id);

    /// <summary>Begins a transfer of leadership, unless no successor could be elected.</summary>
    /// <param name="server">This member.</param>
    /// <param name="target">The only successor to consider; 0 for the best one.</param>
    public bool TryTransfer(RaftServer server, int target = 0)
    {
        if (target == 0 && server.Status().IsTransferring)
            return true;

        if (!CanElect(server))
            return false;

        foreach (int successor in Successors(server).Where(voter => target == 0 || voter == target))
        {
            if (server.TransferLeadership(successor))
                return true;
        }

        return false;
    }

    /// <summary>Records how far a member has synced its log, by its own reply or the leader's.</summary>
    public void OnSynced(RaftServer server, int member, long synced)
    {
        ref Progress progress = ref Track(server, member);
        if (synced != progress.Synced || synced >= ExpectedOf(server, member))
        {
            progress.Synced = synced;
            progress.LaggedAt = null;
            progress.Waited = TimeSpan.Zero;
            return;
        }

        // A long gap between two reports, as during a restart, says nothing about the disk.
        TimeSpan now = time.Elapsed();
        TimeSpan gap = now - (progress.LaggedAt ?? now);
        if (gap < MinStallTime)
            progress.Waited += gap;

        progress.LaggedAt = now;
    }

    /// <summary>On a follower: records the leader's result of <see cref="StateOf"/>.</summary>
    public void OnVerdict(RaftServer server, int member, DiskState state) =>
        Track(server, member).LeadersVerdict = state;

    /// <summary>
    /// Records a member's repeated report that it is held. Such a member acknowledges entries, but would serve no
    /// client as the leader.
    /// </summary>
    public void OnHeld(RaftServer server, int member) => Track(server, member).HeldReportedAt = time.Elapsed();

    public void ForgetRemoved(ClusterConfiguration members) => _members.ForgetRemoved(members);

    /// <summary>On the leader: the peers that have replied within an election timeout, and have their data.</summary>
    public static IEnumerable<PeerStatus> AnsweringPeers(RaftServer server) =>
        server.Status().Peers.Where(peer => !peer.IsWiped && peer.Silence < server.Options.ElectionTimeout);

    private bool IsHeld(RaftServer server, int member) =>
        time.Elapsed() - ProgressOf(server, member).HeldReportedAt < server.Options.ElectionTimeout;

    private Progress ProgressOf(RaftServer server, int member)
    {
        Progress progress = _members.GetValueOrDefault(member);
        return progress.Term == server.Term ? progress : default;
    }

    private ref Progress Track(RaftServer server, int member)
    {
        ref Progress progress = ref CollectionsMarshal.GetValueRefOrAddDefault(_members, member, out _);
        if (progress.Term != server.Term)
            progress = new Progress { Term = server.Term };

        return ref progress;
    }

    /// <summary>What is known about one member. It is discarded when the term changes.</summary>
    private struct Progress
    {
        public long Term;
        public long Synced;
        public TimeSpan? LaggedAt; // the time of the last report, if it showed no progress although some was due
        public TimeSpan Waited; // for how long its reports have shown no progress although some was due
        public TimeSpan? HeldReportedAt;
        public DiskState LeadersVerdict;
    }
}
