using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Membership;

/// <summary>
/// Logs problems that an operator can act on: a slow or nearly full disk, an outdated data directory, and members that
/// do not respond, lag, or have lost their disk.
/// </summary>
internal sealed class HealthLog(MembershipContext context)
{
    private const int MaxLagEntries = 50_000;

    // By node id, the problem that was last logged, and the leader's last index when that problem was last seen.
    private readonly Dictionary<int, (string Text, long LastIndex)> _problems = [];

    // The acknowledged entry that was last reported as missing from this node's disk.
    private EntryId _reportedLostEntry;

    private bool _isDiskLow;
    private bool _isDiskSlow;

    /// <summary>Call about once a second.</summary>
    public void Check(RaftStatus status)
    {
        ReplicaFiles files = context.Replica.Files!;
        CheckSyncs(context.Replica.Steps.SlowSync);
        CheckFreeSpace(files, status.Snapshot?.Size ?? 0);
        CheckLostEntries(status.Forgotten);
        TimeSpan silenceLimit = context.SilenceLimit;
        foreach (PeerStatus peer in status.Peers)
            CheckPeer(peer, status.Cursors.Last, silenceLimit);

        // Only a leader has the status of its peers.
        if (status.Role != RaftRole.Leader)
            _problems.Clear();
        else if (_problems.Count > 0)
            _problems.ForgetRemoved(status.Configuration);
    }

    private void CheckSyncs(TimeSpan? slow)
    {
        if (slow is { } sync && !_isDiskSlow)
        {
            context.Logger.LogWarning(
                "Slow disk: a sync of the log takes {Milliseconds:0} ms. Writes wait once a majority of the disks is "
                + "slow", sync.TotalMilliseconds);
        }

        _isDiskSlow = slow is not null;
    }

    /// <summary>Warns early: on a full disk the next snapshot fails, and then the log cannot be compacted.</summary>
    private void CheckFreeSpace(ReplicaFiles files, long snapshotSize)
    {
        long free = files.FreeBytes;
        long needed = context.Options.MaxLogBytes + (2 * snapshotSize);
        if (free < needed && !_isDiskLow)
        {
            context.Logger.LogWarning(
                "The disk is nearly full: {Free} bytes are free in {Directory}, and the log and the next snapshot may "
                + "take {Needed}. Free some space: a leader whose disk is nearly full refuses writes",
                free, files.Path, needed);
        }

        _isDiskLow = free < needed;
    }

    /// <summary>
    /// Warns once if this node's disk has lost an acknowledged entry. The warning is logged even if the leader has
    /// since sent the entry again.
    /// </summary>
    private void CheckLostEntries(EntryId forgotten)
    {
        if (forgotten != _reportedLostEntry)
        {
            context.Logger.LogWarning(
                "This node stored entry {Entry} before, but its data directory does not have it: an older copy was "
                + "restored. Until it has caught up, it does not become leader, and votes only for nodes that have the "
                + "entry", forgotten);
        }

        _reportedLostEntry = forgotten;
    }

    /// <summary>Empty unless the member's clock is known to differ from the majority's.</summary>
    private string DescribeClockSkew(int nodeId)
    {
        long skew = context.Replica.Clocks.OffsetOf(nodeId);
        if (skew == 0)
            return "";

        return $"has a clock that is {Math.Abs(skew) / 1000} s {(skew > 0 ? "ahead" : "behind")}: set it";
    }

    private void CheckPeer(PeerStatus peer, long lastIndex, TimeSpan silenceLimit)
    {
        string problem = peer switch
        {
            { IsWiped: true } => "lost the disk that it voted with and does not count: "
                + $"{context.SettingNames.Remove} {peer.Id}, then let it join under a new id",
            _ when peer.Silence >= silenceLimit => "does not answer",
            { HasForgotten: true } => "restarted with older data than it had acknowledged, and is catching up",
            { State: PeerState.Snapshot } when context.Replica.Digests.Latest?.Differing.Contains(peer.Id) == true =>
                "differs from the majority and gets a snapshot",
            { State: PeerState.Snapshot } => "is too far behind for the log and gets a snapshot",
            { LagEntries: > MaxLagEntries } => "falls behind",
            _ => DescribeClockSkew(peer.Id),
        };
        bool hadProblem = _problems.TryGetValue(peer.Id, out (string Text, long LastIndex) known);
        if (problem.Length > 0)
        {
            _problems[peer.Id] = (problem, lastIndex);
            if (problem != known.Text)
            {
                context.Logger.LogWarning(
                    "Node {NodeId} at {Address} {Problem}; it lacks {Entries} entries",
                    peer.Id, peer.Address, problem, peer.LagEntries);
            }
        }
        else if (hadProblem && peer.Match >= known.LastIndex)
        {
            // Contact alone is no recovery, because a member whose disk hangs still forwards its clients' requests.
            _problems.Remove(peer.Id);
            context.Logger.LogInformation("Node {NodeId} at {Address} is healthy again", peer.Id, peer.Address);
        }
    }
}
