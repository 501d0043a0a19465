using Raft.Core;
using Raft.Storage.Disk;
using Raft.Storage.Snapshots;

namespace Raft.Storage;

/// <summary>
/// The node's single snapshot file. It is replaced atomically (write to a temporary file, sync, rename, sync the
/// directory), so a crash leaves either the old or the new snapshot, complete.
/// </summary>
/// <remarks>
/// The snapshot's metadata (last entry, time, configuration) and checksum are stored inside the file by the state
/// machine, so that a crash cannot separate them from the data and an operator can copy the file alone. The host reads
/// them at startup and calls <see cref="Adopt"/>.
/// <para>
/// Thread-safe: the Raft code reads and stores chunks while other threads take a snapshot, or verify and install a
/// received one. The next snapshot may already be arriving during an installation.
/// </para>
/// </remarks>
public sealed class SnapshotStore : IDisposable
{
    /// <summary>Suffix of the old snapshot while it is being replaced on Windows.</summary>
    internal const string DisplacedSuffix = ".displaced";

    // Temporary files: a snapshot that this node is taking, one from the leader, and a replaced one being deleted.
    private const string TakenSuffix = ".taken.tmp";
    internal const string ReceivedSuffix = ".received.tmp";
    internal const string FormerSuffix = ".former" + TakenSuffix; // older releases clean up this suffix too

    /// <summary>Ends the name of a marker of release 0.15.0, which must last until the runtime is recorded.</summary>
    internal const string MarkerSuffix = ".runtime" + TakenSuffix;

    private readonly DataDirectory _directory;
    private readonly Lock _replacing = new(); // held for the whole of a replacement
    private readonly Lock _displacing = new(); // held while the snapshot's name is briefly absent
    private readonly Lock _gate = new(); // guards _latest and _id; held briefly
    private readonly IncomingSnapshots _incoming;
    private byte[] _chunk = [];
    private IDiskFile? _latest;
    private SnapshotId _id;
    private volatile SnapshotChecksum? _fileChecksum;
    private long _displacementCount;
    private long _unfinishedBytes;
    private bool _isClosed;

    private SnapshotStore(DataDirectory directory, string fileName)
    {
        _directory = directory;
        _incoming = new IncomingSnapshots(this, directory);
        Path = directory.PathOf(fileName);
    }

    /// <summary>Raised when a new snapshot is in place, before another one can replace it.</summary>
    internal event Action? Replaced;

    /// <summary>The snapshot file.</summary>
    public string Path { get; }

    /// <summary>Whether there is a snapshot.</summary>
    public bool Exists => _latest is not null;

    /// <summary>The snapshot's id; the default value before <see cref="Adopt"/> or without a snapshot.</summary>
    public SnapshotId Id
    {
        get
        {
            lock (_gate)
                return _id;
        }
    }

    /// <summary>Length of the snapshot in bytes.</summary>
    public long Size
    {
        get
        {
            lock (_gate)
                return _isClosed ? 0 : _latest?.Length ?? 0;
        }
    }

    /// <summary>
    /// Disk space in bytes that taking a snapshot must leave free for the log. A snapshot that would need this space is
    /// abandoned. Settable from any thread.
    /// </summary>
    internal long Reserve { get; set; }

    /// <summary>
    /// Bytes written so far by the snapshot being taken, if there is a <see cref="Reserve"/>. Readable from any thread.
    /// </summary>
    internal long UnfinishedBytes
    {
        get => Volatile.Read(ref _unfinishedBytes);
        set => Volatile.Write(ref _unfinishedBytes, value);
    }

    /// <summary>
    /// The store's own CRC of the file, for finding later damage; null until it is known. It is independent of the
    /// state machine's checksum in <c>Id</c>. Readable from any thread.
    /// </summary>
    internal SnapshotChecksum? Checksum => _fileChecksum;

    /// <summary>
    /// Whether the snapshot being taken holds a state that was found to differ from the majority's. Such a snapshot
    /// must not replace the snapshot received from the leader, which may end at the same entry. Settable from any
    /// thread.
    /// </summary>
    internal bool IsLocalSnapshotObsolete
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Bytes of chunks stored since the store was opened. Readable from any thread.</summary>
    internal long ReceivedBytes => _incoming.ReceivedBytes;

    /// <summary>Opens the store and removes what an interrupted snapshot left behind.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="fileName">Name of the snapshot file (dbfilename).</param>
    /// <exception cref="StorageException">The file cannot be opened.</exception>
    public static SnapshotStore Open(DataDirectory directory, string fileName)
    {
        SnapshotStore store = new(directory, fileName);
        try
        {
            store.DeleteTemporaryFiles(fileName);
            store.RecoverDisplaced();
            if (directory.Disk.Exists(store.Path))
                store._latest = directory.Disk.Open(store.Path, DiskOpen.Read);

            return store;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The snapshot '{store.Path}' cannot be opened: {e.Message}", e);
        }
    }

