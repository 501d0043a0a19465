using Raft.Core;
using Raft.Storage.Disk;

namespace Raft.Storage;

/// <summary>
/// A snapshot being written to a temporary file, by one thread. <see cref="Commit"/> makes it the node's snapshot;
/// disposing it without a commit discards it.
/// </summary>
public sealed class SnapshotStream : Stream
{
    private const int BufferSize = 256 * 1024;

    // A snapshot is produced faster than many disks can write, so its unsynced bytes would pile up. That would delay
    // the log's syncs, because each sync waits for all writes queued before it. This limit bounds the delay.
    private const int MaxUnsyncedBytes = 2 * 1024 * 1024;

    private readonly SnapshotStore _store;
    private readonly EntryId _last;
    private readonly string _temporary;
    private readonly DataDirectory _directory;

    // Free disk space in bytes that the snapshot must leave for the log; 0 for no limit.
    private readonly long _reserve;
    private readonly byte[] _buffer = new byte[BufferSize];
    private IDiskFile? _file;
    private int _buffered;
    private long _written;
    private long _synced;
    private uint _crc;

    internal SnapshotStream(SnapshotStore store, EntryId last, string temporary, DataDirectory directory,
        long reserve)
    {
        _store = store;
        _last = last;
        _temporary = temporary;
        _directory = directory;
        _reserve = reserve;
        _file = directory.Disk.Open(temporary, DiskOpen.Create);
    }

    /// <summary>
    /// Whether writing is throttled by periodic syncs. False on the consensus thread, which must not block.
    /// </summary>
    internal bool IsThrottled { get; init; }

    internal string Path => _temporary;

    /// <inheritdoc/>
    public override bool CanRead => false;

    /// <inheritdoc/>
    public override bool CanSeek => false;

    /// <inheritdoc/>
    public override bool CanWrite => true;

    /// <summary>Bytes written so far.</summary>
    public override long Length => _written + _buffered;

    /// <summary>Bytes written so far; cannot be set.</summary>
    public override long Position
    {
        get => Length;
        set => throw new NotSupportedException();
    }

    /// <inheritdoc/>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            int count = Math.Min(buffer.Length, BufferSize - _buffered);
            buffer[..count].CopyTo(_buffer.AsSpan(_buffered));
            _buffered += count;
            buffer = buffer[count..];
            if (_buffered == BufferSize)
                Flush();
        }
    }

    /// <inheritdoc/>
    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    /// <summary>Writes the buffer to the file. The data is not durable until <see cref="Commit"/>.</summary>
    public override void Flush()
    {
        ObjectDisposedException.ThrowIf(_file is null, this);
        if (_reserve > 0)
            ThrowIfBelowReserve();

        _directory.Load.OnWriting(Math.Min(Length - _synced, MaxUnsyncedBytes));
        _file.Write(_buffer.AsSpan(0, _buffered), _written);
        _file.BeginSync(_written, _buffered);
        _crc = Crc32C.Append(_crc, _buffer.AsSpan(0, _buffered));
        _written += _buffered;
        _buffered = 0;
        if (IsThrottled && _written - _synced >= MaxUnsyncedBytes)
        {
            _file.Sync();
            _synced = _written;
        }

        // The disk budget needs to know how much of the snapshot's space is already taken.
        if (_reserve > 0)
            _store.UnfinishedBytes = _written;
    }

    /// <summary>Durably makes this the latest snapshot. Only then may the log that it covers be compacted.</summary>
    /// <param name="checksum">Checksum of its bytes, see <see cref="SnapshotId"/>.</param>
    /// <returns>
    /// The snapshot's id, or null if the store already has a later snapshot; this one is then discarded.
    /// </returns>
    /// <exception cref="StorageException">
    /// The disk failed. The latest snapshot is either the previous one or this one, which may not be durable.
    /// </exception>
    public SnapshotId? Commit(ulong checksum)
    {
        try
        {
            Seal();
            Invariant.Check(_synced == Length, "A snapshot must be durable before it replaces the former one.");
            SnapshotId id = new(_last, Length, checksum);
            if (!_store.Replace(_temporary, id, _crc))
            {
                Dispose();
                return null;
            }

            CloseFile();
            return id;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The snapshot '{_store.Path}' could not be written: {e.Message}", e);
        }
    }

    /// <summary>Makes the content durable in the temporary file.</summary>
    internal void Seal()
    {
        Flush();
        _file!.Sync();
        _synced = _written;
    }

    /// <summary>
    /// Syncs and closes the file, and leaves it at <see cref="Path"/>. Used for an export, which does not replace the
    /// node's snapshot.
    /// </summary>
    internal void Keep()
    {
        Seal();
        CloseFile();
    }

    /// <inheritdoc/>
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override void SetLength(long value) => throw new NotSupportedException();

    /// <inheritdoc/>
    protected override void Dispose(bool disposing)
    {
        if (disposing && _file is not null)
        {
            // A stream that is not throttled holds a received snapshot. The consensus thread may discard it, and must
            // not wait until gigabytes are freed.
            GradualRemoval? removal = !IsThrottled && PosixDisk.IsRealFile(_file)
                ? GradualRemoval.Begin(_temporary, _temporary + SnapshotStore.FormerSuffix) : null;
            CloseFile();
            try
            {
                _directory.Disk.Delete(_temporary);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // A leftover is harmless: the next start removes it.
            }

            if (removal is not null)
                SharedThreads.Files.Post(() => removal.End());
        }

        base.Dispose(disposing);
    }

    private void ThrowIfBelowReserve()
    {
        long free = _directory.Disk.FreeBytes(_directory.Path);
        if (free - _buffered < _reserve)
            throw new IOException($"No space left on device but {free} bytes, which the log needs : '{_temporary}'");
    }

    private void CloseFile()
    {
        _file!.Dispose();
        _file = null;
        if (_reserve > 0)
            _store.UnfinishedBytes = 0;
    }
}
