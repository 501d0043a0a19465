namespace Redis.Server.Modules.Backups;

/// <summary>A backup in a store. It is read only when something is asked that its name does not tell.</summary>
/// <param name="store">Where it is.</param>
/// <param name="name">Its name.</param>
/// <param name="isMarked">Whether it has the marker of one that is being written.</param>
internal sealed class StoredBackup(IBackupStore store, string name, bool isMarked)
{
    private BackupSummary? _summary;
    private Dictionary<string, LogPoint>? _positions;
    private bool _isVerified;

    public string Name => name;

    public bool IsMarked => isMarked;

    /// <summary>The group in its name, or null.</summary>
    public string? NamedGroup { get; } = BackupName.GroupOf(name);

    /// <summary>Why it could not be read, if that was tried.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Whether its bytes were found to be wrong; other failures may pass.</summary>
    public bool IsDamaged => Failure is InvalidDataException;

    /// <summary>Null if it cannot be read.</summary>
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

    /// <summary>Whether it is still being written, or its writer was killed before it was whole.</summary>
    public bool IsUnfinished => isMarked && !Verify() && IsDamaged;

    /// <summary>
    /// Whether it was written to its end. Reading it all is needed only where a killed process may have left a part:
    /// beside a marker, or from a release that wrote no markers.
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
