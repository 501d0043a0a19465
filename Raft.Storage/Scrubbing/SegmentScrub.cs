namespace Raft.Storage;

/// <summary>
/// Checks what recovery would read of one segment: its header, and every durable record. It opens its own file handle,
/// and does not take the consensus lock.
/// </summary>
internal sealed class SegmentScrub(RaftLog log, SegmentFile segment, IDisk disk, byte[] buffer)
{
    private readonly long _end = log.DurableBytesOf(segment.Sequence);
    private long _offset;

    /// <summary>Checks the segment, and yields the bytes read after each slice.</summary>
    public IEnumerable<long> Run()
    {
        while (_offset < _end && segment.Damage is null && IsInUse)
        {
            long start = _offset;
            FileDamage? damage = FileDamage.Find(disk, segment.File.Path, CheckSlice);

            // A segment that was compacted meanwhile may have been renamed and overwritten.
            if (damage is not null && IsInUse)
                log.Segments.ReportDamage(segment, damage);

            yield return _offset - start;
        }
    }

    private bool IsInUse => segment.Sequence >= log.FirstSegmentInUse;

    private string? CheckSlice(IDiskFile file)
    {
        long sliceEnd = Math.Min(_offset + DiskScrubber.SliceBytes, _end);
        if (_offset == 0)
        {
            // The last, partial page stays cached. Otherwise the log's next write would have to wait for reading it.
            file.EvictFromCache(0, _end - (_end % Environment.SystemPageSize));
            if (!IsHeaderIntact(file))
                return "its header cannot be read";

            _offset = SegmentFile.HeaderSize;
        }

        RecordReader reader = new(file, segment.Sequence, segment.Salt, buffer);
        while (_offset < sliceEnd)
        {
            if (!reader.TryRead(_offset, out LogRecord record))
                return $"there is no valid record at offset {_offset}";

            _offset += record.Size;
        }

        return null;
    }

    private bool IsHeaderIntact(IDiskFile file)
    {
        try
        {
            SegmentHeader header = SegmentFile.ReadHeader(file);
            return header.Sequence == segment.Sequence && header.Salt == segment.Salt;
        }
        catch (StorageException)
        {
            return false;
        }
    }
}
