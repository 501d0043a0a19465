namespace Redis.Server.Modules.Backups;

/// <summary>A backup in a store. Its contents are read on demand, and the results are cached.</summary>
internal sealed class StoredBackup(IBackupStore store, string name, bool isMarked)
{
    private BackupSummary? _summary;
    private Dictionary<string, LogPoint>? _positions;
    private bool _isVerified;

    public string Name => name;

    /// <summary>When the backup began, in Unix milliseconds, rounded down to a second; 0 if unknown.</summary>
    public long Time => BackupName.TimeOf(name) ?? Summary?.Contents.Time.ToUnixTimeMilliseconds() ?? 0;

    public bool HasUnfinishedMarker => isMarked;

    public bool HasFailureMarker { get; init; }

    /// <summary>Why the backup does not load, if <see cref="CheckLoads"/> has found that.</summary>
    public string? LoadFailure { get; private set; }

    /// <summary>The short id of the Raft group in the backup's file name; null if the name has none.</summary>
    public string? NamedGroup { get; } = BackupName.GroupOf(name);

    /// <summary>The error of the first failed read, or null. After a failure, no read is tried again.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Whether the backup was found to be corrupt. Other failures may be transient.</summary>
    public bool IsDamaged => Failure is InvalidDataException;

    /// <summary>The manifest and other facts from the start of the file; null if the backup cannot be read.</summary>
    public BackupSummary? Summary
    {
        get
        {
            if (_summary is null)
                TryRead(() => store.ReadStart(name, stream => _summary = BackupArchive.ReadSummary(stream)));

            return _summary;
        }
    }

    /// <summary>
    /// The log position of each group's snapshot, keyed by the first characters of the group's id (its short id); null
    /// if the backup cannot be read.
    /// </summary>
    public IReadOnlyDictionary<string, LogPoint>? Positions
    {
        get
        {
            if (_positions is null)
                TryRead(() => store.ReadStart(name, stream => _positions = BackupArchive.ReadPositions(stream)));

            return _positions;
        }
    }

    /// <summary>
    /// Whether the backup is still being written, or its writer was killed. A backup with a marker is read in full, and
    /// counts as unfinished only if that finds damage rather than a failure of the store.
    /// </summary>
    public bool IsUnfinished => isMarked && !Verify() && IsDamaged;

    /// <summary>
    /// Whether the backup was written completely. An atomic store never shows a partial file. In other stores, the
    /// absence of a marker file proves completeness. The exception is a backup whose name has no group id: it comes
    /// from an old release, which wrote no markers. Such a backup, or one with a marker, is read in full and verified.
    /// </summary>
    public bool CheckComplete()
    {
        if (store.IsAtomic)
            return Summary is not null;

        bool isMarkerDeleted = !isMarked && NamedGroup is not null;
        return isMarkerDeleted || Verify();
    }

    /// <summary>Whether the backup is readable, and has a snapshot of the group with this short id.</summary>
    public bool Contains(string group) => Summary?.Contents.Groups.Any(saved => saved.ShortId == group) == true;

    /// <summary>Reads the whole backup, and returns whether its checksums match.</summary>
    private bool Verify()
    {
        if (!_isVerified)
            _isVerified = TryRead(() => store.Read(name, stream => BackupArchive.Read(stream)));

        return _isVerified;
    }

    /// <summary>
    /// Reads the whole backup, and returns whether it is intact and is not found to fail a load. A success is not
    /// cached, because the store may damage the file later.
    /// </summary>
    public bool CheckLoads(BackupCheck check)
    {
        if (LoadFailure is not null || !TryRead(() => store.Read(name, stream => check.Read(stream))))
            return false;

        LoadFailure = check.Verdict.HasFailed ? check.Verdict.Reason : null;
        return LoadFailure is null;
    }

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
