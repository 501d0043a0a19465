namespace Redis.Server.Modules.Backups;

/// <summary>A backup in a store. Its contents are read on demand, and the results are cached.</summary>
/// <param name="store">The store.</param>
/// <param name="name">The backup's name.</param>
/// <param name="isMarked">
/// Whether the store has a marker file for it: an empty file with the suffix <see cref="BackupName.Unfinished"/>, which
/// exists during an upload.
/// </param>
internal sealed class StoredBackup(IBackupStore store, string name, bool isMarked)
{
    private BackupSummary? _summary;
    private Dictionary<string, LogPoint>? _positions;
    private bool _isVerified;

    public string Name => name;

    public bool HasUnfinishedMarker => isMarked;

    /// <summary>The group in its name, or null.</summary>
    public string? NamedGroup { get; } = BackupName.GroupOf(name);

    /// <summary>The error from an attempt to read it, or null.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Whether it was found to be corrupt. Other failures may be transient.</summary>
    public bool IsDamaged => Failure is InvalidDataException;

    /// <summary>The summary; null if the backup cannot be read.</summary>
    public BackupSummary? Summary
    {
        get
        {
            if (_summary is null)
                TryRead(() => store.ReadStart(name, stream => _summary = BackupArchive.ReadSummary(stream)));

            return _summary;
        }
    }

    /// <summary>The log position of each group, by short id; null if the backup cannot be read.</summary>
    public IReadOnlyDictionary<string, LogPoint>? Positions
    {
        get
        {
            if (_positions is null)
                TryRead(() => store.ReadStart(name, stream => _positions = BackupArchive.ReadPositions(stream)));

            return _positions;
        }
    }

    /// <summary>Whether it is still being written, or its writer was killed.</summary>
    public bool IsUnfinished => isMarked && !Verify() && IsDamaged;

    /// <summary>
    /// Whether the backup was written completely. The whole file is read only if a killed process may have truncated
    /// it: if its marker file still exists, or if it is from a release that wrote no marker files.
    /// </summary>
    public bool IsComplete => store.IsAtomic ? Summary is not null : (!isMarked && NamedGroup is not null) || Verify();

    private bool Verify() =>
        _isVerified = _isVerified || TryRead(() => store.Read(name, stream => BackupArchive.Read(stream)));

    private bool TryRead(Action read)
    {
        try
        {
            if (Failure is null)
                read();
        }
        catch (Exception exception) when (exception is InvalidDataException or IOException)
        {
            Failure = exception;
        }

        return Failure is null;
    }
}
