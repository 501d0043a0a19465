using Raft.Storage.Disk;

namespace Raft.Storage.Log;

/// <summary>
/// The open segment files of the Raft log, by sequence number. The log's syncer writes and removes the files. The
/// consensus thread reads an entry from its file if the entry is no longer cached.
/// </summary>
/// <remarks>
/// Some removed segments are kept as spare files for recycling, unless disk space is low. At a steady write rate,
/// compaction frees as many segments as the log fills, so no new files are created.
/// <para>
/// The next segment is normally made in the background: <c>Fill</c> writes zeros to its file in steps, and
/// <see cref="Prepare"/> completes it. Its file is the partly filled one if there is one, else a spare, else a new one.
/// </para>
/// </remarks>
internal sealed class SegmentSet : IDisposable
{
    private const int MaxSpares = 6;
    private const int DeletedBytesPerMillisecond = 1024 * 1024;

    private readonly DataDirectory _directory;
    private readonly RaftLogOptions _options;
    private readonly FreeSpaceTracker _freeSpace;

    // Held while files are created or removed, which is slow. Taken before _gate.
    private readonly Lock _filesGate = new();

    // Guards _segments, and is held only briefly.
    private readonly Lock _gate = new();
    private readonly SortedList<uint, SegmentFile> _segments = [];
    private readonly Queue<string> _spares = new();
    private volatile SegmentFile[] _damaged = [];
    private volatile int _spareCount; // _spares.Count, for readers without a lock
    private SegmentFile.Unfinished? _partlyFilled; // will become the segment after the newest
    private bool _hasUnsyncedSpares;
    private bool _isDisposed;

    public SegmentSet(
        DataDirectory directory, RaftLogOptions options, FreeSpaceTracker freeSpace, IEnumerable<SegmentFile> segments)
    {
        _directory = directory;
        _options = options;
        _freeSpace = freeSpace;
        foreach (SegmentFile segment in segments)
            _segments.Add(segment.Sequence, segment);
    }

    /// <summary>A copy of the list of segments, oldest first.</summary>
    public SegmentFile[] All
    {
        get
        {
            lock (_gate)
                return [.. _segments.Values];
        }
    }

    /// <summary>The damaged segments that have not been deleted yet.</summary>
    public SegmentFile[] Damaged => _damaged;

    /// <summary>The highest sequence number. The caller holds <c>_filesGate</c>, so it cannot change.</summary>
    private uint Newest => _segments.GetKeyAtIndex(_segments.Count - 1);

    /// <summary>Records the first damage that is found in a segment, unless the segment has been removed.</summary>
    public void ReportDamage(SegmentFile segment, FileDamage damage)
    {
        lock (_gate)
        {
            if (segment.Damage is null && _segments.ContainsKey(segment.Sequence))
            {
                segment.Damage = damage;
                _damaged = [.. _damaged, segment];
            }
        }
    }

    public SegmentFile? Find(uint sequence)
    {
        lock (_gate)
            return _segments.GetValueOrDefault(sequence);
    }

    /// <summary>
    /// Returns a segment, creating it if <see cref="Prepare"/> has not. If the segment exists, this does not wait for a
    /// concurrent removal.
    /// </summary>
    public SegmentFile GetOrCreate(uint sequence) => Find(sequence) ?? CreateIfAbsent(sequence, preallocate: false);

    /// <summary>Creates a segment in advance, unless the log has been closed.</summary>
    public void Prepare(uint sequence, bool preallocate)
    {
        lock (_filesGate)
        {
            // This may run so late that the log has already filled and removed the segment. An empty file in its place
            // would look to recovery like lost records.
            if (!_isDisposed && sequence > Newest)
                CreateIfAbsent(sequence, preallocate);
        }
    }

    /// <summary>Fills the first bytes of a segment that will be created, unless a spare file is ready for it.</summary>
    public void Fill(uint sequence, long length)
    {
        lock (_filesGate)
        {
            bool usesSpare = _partlyFilled is null && _spares.Count > 0;
            if (_isDisposed || sequence != Newest + 1 || _freeSpace.IsLow || usesSpare)
                return;

            try
            {
                _partlyFilled ??= new SegmentFile.Unfinished(_directory, _options, sequence);
                _partlyFilled.FillTo(length);
                _freeSpace.Refresh();
            }
            catch
            {
                // After a failed sync the file's content is unknown, so it is begun again.
                SegmentFile.Unfinished? failed = _partlyFilled;
                _partlyFilled = null;
                failed?.Dispose();
                throw;
            }
        }
    }

    /// <summary>Removes the segments below a sequence number, oldest first, so that a crash leaves no gap.</summary>
    /// <remarks>
    /// Freeing gigabytes takes seconds. A sync that waited that long, for the disk or for its next segment, would make
    /// a leader step down. So the lock is released after each file, and a pause lets the syncs through.
    /// </remarks>
    public void RemoveBelow(uint sequence)
    {
        while (TryRemoveOldest(sequence, out long deletedBytes))
        {
            if (_options.HasThread && !_freeSpace.IsLow)
                Thread.Sleep((int)(deletedBytes / DeletedBytesPerMillisecond));
        }
    }

