using Raft.Core;

namespace Raft.Storage.Log;

/// <summary>
/// Copies the readable entries of a damaged log into a new one, for a recovery from the loss of the majority.
/// </summary>
/// <remarks>
/// The log's files are append-only: a record is an entry, or an operation such as a truncation. A "gap" is a range of
/// unreadable records, so it may hide either. An entry is copied only if it is known to follow the new log's last one.
/// By the Log Matching property (Raft paper, section 5.3), the result is then a log that the member once had. For
/// example, if the snapshot ends with entry 5:
/// <code>
/// readable entries    copied
/// 1 2 (gap) 5 6 7     6 7
/// 4 5 6 (gap) 8 9     6
/// </code>
/// </remarks>
/// <param name="target">An empty log that begins after the snapshot.</param>
internal sealed class LogSalvage(RaftLog target)
{
    // The damaged log's last entry as of the current record; null after a gap.
    private EntryId? _last;

    /// <summary>The highest index that any readable record names.</summary>
    public long HighestIndex { get; private set; }

    /// <summary>The segments in a directory whose headers are readable and name the owner, in their order.</summary>
    public static IEnumerable<(string Path, SegmentHeader Header)> SegmentsOf(
        Metadata owner, IDisk disk, string directory, string logName)
    {
        foreach (string name in disk.List(directory).Order(StringComparer.Ordinal))
        {
            string path = Path.Combine(directory, name);
            if (SegmentFile.TryParseName(logName, name, out uint sequence)
                && SegmentFile.TryReadHeader(disk, path, out SegmentHeader header) && header.Sequence == sequence
                && header.ClusterId == owner.ClusterId && header.NodeId == owner.NodeId)
            {
                yield return (path, header);
            }
        }
    }

    /// <summary>Copies from one segment. Call it for all segments, in their order.</summary>
    public void Add(IDiskFile file, SegmentHeader header)
    {
        RecordReader reader = new(file, header.Sequence, header.Salt);
        long offset = SegmentFile.HeaderSize;
        while (reader.Scan(offset, static _ => true, out LogRecord record) == RecordScan.Found)
        {
            bool followsGap = record.Position.Offset != offset;
            if (followsGap)
                _last = null;

            // Start (of a segment), Truncate and Reset records carry the id of the log's last entry.
            if (record.IsEntry)
                AddEntry(file, record);
            else if (record.Kind is RecordKind.Start or RecordKind.Truncate or RecordKind.Reset)
                EndAt(record.Id);

            offset = record.End.Offset;
        }

        // Write the copies, and let the cache drop those that are durable, so that a long log fits in memory.
        target.StartSync();
        target.ReleaseApplied(target.Last.Index);
    }

    private void AddEntry(IDiskFile file, in LogRecord record)
    {
        TruncateFrom(record.Id.Index); // the record of this truncation may have been in a gap
        if (_last == target.Last && record.Id.Index == target.Last.Index + 1)
        {
            byte[] payload = new byte[record.PayloadLength];
            file.Read(payload, record.Position.Offset + LogRecord.HeadSize);
            target.Append(new LogEntry(record.Id, (EntryType)record.Kind, record.Time, payload));
        }

        EndAt(record.Id);
    }

    /// <summary>Records that the damaged log ended with this entry, and drops any copies after it.</summary>
    private void EndAt(EntryId last)
    {
        TruncateFrom(last.Index + 1);
        _last = last;
        HighestIndex = Math.Max(HighestIndex, last.Index);
    }

    private void TruncateFrom(long index) => target.TruncateFrom(Math.Max(index, target.Base.Index + 1));
}
