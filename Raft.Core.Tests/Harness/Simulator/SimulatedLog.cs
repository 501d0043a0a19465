namespace Raft.Core.Tests.Harness;

/// <summary>
/// The log as the server sees it. Each change is shown to the checkers first, is visible at once, and goes to the
/// disk's journal. Each change is also a possible crash point.
/// </summary>
internal sealed class SimulatedLog(SimulatedNode node, LogContents contents) : IRaftLog
{
    private EntryId? _cutOff;

    public EntryId Base => contents.Base;

    public EntryId Last => contents.Last;

    public LogContents Contents => contents;

    /// <summary>
    /// The entry that the host may report when the running sync completes: the last entry at its start, lowered by
    /// later truncations. Null after a reset, when only the next sync counts.
    /// </summary>
    public EntryId? Syncing { get; private set; }

    public void SyncBegins() => (Syncing, _cutOff) = (Last, null);

    /// <summary>
    /// An entry that the running sync made durable but that was truncated meanwhile. The server must ignore a report of
    /// it. None if the entry was appended again, because a host must not report it then.
    /// </summary>
    public EntryId? TakeLateReport()
    {
        EntryId? late = _cutOff is EntryId cut && !contents.Contains(cut) ? cut : null;
        _cutOff = null;
        return late;
    }

    public long TermAt(long index) => contents.TermAt(index);

    public ReadOnlyMemory<LogEntry> Slice(long first, int maxCount, long maxBytes)
    {
        if (first > Last.Index || maxCount <= 0)
            return default;

        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(first, Base.Index);
        int available = (int)Math.Min(Last.Index - first + 1, maxCount);
        long bytes = contents.At(first).Payload.Length;
        int count = 1;
        while (count < available && (bytes += contents.At(first + count).Payload.Length) <= maxBytes)
            count++;

        return contents.Slice(first, count);
    }

    public void Append(in LogEntry entry)
    {
        node.MayCrash();
        node.Checks.Log.Appending(node, entry);
        contents.Append(entry);
        node.Disk.Write(new SimulatedDisk.Change(SimulatedDisk.ChangeKind.Append, entry, entry.Id));
    }

    public void TruncateFrom(long index)
    {
        node.MayCrash();
        Rule.Holds(contents.Holds(
            index), $"n{node.Id} truncates from {index}, which its log ({Base} to {Last}) does not hold");
        node.Checks.Log.Truncating(node, index);
        contents.TruncateFrom(index);
        if (Syncing is EntryId cut && cut.Index >= index)
        {
            _cutOff = cut;
            Syncing = Last;
        }

        node.Disk.Write(
            new SimulatedDisk.Change(SimulatedDisk.ChangeKind.TruncateFrom, default, new EntryId(0, index)));
    }

    public void CompactThrough(EntryId through)
    {
        node.MayCrash();
        Rule.Holds(contents.Contains(
            through), $"n{node.Id} compacts through {through}, which its log ({Base} to {Last}) does not hold");
        node.Checks.Log.Compacting(node, through);
        contents.CompactThrough(through);
        node.Disk.Write(new SimulatedDisk.Change(SimulatedDisk.ChangeKind.CompactThrough, default, through));
    }

    public void ResetTo(EntryId snapshot)
    {
        node.MayCrash();
        node.Checks.Log.Resetting(node, snapshot);
        contents.ResetTo(snapshot);
        Syncing = null;
        node.Disk.Write(new SimulatedDisk.Change(SimulatedDisk.ChangeKind.ResetTo, default, snapshot));
    }
}
