using System.Security.Cryptography;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Uploads one Raft group's log entries to the backup store, for point-in-time recovery. The leader uses one writer for
/// its term.
/// </summary>
/// <remarks>
/// Every file is read back and verified before <see cref="Position"/> advances. So if a crash leaves a truncated file,
/// the next leader archives that file's entries again. A quiet cluster would produce thousands of tiny files a day. To
/// avoid that, a small segment stays open after its upload: the next flush uploads it again with the new entries added,
/// and deletes the earlier, superseded file.
/// </remarks>
internal sealed class ArchiveWriter(
    IBackupStore store, string groupId, long term, LogPoint start, CancellationToken stop) : IDisposable
{
    private const int MaxSegmentBytes = 16 << 20;
    private const int SmallSegmentBytes = 32 << 10;

    private ArchiveSegment _segment = new(groupId, start);
    private ArchiveName? _superseded;
    private bool _canDelete = true;

    /// <summary>Raised with the name and the size of each file that was stored and verified.</summary>
    public event Action<ArchiveName, long>? Stored;

    /// <summary>The last entry that is stored and verified.</summary>
    public LogPoint Position { get; private set; } = start;

    /// <summary>The index of the next entry that <see cref="Add"/> expects.</summary>
    public long NextIndex => _segment.Last.Index + 1;

    /// <summary>Whether <see cref="Flush"/> must be called before more entries are added.</summary>
    public bool IsFull => _segment.Length >= MaxSegmentBytes;

    public void Add(in LogEntry entry) => _segment.Add(entry);

    /// <summary>
    /// Stores the entries that were added; false if there are none. After a failure they stay buffered.
    /// </summary>
    /// <exception cref="IOException">The store has failed.</exception>
    /// <exception cref="InvalidDataException">The store returned other bytes than it received.</exception>
    public bool Flush()
    {
        if (_segment.Last == Position)
            return false;

        ArchiveName name = _segment.FileNameForTerm(term);
        store.Put(name.ToString(), _segment.WriteTo, stream => ArchiveSegment.Read(stream));
        Position = _segment.Last;
        Stored?.Invoke(name, _segment.Length + SHA256.HashSizeInBytes);
        DeleteSuperseded();
        if (_canDelete && _segment.Length < SmallSegmentBytes)
            _superseded = name;
        else
            BeginSegment();

        return true;
    }

    /// <summary>Stores a snapshot that replays can start from.</summary>
    /// <exception cref="IOException">The store has failed.</exception>
    /// <exception cref="InvalidDataException">The snapshot or the stored copy is corrupt.</exception>
    public void WriteBase(Stream snapshot, LogPoint last)
    {
        ArchiveName name =
            new(BackupName.ShortId(groupId), last.Index, last.Index, last.Time, last.Time, term, IsBase: true);
        store.Put(name.ToString(),
            output => SnapshotFile.Copy(snapshot, output, stop),
            stored => SnapshotFile.Copy(stored, Stream.Null, stop));
        Stored?.Invoke(name, snapshot.Position);
    }

    /// <summary>Discards the buffered entries, and continues after an entry that the store has.</summary>
    public void MoveTo(LogPoint last)
    {
        Position = last;
        BeginSegment();
    }

    public void Dispose() => _segment.Dispose();

    private void BeginSegment()
    {
        _segment.Dispose();
        _segment = new ArchiveSegment(groupId, Position);
        _superseded = null;
    }

    private void DeleteSuperseded()
    {
        try
        {
            if (_superseded is not null)
                store.Delete(_superseded.ToString());
        }
        catch (IOException)
        {
            _canDelete = false; // an append-only store; overlapping segments are harmless
        }
    }
}
