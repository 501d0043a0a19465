using Microsoft.Extensions.Logging;
using Raft.Storage.Disk;
using Raft.Storage.Log;
using Raft.Storage.Scrubbing;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Re-reads a replica's metadata, log and snapshot in the background, and replaces damaged files. A running node hardly
/// reads its files, so without scrubbing, damage would show only at the next start. By then the state in memory, from
/// which the files could be rewritten, is gone. After a power failure, a majority of nodes could discover damage at the
/// same time.
/// </summary>
/// <remarks>
/// A pass reads all files once, in slices of about 1 MiB. Slices run on the thread pool, one at a time and without the
/// consensus lock. Each slice is followed by a pause in proportion to its bytes, so the cost per second does not depend
/// on the size of the files.
/// Damage that an ordinary read finds is repaired in the same way, even while scrubbing is off.
/// </remarks>
internal sealed class DiskScrubber
{
    // The pause after a pass is at least this multiple of the pass's duration. Scrubbing is therefore active for at
    // most a fifth of the time.
    private const int RestFactor = 4;

    private readonly RaftReplica _replica;
    private readonly DamageRepair _repair;
    private readonly ILogger _logger;
    private byte[]? _buffer;
    private IEnumerator<long>? _pass;
    private long? _intervalStartedAt;
    private long _nextSliceAt;
    private long _passBytes;
    private volatile bool _isBusy;

    internal DiskScrubber(RaftReplica replica, ILogger logger)
    {
        _replica = replica;
        _repair = new DamageRepair(replica, logger);
        _logger = logger;
    }

    /// <summary>The default of <see cref="Interval"/>: 15 s.</summary>
    public static TimeSpan DefaultInterval => TimeSpan.FromSeconds(15);

    /// <summary>
    /// The least pause between two passes; zero turns scrubbing off. A pass reads 1 MiB per second, and four times its
    /// duration is added to the pause.
    /// </summary>
    public TimeSpan Interval { get; set; } = DefaultInterval;

    /// <summary>The number of complete passes since the start.</summary>
    public long PassCount { get; private set; }

    /// <summary>How often a file was found damaged since the start.</summary>
    public long DamageCount => _repair.FoundCount;

    /// <summary>The damaged files that are not replaced yet. While there are any, a restart may fail.</summary>
    public int DamagedFiles => _repair.UnrepairedCount;

    /// <summary>
    /// Continues repairs, and begins a slice if one is due. Called on the tick thread, outside the consensus lock.
    /// </summary>
    internal void Tick(long now)
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (!_replica.IsStarted)
            return;

        ReplicaFiles files = _replica.Files!;
        _repair.Tick(files, files.Log!, now);
        if (_isBusy || Interval <= TimeSpan.Zero || now < _nextSliceAt)
            return;

        _intervalStartedAt ??= now;
        bool isInPass = _pass is not null;
        if (isInPass || now - _intervalStartedAt >= Interval.TotalMilliseconds)
            RunInBackground(RunSlice);
    }

    /// <summary>Runs I/O off the tick thread, unless earlier work is still running.</summary>
    internal void RunInBackground(Action work)
    {
        if (_isBusy)
            return;

        _isBusy = true;
        _replica.Files!.Log!.Syncer.Schedule(() => Run(work));
    }

    private void Run(Action work)
    {
        try
        {
            work();
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or StorageException)
        {
            EndPass();
            if (_replica.IsStarted)
                _logger.LogWarning("Scrubbing is interrupted, and will be repeated: {Reason}", exception.Message);
        }
        catch (Exception exception)
        {
            _replica.Fail(exception);
        }
        finally
        {
            _isBusy = false;
        }
    }

    private void RunSlice()
    {
        ReplicaFiles files = _replica.Files!;
        files.Directory.EnsurePresent();
        _buffer ??= new byte[RecordReader.WindowSize];
        _pass ??= Pass(files, _buffer).GetEnumerator();
        if (_pass.MoveNext())
        {
            _passBytes += _pass.Current;
            PauseFor(_pass.Current);
        }
        else
        {
            PassCount++;
            EndPass();
        }
    }

    /// <summary>Delays the next slice by the time that these bytes take at the limit of one slice a second.</summary>
    private void PauseFor(long bytes) =>
        _nextSliceAt = _replica.Time.Milliseconds() + (1000 * bytes / FileDamage.SliceBytes);

    private void EndPass()
    {
        PauseFor(RestFactor * _passBytes);
        _pass?.Dispose();
        _pass = null;
        _intervalStartedAt = null;
        _passBytes = 0;
    }

    /// <summary>Yields the bytes read after each slice. No file stays open in between.</summary>
    private static IEnumerable<long> Pass(ReplicaFiles files, byte[] buffer)
    {
        IDisk disk = files.Directory.Disk;
        RaftLog log = files.Log!;
        files.MetadataFile.Scrub();
        foreach (SegmentFile segment in log.Segments.All)
        {
            foreach (long bytes in new SegmentScrub(log, segment, disk, buffer).Run())
                yield return bytes;
        }

        foreach (long bytes in files.Snapshots.Checksum?.Scrub(files.Snapshots, disk, buffer) ?? [])
            yield return bytes;
    }
}
