namespace Raft.Storage.Log;

/// <summary>
/// Tracks the free disk space available to the log. The file system is queried only occasionally; in between, the
/// growth of the log's files is subtracted from the last result.
/// </summary>
internal sealed class FreeSpaceTracker
{
    // Query the file system again after the files have grown by this many bytes.
    private const int RefreshAfterBytes = 1024 * 1024;

    // With less free space than this many segments, segment files are neither preallocated nor kept for reuse.
    private const int LowSpaceSegments = 8;

    private readonly DataDirectory _directory;
    private readonly long _lowThreshold;
    private readonly long _reserve; // bytes to leave free, so that the node can restart and take a snapshot
    private long _grown; // the total growth of the log's files, in bytes
    private long _refreshedAt; // the value of _grown when Allocate last queried the file system

    // The value of _grown at which the disk would be full; long.MaxValue if unknown.
    private long _fullAt;

    public FreeSpaceTracker(DataDirectory directory, RaftLogOptions options)
    {
        _directory = directory;
        _lowThreshold = (long)LowSpaceSegments * options.SegmentBytes;
        Refresh();
        _reserve = Math.Min(options.Reserve, Free / 2);
    }

    /// <summary>Estimated free bytes, or <see cref="long.MaxValue"/> if unknown. Readable from any thread.</summary>
    public long Free
    {
        get
        {
            long fullAt = Volatile.Read(ref _fullAt);
            return fullAt == long.MaxValue ? fullAt : Math.Max(0, fullAt - Volatile.Read(ref _grown));
        }
    }

    /// <summary>Whether free space is too low for preallocated and spare files. Readable from any thread.</summary>
    public bool IsLow => Free < _lowThreshold;

    /// <summary>Queries the file system for its free space. Callable from any thread.</summary>
    public void Refresh()
    {
        long grown = Volatile.Read(ref _grown);
        long free = _directory.Disk.FreeBytes(_directory.Path);
        Volatile.Write(ref _fullAt, free > long.MaxValue - grown ? long.MaxValue : free + grown);
    }

    /// <summary>Accounts for a file that is about to grow. Called on the syncer's thread.</summary>
    /// <exception cref="IOException">The free space has fallen below the reserve.</exception>
    public void Allocate(long bytes)
    {
        if (_grown - _refreshedAt >= RefreshAfterBytes || Free < _reserve)
        {
            _refreshedAt = _grown;
            Refresh();
            if (Free < _reserve)
                throw new IOException($"No space left on device but {Free} bytes, which the next start needs");
        }

        Volatile.Write(ref _grown, _grown + bytes);
    }
}
