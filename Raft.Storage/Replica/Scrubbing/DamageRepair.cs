using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Disk;
using Raft.Storage.Log;

namespace Raft.Storage.Scrubbing;

/// <summary>Replaces a running replica's damaged files from its memory. Used only by the tick thread.</summary>
/// <remarks>
/// Nothing is patched in place, so a crash during a repair leaves no more damage than there was. A damaged snapshot is
/// replaced by taking a new one. Damaged metadata is written to a new file. For a damaged log segment, the log switches
/// to a new segment, a snapshot is taken that covers all earlier entries, and compaction deletes the damaged file. That
/// snapshot has to wait until those entries are applied.
/// </remarks>
internal sealed class DamageRepair(RaftReplica replica, ILogger logger)
{
    // In milliseconds: the bounds of the pause between repair attempts, and how long a leader may have unrepaired
    // damage before it transfers leadership.
    private const long MinPause = 20;
    private const long MaxPause = 2000;
    private const long TransferDelay = 5000;

    private const long NoSnapshotNeeded = 0;

    private volatile FileDamage[] _known = [];
    private long _foundAt;
    private long _nextAttemptAt;
    private bool _hasTransferred;

    public long FoundCount { get; private set; }

    public int UnrepairedCount => _known.Length;

    /// <summary>Reports damage that is new or gone, and takes the next step of each repair.</summary>
    public void Tick(ReplicaFiles files, RaftLog log, long now)
    {
        Affinity.Require(ThreadRole.Clock);
        SegmentFile[] segments = log.Segments.Damaged;
        FileDamage? snapshot = files.Snapshots.Checksum?.Damage;
        FileDamage? metadata = files.MetadataFile.Damage;
        if (segments.Length == 0 && snapshot is null && metadata is null && _known.Length == 0)
            return;

        FileDamage?[] found = [.. segments.Select(segment => segment.Damage), snapshot, metadata];
        UpdateKnownDamage([.. found.OfType<FileDamage>()], now);
        if (_known.Length == 0 || now < _nextAttemptAt)
            return;

        // Back off: pause for half of the time since the damage was found.
        _nextAttemptAt = now + Math.Clamp((now - _foundAt) / 2, MinPause, MaxPause);
        if (metadata is not null)
            replica.Scrubber.RunInBackground(files.MetadataFile.Rewrite);

        long neededIndex = NoSnapshotNeeded;
        if (segments.Length > 0)
            neededIndex = DiscardSegments(log, through: segments.Max(segment => segment.Sequence));

        bool isSnapshotDamaged = snapshot is not null;
        bool segmentsAwaitSnapshot = neededIndex > NoSnapshotNeeded;
        if (isSnapshotDamaged || (segmentsAwaitSnapshot && replica.Loop.AppliedIndex >= neededIndex))
            replica.Snapshots.TakeUnlessPaused();

        if (isSnapshotDamaged || segmentsAwaitSnapshot)
            TransferLeadershipIfOverdue(now);
    }

    /// <summary>
    /// If the repair takes too long, another leader lets the followers get an intact copy of the damaged data. This
    /// transfers only once, or leadership would circulate forever if all members had damage.
    /// </summary>
    private void TransferLeadershipIfOverdue(long now)
    {
        bool isTransferDue = !_hasTransferred && now - _foundAt > TransferDelay;
        if (isTransferDue && !replica.Snapshots.IsInProgress && replica.State.Role == RaftRole.Leader)
        {
            replica.Step(server => _hasTransferred = replica.Acknowledgers.TryTransfer(server));
            if (_hasTransferred)
                logger.LogWarning("This node cannot replace its damaged files yet, so it transfers leadership");
        }
    }

    private void UpdateKnownDamage(FileDamage[] current, long now)
    {
        foreach (FileDamage damage in current.Except(_known))
        {
            FoundCount++;
            _foundAt = now;
            _nextAttemptAt = now;
            _hasTransferred = false;
            logger.LogWarning(
                "'{File}' is damaged: {Damage}. The node replaces it from memory; do not restart it until then. "
                + "Check the disk", damage.Path, damage.Description);
        }

        foreach (FileDamage damage in _known.Except(current))
            logger.LogWarning("The damaged file '{File}' has been replaced", damage.Path);

        _known = current;
    }

    /// <summary>
    /// Frees all segments up to and including the given segment, if the latest snapshot covers their entries.
    /// </summary>
    /// <returns>NoSnapshotNeeded if the segments were freed; otherwise the index that a snapshot must reach.</returns>
    private long DiscardSegments(RaftLog log, uint through)
    {
        long neededIndex = NoSnapshotNeeded;
        replica.Step(server =>
        {
            long last = log.EndSegment(through);
            if (server.CompactLog(last))
                log.FreeUnusedSegments();
            else
                neededIndex = last;
        });
        return neededIndex;
    }
}
