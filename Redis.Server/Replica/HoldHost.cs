using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Replica;

/// <summary>
/// Connects <see cref="EntryHolds"/> to the server's status, log and life cycle. A node is "held" when it cannot apply
/// an entry: it stops at that entry and serves no data, and an operator can retry or skip the entry.
/// </summary>
internal sealed class HoldHost(
    Consensus consensus, NodeStatus nodeStatus, CommandTable table, Action restart, ILogger logger) : IHoldHost
{
    public bool IsOffline => nodeStatus.IsOffline;

    public byte SkipEntryKind => EntryPayload.Skip;

    public long Environment => (long)SipHash.Hash(Encoding.UTF8.GetBytes(
        $"{ServerVersion.Text} {ServerVersion.GitSha1} {GC.GetGCMemoryInfo().TotalAvailableMemoryBytes}"));

    // Check the version that the member has announced, and not the group version. A held group cannot apply the entry
    // that raises the group version.
    public bool IsSupportedBy(int member) => consensus.Mesh.LinkTo(member)?.Version >= GroupVersion.Skips;

    public void OnLookAhead(in LogEntry entry) => consensus.ApplyLoop.ScriptAnswers.OnCommitted(entry);

    public void OnChanged()
    {
        EntryHolds holds = consensus.Replica.Holds!;
        StuckEntry? held = Describe(holds.Held);
        StuckEntry? slow = Describe(holds.Slow);
        if (held is not null && held.ToString() != nodeStatus.Held?.ToString())
        {
            logger.LogError(
                "This node is held at {Entry}, and serves no data. RAFT.HELD RETRY applies the entry once more, "
                + "RAFT.HELD RELOAD loads the snapshot of a leader that has applied it, and RAFT.HELD SKIP {Index} "
                + "discards its write on all nodes", held, held.Index);
        }
        else if (held is null && nodeStatus.Held is { } before)
        {
            logger.LogWarning("This node is no longer held at entry {Index}", before.Index);
        }

        if (slow is not null)
        {
            logger.LogWarning(
                "This node is still applying {Entry}. If that does not end, RAFT.HELD SKIP {Index} undoes it. A node "
                + "that answers nothing starts held after two restarts", slow, slow.Index);
        }

        nodeStatus.Held = held;
        nodeStatus.Slow = slow;
    }

    /// <summary>
    /// Describes the held entry again once it is in the log. After a power failure, the log may lack that entry until
    /// the leader resends it.
    /// </summary>
    public void OnHousekeeping(RaftServer server)
    {
        if (nodeStatus.Held is { Command: StuckEntry.Unknown } held && held.Index <= server.Cursors.Last)
            OnChanged();
    }

    public void OnRunningCommandSkipped(EntryPart skipped)
    {
        logger.LogWarning("This node restarts, in order to undo what entry {Index} has changed", skipped.Index);
        consensus.ApplyLoop.IsRunningRequestSkipped = true;
        restart();
    }

    private StuckEntry? Describe(EntryPart? part)
    {
        if (part is null)
            return null;
        if (consensus.Replica.Files!.Log!.SliceIfIntact(part.Index, 1, long.MaxValue).Span is [var entry])
            return StuckEntry.Of(entry, part, table);
        return new StuckEntry(part.Index, StuckEntry.Unknown, StuckEntry.Unknown);
    }
}

/// <summary>
/// Ends a node whose state holds a part of a skipped request. Loading the snapshot and the log again undoes that part.
/// </summary>
internal sealed class RestartException() : Exception("This node must start again, because a running entry was skipped");
