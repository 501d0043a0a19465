using System.Buffers.Binary;

namespace Raft.Storage.Log;

internal enum RecordScan
{
    Found,
    NotFound,

    /// <summary>The scan met so many invalid records that it stopped before the end of the file.</summary>
    Abandoned,
}

/// <summary>
/// Reads and validates the records of one log segment file through a fixed-size buffer (the window). Each record header
/// stores its own position (segment number and offset), so a scan can find records after a damaged one. <c>salt</c>
/// seeds the checksums. It is 0 in a new file, and non-zero in a file recycled from an old segment.
/// </summary>
internal sealed class RecordReader(IDiskFile file, uint segment, uint salt, byte[]? buffer = null)
{
    public const int WindowSize = 256 * 1024;

    /// <summary>
    /// A scan checksums at most this multiple of the file's length, so that a crafted file cannot stall startup.
    /// </summary>
    private const int MaxScanFactor = 16;

    private readonly byte[] _window = buffer ?? new byte[WindowSize];
    private readonly long _length = Math.Min(file.Length, uint.MaxValue);
    private long _windowStart;
    private int _windowLength;

    public RecordReader(SegmentFile segment)
        : this(segment.File, segment.Sequence, segment.Salt)
    {
    }

    /// <summary>Reads the record at an offset.</summary>
    /// <returns>False if there is no complete, valid record at the offset.</returns>
    public bool TryRead(long offset, out LogRecord record)
    {
        ReadOnlySpan<byte> header = BytesAt(offset, LogRecord.HeadSize);
        if (header.Length < LogRecord.HeadSize
            || !LogRecord.TryRead(header, new LogPosition(segment, (uint)offset), out record)
            || offset + record.Size > _length)
        {
            record = default;
            return false;
        }

        return LogRecord.ChecksumIn(header) == Checksum(offset, record.Size);
    }

    /// <summary>Returns the payload of a record that was read, truncated to the buffer size.</summary>
    public ReadOnlySpan<byte> Payload(in LogRecord record) =>
        BytesAt(record.Position.Offset + LogRecord.HeadSize, Math.Min(record.PayloadLength, WindowSize));

    /// <summary>
    /// Whether anything was written at or after an offset. In a new file, any non-zero byte counts. A recycled file
    /// contains stale data, so only a record header that stores its own position counts.
    /// </summary>
    public bool HasContent(long offset) => (salt != 0 ? NextCandidate(offset) : NextNonZero(offset)) < _length;

    /// <summary>Scans for a valid record at or after an offset.</summary>
    /// <param name="offset">The offset at which the scan starts.</param>
    /// <param name="isWanted">Selects the record to stop at.</param>
    /// <param name="found">The record, if one is found.</param>
    public RecordScan Scan(long offset, Func<LogRecord, bool> isWanted, out LogRecord found)
    {
        long wastedBytes = 0;
        found = default;
        while ((offset = NextCandidate(offset)) < _length)
        {
            if (TryRead(offset, out LogRecord record))
            {
                if (isWanted(record))
                {
                    found = record;
                    return RecordScan.Found;
                }

                offset += record.Size;
                continue;
            }

            wastedBytes += BytesCheckedAt(offset);
            if (wastedBytes > _length * MaxScanFactor)
                return RecordScan.Abandoned;

            offset++;
        }

        return RecordScan.NotFound;
    }

    /// <summary>The most bytes that TryRead has had to check to reject the record at an offset.</summary>
    private long BytesCheckedAt(long offset)
    {
        bool hasValidHeader = LogRecord.TryRead(
            BytesAt(offset, LogRecord.HeadSize), new LogPosition(segment, (uint)offset), out LogRecord claimed);
        return hasValidHeader ? Math.Min(claimed.Size, _length) : LogRecord.HeadSize;
    }

    /// <summary>Returns the next offset with a header that stores its own position, or the file's length.</summary>
    private long NextCandidate(long offset)
    {
        // In a header, the offset and the segment number follow the checksum and the payload length.
        const int offsetAt = 8;
        const int segmentAt = offsetAt + sizeof(uint);
        Span<byte> segmentNumber = stackalloc byte[sizeof(uint)];
        BinaryPrimitives.WriteUInt32LittleEndian(segmentNumber, segment);
        while (offset + LogRecord.HeadSize <= _length)
        {
            MoveWindowIfNeeded(offset, LogRecord.HeadSize);
            ReadOnlySpan<byte> bytes = _window.AsSpan((int)(offset - _windowStart).._windowLength);
            if (bytes.Length < LogRecord.HeadSize)
                break; // the file became shorter

            int found = bytes[segmentAt..].IndexOf(segmentNumber);
            if (found < 0)
            {
                // Continue with an overlap, because the number may straddle the end of the window.
                offset += bytes.Length - segmentAt - sizeof(uint) + 1;
                continue;
            }

            offset += found;
            if (BinaryPrimitives.ReadUInt32LittleEndian(bytes[(found + offsetAt)..]) == offset
                && offset + LogRecord.HeadSize <= _length)
            {
                return offset;
            }

            offset++;
        }

        return _length;
    }

    private long NextNonZero(long offset)
    {
        while (offset < _length)
        {
            ReadOnlySpan<byte> bytes = BytesAt(offset, (int)Math.Min(WindowSize, _length - offset));
            int content = bytes.IndexOfAnyExcept((byte)0);
            if (content >= 0)
                return offset + content;

            offset += Math.Max(bytes.Length, 1); // advances even if the file became shorter
        }

        return _length;
    }

    private uint Checksum(long offset, long size)
    {
        if (size <= WindowSize)
            return LogRecord.ChecksumOf(BytesAt(offset, (int)size), salt);

        const int crcSize = 4;
        uint crc = salt;
        for (long at = offset + crcSize; at < offset + size;)
        {
            ReadOnlySpan<byte> part = BytesAt(at, (int)Math.Min(WindowSize, offset + size - at));
            if (part.IsEmpty)
                break;

            crc = Crc32C.Append(crc, part);
            at += part.Length;
        }

        return crc;
    }

    /// <summary>Returns bytes of the file, refilling the window if necessary; fewer at the end of the file.</summary>
    private ReadOnlySpan<byte> BytesAt(long offset, int count)
    {
        MoveWindowIfNeeded(offset, count);
        int start = (int)(offset - _windowStart);
        return _window.AsSpan(start, Math.Min(count, _windowLength - start));
    }

    private void MoveWindowIfNeeded(long offset, int count)
    {
        if (offset < _windowStart || offset + count > _windowStart + _windowLength)
        {
            _windowStart = offset;
            _windowLength = file.Read(_window, offset);
        }
    }
}