    /// <summary>Sets the id of the snapshot file that was found at startup.</summary>
    public void Adopt(SnapshotId id)
    {
        lock (_gate)
            _id = id;
    }

    /// <summary>Durably renames the snapshot file, so that the node no longer uses it.</summary>
    /// <param name="suffix">The suffix to append to the file name.</param>
    /// <returns>The new path, or null if there was no snapshot.</returns>
    internal string? SetAside(string suffix)
    {
        lock (_replacing)
        {
            if (!Exists)
                return null;

            lock (_gate)
            {
                _latest!.Dispose();
                _latest = null;
                _id = default;
                _fileChecksum = null;
            }

            string aside = $"{Path}.{suffix}";
            _directory.Disk.Rename(Path, aside);
            _directory.Disk.SyncDirectory(_directory.Path);
            return aside;
        }
    }

    /// <summary>Opens the snapshot for reading.</summary>
    /// <exception cref="StorageException">There is no snapshot.</exception>
    public Stream OpenRead()
    {
        lock (_displacing)
        {
            return Exists
                ? new DiskFileStream(_directory.Disk.Open(Path, DiskOpen.Read))
                : throw new StorageException($"There is no snapshot '{Path}'.");
        }
    }

    /// <summary>
    /// Reads at most <paramref name="maxBytes"/> of the snapshot; the result is valid until the next call. It is empty
    /// at the end of the file, or if <paramref name="snapshot"/> is no longer the latest.
    /// </summary>
    public ReadOnlyMemory<byte> ReadChunk(SnapshotId snapshot, long offset, int maxBytes)
    {
        lock (_gate)
        {
            if (_latest is null || _id != snapshot)
                return default;

            if (_chunk.Length < maxBytes)
                _chunk = new byte[maxBytes];

            // Reading through the checksum verifies the file while it is sent.
            Span<byte> buffer = _chunk.AsSpan(0, maxBytes);
            int count = _fileChecksum?.ReadChunk(_latest, buffer, offset) ?? _latest.Read(buffer, offset);
            return _chunk.AsMemory(0, count);
        }
    }

    /// <summary>
    /// Starts a snapshot of the local state up to an entry. Write the stream, then call
    /// <see cref="SnapshotStream.Commit"/>. Only one may be in progress at a time.
    /// </summary>
    public SnapshotStream Create(EntryId last) =>
        new(this, last, Path + TakenSuffix, _directory, Reserve) { IsThrottled = true };

    /// <summary>
    /// Stores a received chunk. Chunks must arrive in order and without gaps; offset 0 starts a new snapshot.
    /// </summary>
    /// <exception cref="InvalidOperationException">The chunk does not follow what was received.</exception>
    /// <exception cref="IOException">The disk failed; what was received of this snapshot is dropped.</exception>
    public void StoreChunk(SnapshotId snapshot, long offset, ReadOnlySpan<byte> chunk) =>
        _incoming.StoreChunk(snapshot, offset, chunk);

    /// <summary>
    /// Syncs the received snapshot under its temporary name and opens it, so that the host can verify and load it
    /// before <see cref="Install"/>.
    /// </summary>
    /// <exception cref="InvalidOperationException">The snapshot was not received completely.</exception>
    public Stream OpenReceived(SnapshotId snapshot)
    {
        SnapshotStream content = _incoming.DetachReceived(snapshot);
        content.Seal();
        return new DiskFileStream(_directory.Disk.Open(content.Path, DiskOpen.Read));
    }

    /// <summary>Durably replaces the snapshot with the received one.</summary>
    /// <returns>False if the store already has a later snapshot; the received one is then discarded.</returns>
    /// <exception cref="InvalidOperationException">The snapshot was not received completely.</exception>
    /// <exception cref="StorageException">The disk failed.</exception>
    public bool Install(SnapshotId snapshot)
    {
        SnapshotStream content = _incoming.DetachReceived(snapshot);
        Invariant.Check(content.Length == snapshot.Size, "Only a complete snapshot may be installed.");
        bool isLatest = content.Commit(snapshot.Checksum) is not null; // Commit calls Replace
        DropReceived();
        return isLatest;
    }

    /// <summary>Discards the completely received snapshot, for example because it is corrupt.</summary>
    public void DropReceived() => _incoming.DropReceived();

    /// <summary>
    /// Closes the files and removes unfinished snapshots. After this call, another process may own the directory. The
    /// store therefore refuses to commit a snapshot that another thread is still writing.
    /// </summary>
    public void Dispose()
    {
        lock (_replacing)
        {
            lock (_gate)
            {
                _isClosed = true;
                _latest?.Dispose();
            }
        }

        _incoming.DropAll();
    }

