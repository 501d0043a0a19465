using Raft.Core;

namespace Raft.Storage.Holds;

/// <summary>
/// Has two jobs: it finds the skips in the log for <see cref="EntryHolds"/>, and it previews the entries that it reads
/// ahead to the host (OnLookAhead). A member that is stuck in a command, or is held before it, finds the skip by
/// reading ahead of the apply loop. Used under the consensus lock.
/// </summary>
/// <remarks>
/// An entry is examined when it is delivered to the host for applying, or when it is read ahead, whichever comes first.
/// <para>
/// A running command, such as a long script, may be waiting for a later entry. An entry that is delivered first gets no
/// preview, so the host must also check entries on delivery. Redis.Server does that before it queues them, which keeps
/// the script from hanging. There is no preview either while the member is offline or idle before a held entry. After a
/// snapshot, a preview may be repeated.
/// </para>
/// </remarks>
internal sealed class SkipScanner(RaftReplica replica, EntryHolds holds, IHoldHost host)
{
    // Reading ahead holds the consensus lock, so it proceeds in batches of about this size.
    private const long BatchBytes = 4 * 1024 * 1024;
    private const int EntryOverhead = 64; // added to each payload's size, so that empty entries count too

    private readonly byte _skipKind = host.SkipEntryKind; // distinguishes a skip from the host's own entries
    private long _scannedThrough; // advanced both by delivery and by reading ahead
    private long _snapshotCountAtRestart;

    // All entries before the held one are applied, so no command is running that could wait for a later entry.
    private bool IsIdleBeforeHeldEntry => holds.Held is { } held && replica.Loop.AppliedIndex + 1 >= held.Index;

    /// <summary>Reports the entry if it is a skip. Also called for each entry on its way to the apply loop.</summary>
    public void Examine(in LogEntry entry)
    {
        if (entry.Index <= _scannedThrough)
            return;

        _scannedThrough = entry.Index;
        if (HoldCodec.SkipOf(entry, _skipKind) is { } skipped)
            holds.OnSkip(skipped, entry.Index);
    }

    public void ScanNextBatch(RaftServer server) => ReadAhead(server, server.Cursors.Committed, BatchBytes);

    /// <summary>For an offline member, which only replays its log.</summary>
    public void ScanWholeLog(RaftServer server) => ReadAhead(server, server.Cursors.Last, byteBudget: long.MaxValue);

    /// <summary>Scans at most one batch, and returns whether the scan has reached the index.</summary>
    public bool TryScanThrough(RaftServer server, long index)
    {
        if (_scannedThrough < index)
            ScanNextBatch(server);

        return _scannedThrough >= index;
    }

    /// <summary>
    /// Called on each tick. Starts over if the host has installed or rejected another received snapshot, because it
    /// then forgets the entries that were read ahead.
    /// </summary>
    public void RestartIfSnapshotReceived()
    {
        bool hasNewSnapshot = _snapshotCountAtRestart != replica.Snapshots.ReceivedCount;
        if (hasNewSnapshot && !replica.Loop.IsInstallingSnapshot)
        {
            _snapshotCountAtRestart = replica.Snapshots.ReceivedCount;
            _scannedThrough = 0;
        }
    }

    private void ReadAhead(RaftServer server, long through, long byteBudget)
    {
        RaftLog log = replica.Files!.Log!;
        _scannedThrough = Math.Max(_scannedThrough, Math.Max(replica.Loop.AppliedIndex, log.Base.Index));
        while (_scannedThrough < through && byteBudget > 0)
        {
            ReadOnlySpan<LogEntry> entries = host.IsOffline
                ? log.Slice(_scannedThrough + 1, int.MaxValue, BatchBytes).Span
                : replica.Steps.ReadAhead(server, _scannedThrough + 1, BatchBytes);
            if (entries.IsEmpty)
                return;

            foreach (ref readonly LogEntry entry in entries)
            {
                byteBudget -= entry.Payload.Length + EntryOverhead;
                Examine(entry);
                if (!host.IsOffline && !IsIdleBeforeHeldEntry)
                    host.OnLookAhead(entry);
            }
        }
    }
}
