using Raft.Storage.Disk;
using Raft.Storage.Log;

namespace Raft.Storage.Scrubbing;

/// <summary>
/// Reads one log segment back from disk for the <see cref="DiskScrubber"/>, to find corruption before a restart needs
/// the file. It checks the header and every durable record. It opens its own file handle, and does not take the
/// consensus lock.
/// </summary>
internal sealed class SegmentScrub(RaftLog log, SegmentFile segment, IDisk disk, byte[] buffer)
{
    private readonly long _end = log.DurableBytesOf(segment.Sequence);
    private long _offset;

    /// <summary>Checks the segment one slice at a time, and yields the number of bytes read in each slice.</summary>
    public IEnumerable<long> Run()
    {
        while (_offset < _end && segment.Damage is null && IsInUse)
        {
            long start = _offset;
            FileDamage? damage = FileDamage.Find(disk, segment.File.Path, CheckSlice);

            // Ignore damage in a segment that was compacted meanwhile: its file may have been recycled and overwritten.
            if (damage is not null && IsInUse)
                log.Segments.ReportDamage(segment, damage);

            yield return _offset - start;
        }
    }

    private bool IsInUse => segment.Sequence >= log.FirstSegmentInUse;

    /// <summary>Checks the next slice. Returns what is wrong, or null.</summary>
    private string? CheckSlice(IDiskFile file)
    {
        long sliceEnd = Math.Min(_offset + FileDamage.SliceBytes, _end);
        if (_offset == 0)
        {
            // Evict the file from the page cache, so that the reads reach the device. Keep the last, partial page: the
            // log's next write goes there, and would have to wait for the page to be read again.
            file.EvictFromCache(0, _end - (_end % Platform.PageSize));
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