    /// <summary>Records the checksum of the file that was loaded at startup.</summary>
    internal void ComputeChecksum()
    {
        lock (_replacing)
        {
            if (!_isClosed && _latest is not null)
                _fileChecksum ??= SnapshotChecksum.Compute(_latest);
        }
    }

    /// <summary>Whether the checksum is that of the present file. Waits for a replacement in progress.</summary>
    internal bool IsStillLatest(SnapshotChecksum checksum)
    {
        lock (_replacing)
            return _fileChecksum == checksum;
    }

    /// <summary>
    /// Replaces the snapshot with a synced file. Returns false if a later snapshot was stored meanwhile, or if the file
    /// is an obsolete local snapshot.
    /// </summary>
    internal bool Replace(string temporary, SnapshotId id, uint crc)
    {
        lock (_replacing)
        {
            if (_isClosed)
                throw new IOException("the node has stopped");

            if (id.Last.Index < Id.Last.Index || (IsLocalSnapshotObsolete && temporary == Path + TakenSuffix))
                return false;

            _directory.EnsurePresent();
            // Free the old file in steps, because deleting a large file at once can stall the log's syncs.
            GradualRemoval? removal =
                PosixDisk.IsRealFile(_latest) ? GradualRemoval.Begin(Path, Path + FormerSuffix) : null;
            try
            {
                MoveIntoPlace(temporary);
                _directory.Disk.SyncDirectory(_directory.Path);
                SwitchToNewFile(id, crc);
                Replaced?.Invoke();
                return true;
            }
            finally
            {
                removal?.End();
            }
        }
    }

    private void DeleteTemporaryFiles(string fileName)
    {
        string marker = fileName + MarkerSuffix;
        foreach (string name in _directory.Disk.List(_directory.Path))
        {
            bool isTemporary = name.EndsWith(TakenSuffix, StringComparison.Ordinal)
                || name.EndsWith(ReceivedSuffix, StringComparison.Ordinal);
            if (isTemporary && name.StartsWith(fileName + '.', StringComparison.Ordinal) && name != marker)
                _directory.Disk.Delete(_directory.PathOf(name));
        }
    }

    /// <summary>Opens the file that has just been moved into place, and closes the former one.</summary>
    private void SwitchToNewFile(SnapshotId id, uint crc)
    {
        IDiskFile opened = _directory.Disk.Open(Path, DiskOpen.Read);
        IDiskFile? former;
        lock (_gate)
        {
            Invariant.Check(id.Last.Index >= _id.Last.Index, "The snapshot must never move back.");
            former = _latest;
            _latest = opened;
            _id = id;
            _fileChecksum = new SnapshotChecksum(Path, id.Size, crc);
        }

        former?.Dispose(); // outside _gate, so that the consensus thread does not wait
    }

    private void MoveIntoPlace(string temporary)
    {
        Invariant.Check(_replacing.IsHeldByCurrentThread && !_isClosed, "Only an open store's one writer may replace.");
        try
        {
            _directory.Disk.Rename(temporary, Path);
        }
        catch (UnauthorizedAccessException) when (Exists)
        {
            Displace(temporary);
        }
    }

    /// <summary>
    /// Replaces the snapshot in two renames. The old snapshot is still open, and Windows refuses to rename another file
    /// over an open one. It does allow renaming the open file itself, so the old snapshot is moved away first.
    /// <see cref="RecoverDisplaced"/> handles a crash between the two renames.
    /// </summary>
    private void Displace(string temporary)
    {
        IDisk disk = _directory.Disk;
        string displaced = Path + DisplacedSuffix;
        lock (_displacing)
        {
            disk.Rename(Path, displaced);
            try
            {
                disk.Rename(temporary, Path);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                disk.Rename(displaced, Path);
                throw;
            }
        }

        try
        {
            // A deleted file may keep its name until its last reader closes it. The next replacement needs this name
            // again, so rename the file to a unique name before deleting it.
            _displacementCount++;
            string obsolete = $"{Path}.{_displacementCount}{FormerSuffix}";
            disk.Rename(displaced, obsolete);
            disk.Delete(obsolete);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The new snapshot is in place. The next start removes the leftover.
        }
    }

    /// <summary>
    /// Cleans up after a crash in <see cref="Displace"/>: restores the old snapshot if the new one never took its
    /// place, and otherwise deletes the old one.
    /// </summary>
    private void RecoverDisplaced()
    {
        IDisk disk = _directory.Disk;
        string displaced = Path + DisplacedSuffix;
        if (!disk.Exists(displaced))
            return;

        if (disk.Exists(Path))
            disk.Delete(displaced);
        else
            disk.Rename(displaced, Path);

        disk.SyncDirectory(_directory.Path);
    }
}
