using Raft.Storage.Disk;

namespace Raft.Storage.Snapshots;

/// <summary>
/// The length and CRC-32C that a snapshot file had when it was stored. They are kept in memory to detect later damage
/// on disk. The file can then be verified a slice at a time, without knowledge of its format. A new file gets a new
/// instance.
/// </summary>
internal sealed class SnapshotChecksum(string path, long length, uint crc)
{
    private const string Mismatch = "its content is not what was written";

    // The length and the CRC of the prefix of the file that ReadChunk has read so far.
    private long _sentBytes;
    private uint _sentCrc;

    /// <summary>Set once the file is known to be damaged.</summary>
    public FileDamage? Damage { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Computes the checksum of a file that has just been loaded, and is therefore intact.</summary>
    public static SnapshotChecksum Compute(IDiskFile file)
    {
        byte[] buffer = new byte[64 * 1024];
        long length = 0;
        uint crc = 0;
        while (true)
        {
            int count = file.Read(buffer, length);
            if (count <= 0)
                break;

            crc = Crc32C.Append(crc, buffer.AsSpan(0, count));
            length += count;
        }

        return new SnapshotChecksum(file.Path, length, crc);
    }

    /// <summary>
    /// Reads a chunk for a follower. The chunks are checksummed as they are read, so sending the whole file also
    /// verifies it.
    /// </summary>
    /// <returns>The bytes read; 0 after an I/O error.</returns>
    public int ReadChunk(IDiskFile file, Span<byte> buffer, long offset)
    {
        int count;
        try
        {
            count = file.Read(buffer, offset);
        }
        catch (IOException exception)
        {
            Damage ??= new FileDamage(path, exception.Message);
            return 0;
        }

        // Chunks may be repeated, or go to several followers. Only the bytes after the checked prefix count.
        long end = offset + count;
        if (offset <= _sentBytes && _sentBytes < end)
        {
            _sentCrc = Crc32C.Append(_sentCrc, buffer[(int)(_sentBytes - offset)..count]);
            _sentBytes = end;
        }

        bool isTooLong = end > length;
        bool endsTooEarly = end < Math.Min(offset + buffer.Length, length);
        bool hasWrongCrc = _sentBytes == length && _sentCrc != crc;
        if (isTooLong || endsTooEarly || hasWrongCrc)
            Damage ??= new FileDamage(path, Mismatch);

        // The whole file has been checked. Start over, so that the next transfer checks it again.
        if (_sentBytes >= length)
        {
            _sentCrc = 0;
            _sentBytes = 0;
        }

        return count;
    }

    /// <summary>
    /// Verifies the file slice by slice, and yields the number of bytes read for each slice. Stops early if the file is
    /// replaced.
    /// </summary>
    public IEnumerable<long> Scrub(SnapshotStore store, IDisk disk, byte[] buffer)
    {
        // The file is evicted from the page cache, so that the reads reach the disk. Each eviction must cover a large
        // byte range, because the cache holds pages in groups, and drops only the groups that lie entirely within that
        // range.
        const long evictionBytes = 16 * FileDamage.SliceBytes;
        long offset = 0;
        uint actualCrc = 0;
        while (offset < length && Damage is null && store.Checksum == this)
        {
            long start = offset;
            FileDamage? damage = FileDamage.Find(disk, path, CheckSlice);
            if (damage is not null && store.IsStillLatest(this))
                Damage ??= damage;

            yield return offset - start;
        }

        // Advances `offset` and `actualCrc` over one slice. Returns a description of the damage, or null.
        string? CheckSlice(IDiskFile file)
        {
            if (file.Length != length)
                return $"it has {file.Length} bytes instead of {length}";

            if (offset % evictionBytes == 0)
                file.EvictFromCache(offset, evictionBytes);

            long end = Math.Min(offset + FileDamage.SliceBytes, length);
            while (offset < end)
            {
                int count = file.Read(buffer, offset);
                if (count == 0)
                    return Mismatch;

                actualCrc = Crc32C.Append(actualCrc, buffer.AsSpan(0, count));
                offset += count;
            }

            return offset >= length && actualCrc != crc ? Mismatch : null;
        }
    }
}