    /// <summary>Whether spare files exist although disk space is low. Readable from any thread.</summary>
    public bool ShouldDeleteSpares => _spareCount > 0 && _freeSpace.IsLow;

    /// <summary>The disk space of the spare files, each counted as a full segment. Readable from any thread.</summary>
    public long SpareBytes => (long)_spareCount * _options.SegmentBytes;

    public void DeleteSpares()
    {
        lock (_filesGate)
        {
            while (!_isDisposed && _spares.TryDequeue(out string? spare))
                _directory.Disk.Delete(spare);

            _spareCount = 0;
            _freeSpace.Refresh();
        }
    }

    public void Dispose()
    {
        lock (_filesGate)
        {
            _isDisposed = true;
            _partlyFilled?.Dispose();
            lock (_gate)
            {
                foreach (SegmentFile segment in _segments.Values)
                    segment.Dispose();

                _segments.Clear();
            }
        }
    }

    private SegmentFile CreateIfAbsent(uint sequence, bool preallocate)
    {
        lock (_filesGate)
        {
            if (Find(sequence) is { } present)
                return present;

            Invariant.Check(sequence == Newest + 1, "segments are created in order, and no number is used twice");
            SyncSpares(); // a removal may have failed halfway
            SegmentFile created;
            if (_partlyFilled is null && _spares.TryDequeue(out string? spare))
            {
                _spareCount = _spares.Count;
                created = SegmentFile.Recycle(_directory, _options, sequence, spare);
            }
            else
            {
                using SegmentFile.Unfinished file = _partlyFilled ?? new(_directory, _options, sequence);
                _partlyFilled = null;
                file.FillTo(preallocate && !_freeSpace.IsLow ? _options.BytesOf(sequence) : 0);
                created = file.Finish();
                _freeSpace.Refresh();
            }

            lock (_gate)
                _segments.Add(sequence, created);

            return created;
        }
    }

    private void SyncSpares()
    {
        if (_hasUnsyncedSpares)
        {
            // Make the renames durable before a spare is reused. Otherwise a crash could leave a new segment's
            // header in a file with the old segment's name.
            _directory.Disk.SyncDirectory(_directory.Path);
            _hasUnsyncedSpares = false;
        }
    }

    private bool TryRemoveOldest(uint below, out long deletedBytes)
    {
        deletedBytes = 0;
        lock (_filesGate)
        {
            if (_isDisposed || FirstBelow(below) is not { } old)
            {
                SyncSpares(); // once, for all the files that this removal has renamed
                return false;
            }

            deletedBytes = Remove(old);
            _freeSpace.Refresh();
            return true;
        }
    }

    /// <summary>Deletes a segment's file, or keeps it as a spare. Returns how many bytes were deleted.</summary>
    private long Remove(SegmentFile old)
    {
        Invariant.Check(old.Sequence < Newest, "the newest segment is never removed");

        bool isKept = false;
        if (old.Damage is not null)
        {
            // Delete the file so that its bad sectors are not reused, and sync so that a power failure cannot bring it
            // back.
            _directory.Disk.Delete(old.File.Path);
            _directory.Disk.SyncDirectory(_directory.Path);
        }
        else if (IsWantedAsSpare(old))
        {
            string spare = old.File.Path + SegmentFile.SpareSuffix;
            _directory.Disk.Rename(old.File.Path, spare);
            _spares.Enqueue(spare);
            _spareCount = _spares.Count;
            _hasUnsyncedSpares = true;
            isKept = true;
        }
        else
        {
            _directory.Disk.Delete(old.File.Path);
        }

        lock (_gate)
        {
            _segments.Remove(old.Sequence);
            _damaged = Array.FindAll(_damaged, segment => segment != old);
        }

        old.Dispose();
        return isKept ? 0 : old.Length;
    }

    private bool IsWantedAsSpare(SegmentFile old)
    {
        // The rename of a file that somebody has deleted would fail each time, and hold up all later removals.
        if (_spares.Count >= MaxSpares || !_directory.Disk.Exists(old.File.Path))
            return false;

        // A file that was extended for one large entry would waste space. The small first segments would have to grow.
        bool isOversized = old.File.Length > _options.SegmentBytes;
        bool isSmall = _options.BytesOf(old.Sequence) != _options.SegmentBytes;
        return !isOversized && !isSmall && !_freeSpace.IsLow;
    }

    private SegmentFile? FirstBelow(uint sequence)
    {
        lock (_gate)
            return _segments.Count > 0 && _segments.GetKeyAtIndex(0) < sequence ? _segments.GetValueAtIndex(0) : null;
    }
}
