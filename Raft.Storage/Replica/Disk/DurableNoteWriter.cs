using Raft.Storage.Log;

namespace Raft.Storage.Driver;

/// <summary>
/// Keeps a member's <see cref="DurableNote"/> current, so that the next start can detect lost or outdated files.
/// Updates need no sync, because an older note merely claims less. Thread-safe.
/// </summary>
/// <remarks>
/// The note records how far the log is synced, and the term and vote. It has two copies. The copy in the metadata file
/// is written before entries are acknowledged. Whichever files are lost, a member that still has its identity has that
/// copy too. The copy in a file of its own is written before a vote is sent, and when the log goes idle. That copy
/// reveals a metadata file that is older than the member's other files.
/// </remarks>
internal sealed class DurableNoteWriter(DataDirectory directory, MetadataFile metadata) : ILogObserver, IDisposable
{
    private readonly Lock _gate = new();
    private readonly byte[] _bytes = new byte[DurableNote.Size];
    private IDiskFile? _ownFile;
    private LogPosition _synced;
    private uint _segment;
    private bool _isClosed;

    /// <summary>Durably replaces both copies by a note that says that the member has no log yet.</summary>
    public static void Reset(DataDirectory directory, MetadataFile metadata)
    {
        directory.Delete(DurableNote.FileName); // also makes the removal of the log's scratch files durable
        byte[] bytes = new byte[DurableNote.Size];
        new DurableNote { StoreId = metadata.Current.StoreId }.Encode(bytes);
        metadata.SaveNote(bytes);
    }

    /// <summary>
    /// Called when the log is opened. Writes nothing yet, because the member may still refuse to start.
    /// </summary>
    public void OnRecovered(LogPosition synced)
    {
        lock (_gate)
        {
            _synced = synced;
            _segment = synced.Segment;
        }
    }

    /// <summary>
    /// Called after each batch of log records, before it counts as durable. An idle batch changes no entries, so no
    /// acknowledgement waits while the second copy is written.
    /// </summary>
    public void OnWritten(LogPosition synced, uint segment, bool isIdle)
    {
        lock (_gate)
        {
            if (synced == _synced && segment == _segment && !isIdle)
                return;

            _synced = synced;
            _segment = segment;
            Write(includesOwnFile: isIdle);
        }
    }

    /// <summary>Called when the member starts, and after each save of the metadata, such as a vote.</summary>
    public void WriteBoth()
    {
        lock (_gate)
            Write(includesOwnFile: true);
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _isClosed = true;
            _ownFile?.Dispose();
        }
    }

    private void Write(bool includesOwnFile)
    {
        if (_isClosed)
            return;

        Metadata saved = metadata.Current;
        new DurableNote(saved.StoreId, _synced, _segment, saved.Term, saved.VotedFor).Encode(_bytes);
        try
        {
            metadata.WriteNote(_bytes);
            if (includesOwnFile)
            {
                _ownFile ??= OpenOwnFile();
                _ownFile.Write(_bytes, 0);
            }
        }
        catch (Exception exception)
            when (exception is IOException or UnauthorizedAccessException or ObjectDisposedException)
        {
            // The older note stays true, and a full disk must not stop the member. A metadata file that is being
            // replaced gets the note afterwards.
        }
    }

    private IDiskFile OpenOwnFile()
    {
        string path = directory.PathOf(DurableNote.FileName);
        return directory.Disk.Open(path, directory.Disk.Exists(path) ? DiskOpen.ReadWrite : DiskOpen.Create);
    }
}
